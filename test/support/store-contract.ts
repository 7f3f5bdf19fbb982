import { expect, test } from "vitest";
import { hashOf } from "../../actors/thread/names.ts";
import { readDump, restoreDump } from "../../features/named/stores/dump.ts";
import { fieldPrefix } from "../../features/named/stores/index-entries.ts";
import { MemoryStore } from "../../features/named/stores/memory-store.ts";
import {
  appendWrites,
  CLEAR_ROWS,
  KEEP_ROWS,
  readWrites,
} from "../../features/named/stores/row-writes.ts";

const bytes = (text) => new Uint8Array(Buffer.from(text));
const text = (value) => value && Buffer.from(value).toString();

/** An agent whose record is `record` as text; undefined deletes it. */
export function stored(name, revision, record, more = {}) {
  const base = { name, hash: hashOf(name), revision, dueMs: undefined, profile: undefined };
  return { ...base, record: record && bytes(record), ...more };
}

/** The records of these agents, as text. */
export async function recordsOf(store, ...names) {
  return (await store.load(names)).map((agent) => text(agent?.record));
}

const ALL = { from: "\0", to: "\xff", reverse: false, limit: 100 };

/** An agent with row writes. Its record begins as one of format 2 does. */
function withRows(name, revision, writes, first = KEEP_ROWS) {
  const rows = appendWrites(
    first,
    Object.entries(writes).map(([key, value]) => [key, value && bytes(value)]),
  );
  return stored(name, revision, "\x02", { rows });
}

async function rowsOf(store, name, range = {}) {
  return [...readWrites(await store.rows(name, { ...ALL, ...range }))].map(
    ([key, value]) => key + text(value),
  );
}

async function indexed(store, range = {}) {
  const from = fieldPrefix("a", "n");
  return (await store.scanIndex({ ...ALL, from, to: `${from}\xff`, ...range })).map(
    ([, name]) => name,
  );
}

