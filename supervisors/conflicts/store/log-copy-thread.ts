/** Copies the conflict log and verifies the copy, for `log-copier.ts`. Posts the number of entries, or throws. */
import { closeSync, copyFileSync, existsSync, openSync } from "node:fs";
import { parentPort, workerData } from "node:worker_threads";
import { openSqlite } from "../../../platform/databases/sqlite.ts";
import { logFiles } from "../../../platform/files/data-paths.ts";
import type { CopyTask } from "./log-copier.ts";
import { SqliteLog } from "./sqlite-log.ts";

const { dataDir, into } = workerData as CopyTask;
const from = logFiles(dataDir);
const to = logFiles(into);
try {
  // Copy the anchor first: a log may be longer than its anchor says, but never shorter.
  if (existsSync(from.anchor)) copyFileSync(from.anchor, to.anchor);
  // Create the file here, because SQLite would make it world-readable.
  closeSync(openSync(to.log, "wx", 0o600));
  const db = openSqlite(from.log, { readOnly: true });
  try {
    db.exec("PRAGMA busy_timeout = 5000");
    db.prepare("VACUUM INTO ?").run(to.log);
  } finally {
    db.close();
  }
  const copied = new SqliteLog(into, { toRead: true });
  const { ok, entries, fault } = copied.verify();
  copied.close();
  if (!ok) throw new Error(fault);
  parentPort?.postMessage(entries);
} catch (error) {
  // An error of the SQLite driver would lose its message between threads.
  throw new Error((error as Error).message);
}
