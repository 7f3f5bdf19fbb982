/** Verifies the conflict log, or a copy that it makes, for `log-copier.ts`. Posts the number of entries, or throws. */
import { closeSync, copyFileSync, existsSync, openSync } from "node:fs";
import { parentPort, workerData } from "node:worker_threads";
import type { Verification } from "../../../base/api/services/conflict-log.ts";
import { openSqlite } from "../../../base/platform/databases/sqlite.ts";
import { logFiles } from "../../../base/platform/files/data-paths.ts";
import type { CopyTask } from "./log-copier.ts";
import { SqliteLog } from "./sqlite-log.ts";

const { dataDir, into } = workerData as CopyTask;
const from = logFiles(dataDir);

function copyTo(directory: string): void {
  const to = logFiles(directory);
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
}

try {
  if (into !== undefined) copyTo(into);
  // Opening a missing log would create it.
  else if (!existsSync(from.log)) throw new Error("it is missing");
  const log = new SqliteLog(into ?? dataDir, { toRead: true });
  let verification: Verification;
  try {
    if (into === undefined) log.checkFiles();
    verification = log.verify();
  } finally {
    log.close();
  }
  const { ok, entries, fault } = verification;
  if (!ok) throw new Error(fault);
  parentPort?.postMessage(entries);
} catch (error) {
  // An error of the SQLite driver would lose its message between threads.
  throw new Error((error as Error).message);
}
