import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { openSqlite } from "../../../base/platform/databases/sqlite.ts";
import { logFiles } from "../../../base/platform/files/data-paths.ts";
import { conflict, note, resolved } from "../../../test/support/conflict-log-contract.ts";
import type { LogRow, LogValues } from "./sql-log.ts";
import { SqliteLog } from "./sqlite-log.ts";

/** Writes a log in which conflict 2 is in review, conflict 3 is open, and so is item b. */
function writtenLog(): string {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-pending-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const log = new SqliteLog(dataDir);
  log.append([conflict(1), conflict(2), conflict(3), resolved(1), resolved(2, "review")]);
  log.append([note("a", "opened"), note("b", "opened"), note("a", "approved")]);
  log.close();
  return dataDir;
}

function pendingIn(log: SqliteLog): string[] {
  const conflicts = [...log.list({ state: "review" }), ...log.list({ state: "open" })];
  const ids = conflicts.map(({ record }) => record.conflictId);
  ids.push(...log.inbox(true).map(({ itemId }) => itemId));
  log.close();
  return ids;
}

test("a log without the tables is read as it is, and gets them from its next writer", () => {
  const dataDir = writtenLog();
  const db = openSqlite(logFiles(dataDir).log);
  db.exec(`DROP TRIGGER log_unresolved; DROP TRIGGER log_open_items;
    DROP TABLE unresolved; DROP TABLE open_items`);
  db.close();
  for (const toRead of [true, false, true])
    expect(pendingIn(new SqliteLog(dataDir, { toRead }))).toEqual([
      "conflict-2",
      "conflict-3",
      "b",
    ]);
});

test("a stored log with the tables has the same pending work", () => {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-pending-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const stored = new URL("../../../test/fixtures/pending-conflicts.sqlite.gz", import.meta.url);
  writeFileSync(logFiles(dataDir).log, gunzipSync(readFileSync(stored)));
  const log = new SqliteLog(dataDir, { toRead: true });
  expect(pendingIn(log)).toEqual(["conflict-2", "conflict-3", "b"]);
});

test("no query of a start or of a new conflict goes through the log's history", () => {
  const steps: string[] = [];
  class ExplainedLog extends SqliteLog {
    protected override query<T>(
      text: string,
      values: LogValues,
      read: (rows: readonly LogRow[]) => T,
    ): T {
      const plan = super.query(`EXPLAIN QUERY PLAN ${text}`, values, (rows) => rows);
      steps.push(...plan.map(({ detail }) => String(detail)));
      return super.query(text, values, read);
    }
  }
  const log = new ExplainedLog(writtenLog(), { toRead: true });
  log.list({ state: "review", type: "HASH_MISMATCH" });
  log.list({ state: "open", priority: 2 });
  log.list({ type: "DATA_CONTRADICTION", sinceMs: 2 });
  log.get("conflict-1");
  log.inbox(true);
  log.inbox(false, undefined, { itemId: "a" });
  log.inbox(false, undefined, { idPrefixes: ["a"] });
  log.close();
  expect(steps.length).toBeGreaterThan(7);
  // Only the open items and the given prefixes may be scanned.
  expect(steps.filter((step) => /^SCAN (?![op]\b)|\(kind=\?\)|AUTOMATIC/.test(step))).toEqual([]);
});
