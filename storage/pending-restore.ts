/**
 * `restore` leaves a snapshot in `frozen/`, and the app's next start loads it, because only the app has the options that
 * its actions need. A file with the snapshot's name says how far that has come:
 *
 *   restore.pending ── a start begins ──▶ restore.loading ── journal and store have it all ──▶ deleted
 */

import { existsSync, readdirSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { MeshError } from "../base/api/actor/errors.ts";
import type { MeshOptions } from "../base/api/mesh/mesh-options.ts";
import { readIfPresent, replaceFile, syncDirectory } from "../base/platform/files/atomic-write.ts";
import { JOURNAL_LOCK, RESTORE_PART } from "../base/platform/files/data-paths.ts";
import { trackImport } from "../base/platform/lazy-imports.ts";
import { whileLocked } from "../base/platform/locks/directory-lock.ts";
import { ExtentFile } from "./journal/journal-extent.ts";
import { JOURNAL_DIRECTORY } from "./journal/journal-files.ts";
import { segmentNumbers } from "./journal/journal-segments.ts";

const PENDING = "restore.pending";
const LOADING = "restore.loading";
/** The temporary directory of a command that works on the pending snapshot. */
export const SCRATCH_STORE = "restore.store";

/** Makes the next start in `dataDir` load `snapshot`, a file in its `frozen/`. */
export function markPendingRestore(dataDir: string, snapshot: string): void {
  replaceFile(join(dataDir, PENDING), Buffer.from(basename(snapshot)));
}

/** The path of the restored snapshot that no start has loaded yet; undefined if there is none. */
export function pendingSnapshot(dataDir: string): string | undefined {
  // A start may have left the file behind, and its journal is then newer than the snapshot.
  const isPending = existsSync(join(dataDir, PENDING)) && !hasJournal(dataDir);
  const marker = join(dataDir, isPending ? PENDING : LOADING);
  const name = existsSync(marker) ? readIfPresent(marker) : undefined;
  return name === undefined ? undefined : join(dataDir, "frozen", basename(name));
}

/** Throws MESH_RESTORE_UNFINISHED if a restore into the directory was killed, and MESH_DATA_IN_USE while it runs. */
export function assertRestoreFinished(dataDir: string): void {
  const isUnfinished = (): boolean =>
    existsSync(join(dataDir, RESTORE_PART)) && !hasJournal(dataDir);
  if (!isUnfinished() || !whileLocked(join(dataDir, JOURNAL_LOCK), isUnfinished)) return;
  throw new MeshError(
    "MESH_RESTORE_UNFINISHED",
    `dataDir: a restore or salvage into ${dataDir} has not finished; run that command again, or empty the directory to start without its data`,
  );
}

/** The options with the pending snapshot as `from`, unless they have `from` or `fresh`. Rejects with MESH_CUT. */
export async function withPendingRestore(options: MeshOptions): Promise<MeshOptions> {
  const { dataDir, from, fresh, log } = options;
  if (dataDir === undefined || from !== undefined || fresh === true) return options;
  const snapshot = pendingSnapshot(dataDir);
  if (snapshot !== undefined) {
    const { readCut } = await trackImport(import("./freeze/cut-file.ts"));
    return { ...options, from: await readCut(snapshot) };
  }
  if (log !== "silent" && existsSync(join(dataDir, "frozen")) && !hasRun(dataDir))
    process.emitWarning(
      `the mesh starts without the snapshot in ${join(dataDir, "frozen")}. If an earlier release restored it, restore the backup again into an empty directory`,
      { code: "MESH_BACKUP_NOT_LOADED" },
    );
  return options;
}

/**
 * Call it just before the journal is opened. Deletes what an interrupted start has loaded of the pending snapshot.
 * Throws as {@link assertRestoreFinished} does.
 */
export function beginLoadingRestore(dataDir: string, { from, fresh }: MeshOptions): void {
  assertRestoreFinished(dataDir);
  if (pendingSnapshot(dataDir) === undefined) return;
  whileLocked(join(dataDir, JOURNAL_LOCK), () => {
    if (pendingSnapshot(dataDir) === undefined) return;
    if (from === undefined && fresh !== true) {
      const text = `dataDir: a backup was restored into ${dataDir} during this start; start again`;
      throw new MeshError("MESH_DATA_IN_USE", text);
    }
    if (existsSync(join(dataDir, PENDING)))
      renameSync(join(dataDir, PENDING), join(dataDir, LOADING));
    for (const name of [JOURNAL_DIRECTORY, SCRATCH_STORE])
      rmSync(join(dataDir, name), { recursive: true, force: true });
    new ExtentFile(dataDir).remove();
    syncDirectory(dataDir);
  });
}

/** Call it when the mesh has stored all that it starts from. Later starts then continue from the journal. */
export function endLoadingRestore(dataDir: string | undefined): void {
  if (dataDir === undefined) return;
  for (const marker of [PENDING, LOADING].map((name) => join(dataDir, name)).filter(existsSync)) {
    rmSync(marker);
    syncDirectory(dataDir);
  }
}

/** Whether a mesh has started in the directory. Its journal may have been set aside since, also by this start. */
function hasRun(dataDir: string): boolean {
  const isAside = (name: string): boolean => name.startsWith(`${JOURNAL_DIRECTORY}.aside-`);
  return hasJournal(dataDir) || readdirSync(dataDir).some(isAside);
}

function hasJournal(dataDir: string): boolean {
  const directory = join(dataDir, JOURNAL_DIRECTORY);
  return existsSync(directory) && segmentNumbers(readdirSync(directory)).length > 0;
}
