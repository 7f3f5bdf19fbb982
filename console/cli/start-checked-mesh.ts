import type { Mesh, MeshOptions } from "../../api/mesh/mesh-api.ts";
import { startMesh } from "../../runtime/start/start-mesh.ts";

/** Starts a mesh without a control socket, and lets the checks of `health` raise its alerts. Rejects as `createMesh` does. */
export async function startCheckedMesh(options: MeshOptions): Promise<Mesh> {
  const mesh = await startMesh(options);
  mesh.alerts?.setChecks(async () =>
    (await import("../reports/alert-checks.ts")).alertChecksOf(mesh),
  );
  return mesh;
}
