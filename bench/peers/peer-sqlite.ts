import assert from "node:assert/strict";
import { join } from "node:path";
import { openSqlite } from "../../base/platform/databases/sqlite.ts";
import { withDirectory } from "../capacity/directory.ts";

/** Changes a second of `counters` rows, with one synced transaction for each, in the mode that is fastest for that. */
export function commitsBySqlite(counters: number): Promise<number> {
  return withDirectory(async (directory) => {
    const database = openSqlite(join(directory, "counters.db"));
    try {
      database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL");
      database.exec("CREATE TABLE counters (id INTEGER PRIMARY KEY, count INTEGER)");
      const add = database.prepare(
        "INSERT INTO counters VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1",
      );
      const addToAll = (): void => {
        for (let counter = 0; counter < counters; counter++) add.run(counter);
      };
      addToAll();
      const startMs = performance.now();
      addToAll();
      const elapsedMs = performance.now() - startMs;
      assert.equal(database.prepare("SELECT sum(count) AS n FROM counters").get()?.n, 2 * counters);
      return (1_000 * counters) / elapsedMs;
    } finally {
      database.close();
    }
  });
}
