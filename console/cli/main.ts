/** CLI entry point: `mesh-30k <command>`, the same as `node runtime <command>`. */

import type { FrontEnd } from "../command/front-end.ts";
import { withHealthAlerts } from "../reports/health-alerts.ts";
import { askModel } from "./ask-model.ts";
import { type LocalParts, runCommandLine } from "./command-line.ts";
import { runOffline } from "./offline.ts";
import { isSmallFleet, preferLittleMemory } from "./start/small-fleet.ts";

const LOCAL_PARTS: LocalParts = {
  async createMesh(options) {
    // Imported lazily, because only `start` needs the runtime.
    const { startMesh } = await import("../../runtime/start/start-mesh.ts");
    const mesh = withHealthAlerts(await startMesh(options));
    if (isSmallFleet(options)) await preferLittleMemory();
    return mesh;
  },
  askModel,
  runOffline,
};

/**
 * Runs a command line (without `node` and the script) and returns its exit code. Tests use `surroundings` to replace
 * parts of the process environment.
 */
export async function main(
  argv: readonly string[],
  surroundings: Partial<FrontEnd> = {},
): Promise<number> {
  return (await runCommandLine(argv, LOCAL_PARTS, surroundings)) as number;
}
