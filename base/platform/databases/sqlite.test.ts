import { expect, test } from "vitest";
import { openSqlite } from "./sqlite.ts";

test("a database flushes the drive's cache on macOS", () => {
  const db = openSqlite(":memory:");
  expect(db.prepare("PRAGMA fullfsync").get()?.fullfsync).toBe(1);
  db.close();
});
