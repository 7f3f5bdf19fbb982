/** The console's entry point for `createMesh`. It is loaded with the package, so everything else loads on demand. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { withHealthAlerts } from "../reports/health-alerts.ts";

/**
 * Gives a starting mesh its health alerts, and with a data directory its control socket. Resolves with the mesh, and rejects
 * only if `starting` does.
 */
export async function withConsole(starting: Promise<Mesh>, options: MeshOptions): Promise<Mesh> {
  const alerting = starting.then(withHealthAlerts);
  if (options?.dataDir === undefined || options.control === false) return alerting;
  // Loads while the workers start. If it cannot, the start reports why: the package is bundled.
  const control = import("./embedded-control.ts").catch(() => undefined);
  const mesh = await alerting;
  await (await control)?.serveControl(mesh, options.log !== "silent");
  return mesh;
}
