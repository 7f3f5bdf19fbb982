import type { Mesh } from "../../base/api/mesh/mesh-api.ts";

/** Lets the checks of `health` raise the mesh's alerts, and returns the mesh. The checks load at their first use. */
export function withHealthAlerts(mesh: Mesh): Mesh {
  mesh.alerts?.setChecks(async () => (await import("./alert-checks.ts")).alertChecksOf(mesh));
  return mesh;
}
