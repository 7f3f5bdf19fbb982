/** Puts a backup into a data directory, for the next start to load: see `storage/pending-restore.ts`. */

import { chmod, copyFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Backup } from "../../../base/api/mesh/backup-api.ts";
import type { Cut } from "../../../base/api/mesh/cut.ts";
import { flushDirectory, flushFile } from "../../../base/platform/files/atomic-write.ts";
import { closeChunks } from "../../../base/platform/files/file-chunks.ts";
import { makeFolder } from "../../../base/platform/files/make-directory.ts";
import type { KeyEnvironment } from "../../../base/trust/keys/key-files.ts";
import { STATE, verifyBackup } from "../../../runtime/backups/backup-files.ts";
import { writeBackupRecord } from "../../../runtime/backups/backup-record.ts";
import { withoutOperations } from "../../../runtime/backups/without-operations.ts";
import { frozenFile, readCut, writeCut } from "../../../storage/freeze/cut-file.ts";
import type { DroppedOperation } from "../../../storage/migrations/backup-operations.ts";
import { operationsOf } from "../../../storage/migrations/backup-operations.ts";
import { markPendingRestore } from "../../../storage/pending-restore.ts";
import { adoptLog } from "../../../supervisors/conflicts/store/sqlite-log.ts";
import { checkTarget, type Filling, fillDirectory } from "./restore-directory.ts";

/** A restored data directory. */
export interface Restored {
  readonly backup: Backup;
  readonly data: string;
  /** The snapshot that the next start loads. */
  readonly state: string;
  /** The operations of an older backup, which do not run. */
  readonly droppedOperations: readonly DroppedOperation[];
}

/** Options of {@link restoreBackup}. */
export interface RestoreOptions extends Pick<Filling, "beforeEnd"> {
  /** Only reports the plan. */
  readonly dryRun: boolean;
  readonly env: KeyEnvironment;
}

/**
 * Verifies a backup and restores it into an empty or new data directory. Rejects with CONSOLE_DATA_USED if the directory
 * is not empty or cannot be written, and MESH_DATA_IN_USE if another process has locked it.
 */
export async function restoreBackup(
  from: string,
  data: string,
  { dryRun, env, beforeEnd }: RestoreOptions,
): Promise<Restored> {
  const backup = await verifyBackup(from);
  await checkTarget(data);
  const droppedOperations = await withCut(join(from, STATE), operationsOf);
  const restored = { backup, data, state: frozenFile(data, backup.takenMs), droppedOperations };
  if (dryRun) return restored;
  async function write(part: string): Promise<void> {
    const state = frozenFile(part, backup.takenMs);
    for (const { name } of backup.files) {
      const place = name === STATE ? state : join(part, name);
      await makeFolder(dirname(place), 0o700);
      if (name === STATE && droppedOperations.length > 0)
        await withCut(join(from, name), (cut) => writeCut(place, withoutOperations(cut)));
      else await copyFile(join(from, name), place);
      // A data directory that exists keeps its mode, which may let others in.
      await chmod(place, 0o600);
      await flushFile(place);
    }
    await flushDirectory(dirname(state));
    adoptLog(part, env);
    const { takenMs, path, scheduledBy } = backup;
    // In another directory this is a copy of the mesh, whose `keep` must leave the original's backups alone.
    const schedule = scheduledBy?.dataDir === data && { id: scheduledBy.id, scheduledMs: takenMs };
    writeBackupRecord(part, { last: { takenMs, path }, ...schedule });
    markPendingRestore(part, state);
  }
  await fillDirectory(data, { write, beforeEnd });
  return restored;
}

async function withCut<T>(path: string, use: (cut: Cut) => T | Promise<T>): Promise<T> {
  const cut = await readCut(path);
  try {
    return await use(cut);
  } finally {
    closeChunks(cut.stored);
  }
}
