/** Notices a start on a directory that `restore` has filled, which would otherwise look like a loss of all data. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { MeshOptions } from "../../api/mesh/mesh-api.ts";

/** Emits the process warning MESH_BACKUP_NOT_LOADED. Call it before the mesh starts, which creates the journal. */
export function warnOfUnloadedBackup(options: MeshOptions | undefined): void {
  const { dataDir, from, fresh, log } = options ?? {};
  if (typeof dataDir !== "string" || from !== undefined || fresh === true || log === "silent")
    return;
  const frozen = join(dataDir, "frozen");
  if (!existsSync(frozen) || existsSync(join(dataDir, "journal"))) return;
  process.emitWarning(
    `the mesh starts without the restored backup in ${frozen}. To load it, start once with ` +
      "from: await readCut(FILE) and fresh: true, or with mesh-30k start --thaw FILE --fresh",
    { code: "MESH_BACKUP_NOT_LOADED" },
  );
}