/** Declares the tests that every `AgentStore` passes. `open` resolves to an empty store. */
export function storeContract(open, declare = test) {
  const withStore = (title, body) =>
    declare(title, async () => {
      const store = await open();
      try {
        await body(store);
      } finally {
        await store.close();
      }
    });

  withStore("keeps every field, under any Unicode name", async (store) => {
    const names = ["a:", "a:\0", "a:\0x", "a:é", "a:e\u0301", "a:😀'; --:", `a:${"k".repeat(512)}`];
    const more = { dueMs: 1_800_000_000_000.25, profile: bytes("learned") };
    await store.save(names.map((name, i) => stored(name, 2 ** 40 + i, `r${i}`, more)));
    const found = await store.load([...names, "a:absent", names[0]]);
    expect(found.map((agent) => agent?.name)).toEqual([...names, undefined, names[0]]);
    for (const [i, name] of names.entries()) {
      const { record, profile, ...rest } = found[i];
      expect(rest).toEqual({ name, hash: hashOf(name), revision: 2 ** 40 + i, dueMs: more.dueMs });
      expect([text(record), text(profile)]).toEqual([`r${i}`, "learned"]);
    }
  });

  withStore("loads the agents that fit into a limit, and at least the first", async (store) => {
    const names = ["a:3", "a:absent", "a:1", "a:2"];
    const existing = names.filter((name) => name !== "a:absent");
    await store.save(existing.map((name) => stored(name, 1, name.padEnd(1000, "."))));
    for (const maxBytes of [1, 1500, 1e6]) {
      const found = (await store.load(names, maxBytes)).map((agent) =>
        text(agent?.record)?.slice(0, 3),
      );
      expect(found).toEqual(["a:3", undefined, "a:1", "a:2"].slice(0, found.length));
      const count = found.filter(Boolean).length;
      expect(count).toBe(Math.min(3, Math.ceil(maxBytes / 1000)));
    }
  });

  withStore("writes rows with their agent, and deletes them with it", async (store) => {
    await store.save([
      withRows("a:1", 1, { c: "1", a: "1", b: "1" }),
      withRows("a:2", 1, { z: "1" }),
    ]);
    await store.save([withRows("a:1", 3, { a: undefined, b: "3", d: "3" })]);
    await store.save([withRows("a:1", 2, { b: "stale" }, CLEAR_ROWS)]);
    expect(await rowsOf(store, "a:1")).toEqual(["b3", "c1", "d3"]);
    expect(await rowsOf(store, "a:1", { from: "c", to: "d" })).toEqual(["c1"]);
    expect(await rowsOf(store, "a:1", { reverse: true, limit: 2 })).toEqual(["d3", "c1"]);
    await store.save([withRows("a:1", 4, { c: "4", d: undefined }, CLEAR_ROWS)]);
    expect(await rowsOf(store, "a:1")).toEqual(["c4"]);
    await store.save([stored("a:1", 5, undefined)]);
    expect([await rowsOf(store, "a:1"), await rowsOf(store, "a:2")]).toEqual([[], ["z1"]]);
  });

  withStore("keeps the index in step with the agents", async (store) => {
    const agent = (key, revision, n) =>
      stored(`a:${key}`, revision, `r${revision}`, { fields: JSON.stringify({ n }) });
    await store.save([agent("x", 1, 10), agent("y", 1, -2), agent("z", 1, 9)]);
    expect(await indexed(store)).toEqual(["a:y", "a:z", "a:x"]);
    await store.save([agent("y", 2, 11), stored("a:z", 2, undefined), agent("x", 0, 99)]);
    expect(await indexed(store, { reverse: true })).toEqual(["a:y", "a:x"]);
    await store.reindex([agent("x", 1, 12), agent("y", 1, 13), agent("z", 1, 0)]);
    expect(await indexed(store)).toEqual(["a:y", "a:x"]);
    expect([await store.countIndex(ALL), await store.countIndex({ ...ALL, limit: 1 })]).toEqual([
      2, 1,
    ]);
    await store.save([stored("a:x", 2, "without fields")]);
    expect(await indexed(store)).toEqual(["a:y"]);
  });

  withStore("dumps index fields, and rows of several pages", async (store) => {
    const large = "x".repeat(2.5e6);
    await store.save([
      { ...withRows("a:1", 1, { a: large, b: large, c: "3" }), fields: '{"n":1}' },
      withRows("a:2", 1, { z: "1" }),
    ]);
    const copy = new MemoryStore();
    await restoreDump(await store.dump(), copy);
    for (const each of [store, copy]) {
      expect((await rowsOf(each, "a:1")).map((row) => row[0])).toEqual(["a", "b"]);
      expect([await rowsOf(each, "a:1", { from: "c" }), await rowsOf(each, "a:2")]).toEqual([
        ["c3"],
        ["z1"],
      ]);
      expect(await indexed(each)).toEqual(["a:1"]);
    }
  });

  withStore("applies calls in order, and never goes back a revision", async (store) => {
    const [, , , seen] = await Promise.all([
      store.save([stored("a:1", 5, "five"), stored("a:2", 5, "five"), stored("a:3", 5, "five")]),
      store.save([stored("a:1", 4, "four"), stored("a:2", 5, "again")]),
      store.save([stored("a:1", 4, undefined), stored("a:3", 6, undefined)]),
      recordsOf(store, "a:1", "a:2", "a:3"),
    ]);
    expect(seen).toEqual(["five", "again", undefined]);
    expect(await store.save([stored("a:3", 1, "new")])).toEqual([]);
    expect(await recordsOf(store, "a:3")).toEqual(["new"]);
  });

  withStore("swaps a record only if it is as expected", async (store) => {
    const swap = (name, expected, record) => ({
      name,
      expected: expected && bytes(expected),
      record: record && bytes(record),
    });
    const created = [swap("#a:1", undefined, "one"), swap("#a:1", undefined, "twin")];
    expect(await store.swap([...created, swap("#a:2", undefined, "two")])).toEqual([
      true,
      false,
      true,
    ]);
    const stale = [
      swap("#a:1", undefined, "x"),
      swap("#a:2", "one", undefined),
      swap("#a:3", "one", "x"),
    ];
    expect(await store.swap(stale)).toEqual([false, false, false]);
    expect(await store.swap([swap("#a:1", "one", "new"), swap("#a:2", "two", undefined)])).toEqual([
      true,
      true,
    ]);
    expect(await recordsOf(store, "#a:1", "#a:2", "#a:3")).toEqual(["new", undefined, undefined]);
    expect(await store.counts()).toEqual({ "#a": 1 });
  });

  withStore("deletes only the bodies below a saved revision", async (store) => {
    const bodies = () =>
      Promise.all([1, 2, 3].map(async (revision) => text(await store.loadBody("a:1", revision))));
    for (const revision of [1, 2, 3])
      await store.saveBody("a:1", hashOf("a:1"), revision, bytes("uncommitted"));
    await store.saveBody("a:1", hashOf("a:1"), 2, bytes("two"));
    await store.save([stored("a:1", 2, "head")]);
    expect(await bodies()).toEqual([undefined, "two", "uncommitted"]);
    await store.save([stored("a:1", 3, undefined)]);
    expect(await bodies()).toEqual([undefined, undefined, "uncommitted"]);
  });

  withStore("pages through the due agents of a range of hashes", async (store) => {
    const due = (name, hash, dueMs) => stored(name, 1, "r", { hash, dueMs });
    await store.save([due("a:c", 10, 5), due("a:b", 19, 5), due("a:d", 10, 0), due("a:x", 20, 1)]);
    await store.save([due("a:none", 10, undefined), due("a:last", 2 ** 32 - 1, 7)]);
    const range = { fromHash: 10, toHash: 20, limit: 2 };
    const first = await store.due(range);
    expect(first).toEqual([
      { name: "a:d", dueMs: 0 },
      { name: "a:b", dueMs: 5 },
    ]);
    expect(await store.due({ ...range, after: first[1] })).toEqual([{ name: "a:c", dueMs: 5 }]);
    await store.save([due("a:x", 20, undefined)]);
    const rest = await store.due({ fromHash: 20, toHash: 2 ** 32, limit: 9 });
    expect(rest).toEqual([{ name: "a:last", dueMs: 7 }]);
  });

  withStore("dumps all that it had at the call", async (store) => {
    const agents = Array.from({ length: 2500 }, (_, i) => stored(`a:${i}`, i, "r".repeat(500)));
    agents.push(stored("b:\0", 1, "head", { dueMs: 5, profile: bytes("learned") }));
    await store.save(agents);
    for (const revision of [1, 2])
      await store.saveBody("b:\0", hashOf("b:\0"), revision, bytes("x".repeat(revision * 1e6)));
    const [dump] = await Promise.all([store.dump(), store.save([stored("a:late", 1, "r")])]);
    const batches = [...readDump(dump)];
    const lines = (list) =>
      list.map((each) => JSON.stringify(each.map((v) => (ArrayBuffer.isView(v) ? text(v) : v))));
    const fields = ({ name, hash, revision, dueMs, profile, record }) => [
      name,
      hash,
      revision,
      dueMs,
      profile,
      record,
    ];
    const dumped = batches.flatMap((batch) => batch.agents);
    expect(lines(dumped.map(fields)).sort()).toEqual(lines(agents.map(fields)).sort());
    const bodies = batches.flatMap((batch) => batch.bodies);
    expect(bodies.map(({ name, revision, body }) => [name, revision, body.length])).toEqual([
      ["b:\0", 1, 1e6],
      ["b:\0", 2, 2e6],
    ]);
  });

  withStore("lists and counts by kind", async (store) => {
    const names = ["a:", "a:1", "a:1\0", "a:2:x", "a1:1", "ab:1", "é:1"];
    await store.save(names.map((name) => stored(name, 1, "r")));
    await store.save([stored("a:1", 2, "r"), stored("ab:1", 2, undefined)]);
    await store.save([stored("ab:never", 1, undefined)]);
    expect(await store.counts()).toEqual({ a: 4, a1: 1, é: 1 });
    expect(await store.names("a", undefined, 2)).toEqual(["a:", "a:1"]);
    expect(await store.names("a", "a:1", 9)).toEqual(["a:1\0", "a:2:x"]);
    expect(await store.names("ab", undefined, 9)).toEqual([]);
  });
}
