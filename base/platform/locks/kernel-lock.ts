/**
 * An exclusive lock that the kernel holds: it works between containers, and ends with its process. Node has no call for
 * that, so it is an open SQLite transaction on an empty file.
 *
 * A process loses such a lock when it closes any descriptor of the file, so only SQLite may open an existing one.
 */
import { rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { attempt } from "../../coordination/primitives/values.ts";
import { openSqlite } from "../databases/sqlite.ts";

/** Two processes that ask at the same instant can block each other. One of them wins within this time, ms. */
const CONTENTION_MS = 10;

/**
 * Locks the file at `path`, and returns the function that unlocks and deletes it. Returns undefined if the file is
 * locked. Throws the error of the file system or of SQLite.
 */
export function tryKernelLock(path: string): (() => void) | undefined {
  for (;;) {
    const identity = createEmpty(path);
    const db = openSqlite(path);
    try {
      // With its journal in memory, the transaction needs no disk space.
      db.exec(`PRAGMA busy_timeout = ${CONTENTION_MS}`);
      db.exec("PRAGMA journal_mode = MEMORY");
      db.exec("BEGIN EXCLUSIVE");
    } catch (error) {
      db.close();
      if (/database is locked/.test((error as Error).message)) return undefined;
      if (identityOf(path) === identity) throw error;
      continue;
    }
    // The previous holder may have deleted the file after it was opened here.
    if (identity !== undefined && identityOf(path) === identity)
      return () => {
        // Windows and read-only disks keep the file, which does no harm.
        attempt(() => rmSync(path));
        db.close();
      };
    db.close();
  }
}

/** Makes sure that an empty file is at `path`, and returns its identity. */
function createEmpty(path: string): string | undefined {
  try {
    writeFileSync(path, "", { flag: "wx", mode: 0o600 });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    // SQLite would refuse a garbled file.
    if (statSync(path, { throwIfNoEntry: false })?.size) truncateSync(path);
  }
  return identityOf(path);
}

/** Tells a file from a later one at its path, which may reuse the inode. Undefined if there is none. */
function identityOf(path: string): string | undefined {
  const file = statSync(path, { bigint: true, throwIfNoEntry: false });
  return file && `${file.ino} ${file.mtimeNs}`;
}
