// The SQLite store's compaction, compared with the store in memory while both are written.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { hashOf } from "../../actors/thread/names.ts";
import { openSqliteStore } from "../../dist/features/named/stores/sqlite-store.js";
import { createRecord } from "../../features/named/state/record.ts";
import { FIRST_ROWS } from "../../features/named/stores/dump.ts";
import { MemoryStore } from "../../features/named/stores/memory-store.ts";
import { appendWrites, CLEAR_ROWS, KEEP_ROWS } from "../../features/named/stores/row-writes.ts";
import { temporaryDirectory } from "../support/named.ts";

const NAMES = Array.from({ length: 12 }, (_, i) => `a:${i}`);
const ROWS = 1500;
const hex = (bytes?: Uint8Array) => bytes && Buffer.from(bytes).toString("hex");

function agentOf(name: string, revision: number, rows: Uint8Array) {
  const head = { name, revision, version: 1, dueMs: Number.POSITIVE_INFINITY };
  const record = createRecord(head, new Uint8Array(0), Uint8Array.of(1), KEEP_ROWS);
  return { name, revision, hash: hashOf(name), record, rows, fields: `{"n":${revision}}` };
}

async function fill(store): Promise<void> {
  const rows = appendWrites(
    KEEP_ROWS,
    Array.from({ length: ROWS }, (_, i) => [`k${i}`, Uint8Array.of(0)]),
  );
  await store.save(NAMES.map((name) => agentOf(name, 1, rows)));
  for (const name of NAMES) await store.saveBody(name, hashOf(name), 1e9, Uint8Array.of(0));
}

async function contentsOf(store): Promise<unknown[]> {
  const agents = NAMES.map(async (name) => [
    hex((await store.load([name]))[0]?.record),
    hex(await store.rows(name, FIRST_ROWS)),
    hex(await store.loadBody(name, 1e9)),
  ]);
  return Promise.all([store.counts(), store.scanIndex(FIRST_ROWS), ...agents]);
}

test("the store serves writes and dumps during a compaction, and keeps them", async () => {
  const path = join(temporaryDirectory(), "agents.sqlite");
  const stores = [await openSqliteStore(path), new MemoryStore()];
  const [sqlite, memory] = stores;
  await Promise.all(stores.map(fill));
  const change = fc.tuple(fc.constantFrom(...NAMES), fc.nat(ROWS), fc.nat(99));
  const changes = await fc.sample(change, {
    numRuns: 5000,
    seed: Number(process.env.SEED ?? 1),
    unbiased: true,
  });
  let [isDone, revision] = [false, 1];
  const compacting = sqlite.compact().finally(() => (isDone = true));
  const dumping = sqlite.dump();
  for (const [name, row, how] of changes) {
    if (isDone) break;
    const value = Uint8Array.of(++revision);
    const rows = appendWrites(how === 0 ? CLEAR_ROWS : KEEP_ROWS, [
      [`k${row}`, how % 2 ? undefined : value],
    ]);
    // The store skips the writes of revision 0.
    const agent = agentOf(name, how > 90 ? 0 : revision, rows);
    const deletion = { name, revision, hash: agent.hash };
    for (const store of stores)
      await (how % 5 === 2
        ? store.saveBody(name, agent.hash, 1e9, value)
        : store.save([how === 1 ? deletion : agent]));
  }
  await Promise.all([compacting, dumping]);
  await sqlite.close();
  const reopened = await openSqliteStore(path, false);
  expect(await contentsOf(reopened).finally(reopened.close)).toEqual(await contentsOf(memory));
  expect(revision).toBeGreaterThan(2);
});

test("a close ends a compaction, and leaves the old file alone", async () => {
  const directory = temporaryDirectory();
  const path = join(directory, "agents.sqlite");
  const store = await openSqliteStore(path);
  await fill(store);
  const before = await contentsOf(store);
  await Promise.allSettled([store.compact(), store.counts().then(store.close)]);
  expect(readdirSync(directory).filter((name) => name.includes("compacted"))).toEqual([]);
  const reopened = await openSqliteStore(path, false);
  expect(await contentsOf(reopened).finally(reopened.close)).toEqual(before);
});
