/** Replaces a store whose pages or indexes are damaged, because SQLite cannot safely write to such a file. */
import { copyFileSync, existsSync, linkSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { syncDirectory, syncFile } from "../../../base/platform/files/atomic-write.ts";
import { recoverStore } from "./sqlite-recovery.ts";

/** Maximum number of replaced files that are kept. With that many, the store is not rebuilt again. */
const MAX_DAMAGED_FILES = 3;

/**
 * Rebuilds the store at `path`, whose log must be empty, and returns where the damaged file is kept. `close` is called
 * once the new file is complete. A crash leaves either file in place. Throws if the disk is full, or if the new file
 * would lack agents without saying so.
 */
export function rebuildStore(path: string, commits: number, close: () => void): string {
  const directory = join(dirname(path), "damaged");
  const kept = Array.from({ length: MAX_DAMAGED_FILES }, (_, i) =>
    join(directory, `${i + 1}-${basename(path)}`),
  ).find((each) => !existsSync(each));
  if (kept === undefined)
    throw new Error(`${directory} has ${MAX_DAMAGED_FILES} damaged files already`);
  const part = `${path}.rebuilt`;
  try {
    if (!recoverStore(path, part, commits).hasAllKeys)
      throw new Error("it may have lost agents together with their names");
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    try {
      linkSync(path, kept);
    } catch {
      // The file system has no hard links.
      copyFileSync(path, kept);
      syncFile(kept);
    }
    syncDirectory(directory);
    close();
    for (const suffix of ["-wal", "-shm"]) rmSync(path + suffix, { force: true });
    syncDirectory(dirname(path));
    renameSync(part, path);
    syncDirectory(dirname(path));
    return kept;
  } finally {
    rmSync(part, { force: true });
  }
}
