import type { Mesh, MeshOptions } from "../../api/mesh/mesh-api.ts";
import { startMesh } from "../../runtime/start-mesh.ts";

/** Starts a mesh without a control socket, and lets the checks of `health` raise its alerts. Rejects as `createMesh` does. */
export async function startCheckedMesh(options: MeshOptions): Promise<Mesh> {
  const starting = startMesh(options);
  // Loads while the workers start. If it cannot, `startMesh` reports why: the package is bundled.
  const checks = import("../reports/alert-checks.ts").catch(() => undefined);
  const mesh = await starting;
  mesh.alerts?.setChecks((await checks)?.alertChecksOf(mesh) ?? []);
  return mesh;
}
