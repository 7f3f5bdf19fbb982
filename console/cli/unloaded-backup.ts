/** Notices a start on a directory that `restore` has filled, which would otherwise look like a loss of all data. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { MeshOptions } from "../../api/mesh/mesh-api.ts";
import { RESTORE_PART } from "../../platform/files/data-paths.ts";

/** Emits the process warning MESH_BACKUP_NOT_LOADED. Call it before the mesh starts, which creates the journal. */
export function warnOfUnloadedBackup(options: MeshOptions | undefined): void {
  const { dataDir, from, fresh, log } = options ?? {};
  if (typeof dataDir !== "string" || from !== undefined || fresh === true || log === "silent")
    return;
  const message = existsSync(join(dataDir, "journal")) ? undefined : unloadedIn(dataDir);
  if (message !== undefined) process.emitWarning(message, { code: "MESH_BACKUP_NOT_LOADED" });
}

function unloadedIn(dataDir: string): string | undefined {
  const frozen = join(dataDir, "frozen");
  if (existsSync(frozen))
    return (
      `the mesh starts without the restored backup in ${frozen}. To load it, start once with ` +
      "from: await readCut(FILE) and fresh: true, or with mesh-30k start --thaw FILE --fresh"
    );
  if (!existsSync(join(dataDir, RESTORE_PART))) return undefined;
  return (
    `the mesh starts without a backup, because a restore into ${dataDir} has not finished. ` +
    "Stop it, and restore again into an empty directory"
  );
}
