// node store-flips.mjs SEED ROUNDS
//
// Flips single bits in the headers, pointers and keys of a store's pages, and then writes and reads the store. Prints
// the failures and counts as JSON.
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hashOf } from "../../dist/actors/thread/names.js";
import { random as randomOf } from "../../dist/bench/harness/random.js";
import { isDamaged } from "../../dist/features/named/stores/damage.js";
import { FIRST_ROWS, readDump } from "../../dist/features/named/stores/dump.js";
import { packAgents } from "../../dist/features/named/stores/packed-agents.js";
import {
  appendWrites,
  KEEP_ROWS,
  readWrites,
} from "../../dist/features/named/stores/row-writes.js";
import { SqliteAgents } from "../../dist/features/named/stores/sqlite-database.js";

const PAGE = 4096;
const [seed, rounds] = process.argv.slice(2).map(Number);
const random = randomOf(seed);
const below = (limit) => Math.floor(random() * limit);
const root = mkdtempSync(join(tmpdir(), "mesh-flips-"));
const result = { failures: [], refused: 0, rebuilt: 0, damaged: 0 };
// Long names give the indexes several pages.
const nameOf = (i) => `${i % 2 ? "odd" : "even"}:${String(i).padStart(90, "0")}`;

/** Revision 1 has the rows a and b. Revision 2 deletes a, and adds c. */
function agentOf(i, revision) {
  const name = nameOf(i);
  const value = Buffer.from(`${i}`);
  const writes = revision === 1 ? { a: value, b: value } : { a: undefined, c: value };
  return {
    name,
    hash: hashOf(name),
    revision,
    dueMs: i % 5 === 0 ? 1000 + i : undefined,
    record: Buffer.from(`\x02\xff${i} ${revision}`.padEnd(i === 7 ? 9000 : 0), "latin1"),
    ...(i % 3 > 0 && {
      fields: `{"n":${revision}}`,
      rows: appendWrites(KEEP_ROWS, Object.entries(writes)),
    }),
  };
}

function verify(store, writesFirst) {
  const expected = new Map(Array.from({ length: 90 }, (_, i) => [i, 1]));
  if (writesFirst) {
    const changed = Array.from({ length: 20 }, (_, i) => 5 * i + below(5));
    for (const i of changed) expected.set(i, i >= 90 ? 1 : 2);
    store.save(packAgents(changed.map((i) => agentOf(i, expected.get(i)))));
  }
  for (const [i, revision] of expected) {
    const { name, record, rows } = agentOf(i, revision);
    const [found] = store.load([name]);
    assert.ok(found, `agent ${i} is missing`);
    if (isDamaged(found.record)) result.damaged++;
    else assert.ok(record.equals(found.record), `agent ${i} is wrong`);
    const page = [...readWrites(store.rows(name, FIRST_ROWS))];
    if (page.some(([, value]) => isDamaged(value))) continue;
    const keys = rows === undefined ? [] : revision === 1 ? ["a", "b"] : ["b", "c"];
    assert.equal(page.join(" "), keys.map((key) => `${key},${i}`).join(" "), `rows of ${i}`);
  }
  return [...expected.keys()].map(nameOf).sort();
}

const original = new SqliteAgents({ path: join(root, "original"), mayCreate: true }, assert.fail);
original.save(packAgents(Array.from({ length: 90 }, (_, i) => agentOf(i, 1))));
original.close();

for (let round = 0; round < rounds; round++) {
  const bytes = readFileSync(join(root, "original"));
  const page = PAGE * below(bytes.length / PAGE);
  const cell = bytes.readUInt16BE(page + 12 + 2 * below(bytes.readUInt16BE(page + 3) % 64));
  const at = page + ([below(12), below(100), cell + below(14), below(PAGE)][below(4)] % PAGE);
  const bit = below(8);
  bytes[at] ^= 1 << bit;
  const directory = join(root, String(round));
  mkdirSync(directory);
  const path = join(directory, "agents.sqlite");
  writeFileSync(path, bytes);
  let store;
  try {
    store = new SqliteAgents({ path, mayCreate: false }, () => result.rebuilt++);
    const names = verify(store, round % 2 === 0);
    const listed = Object.keys(store.counts()).flatMap((kind) => store.names(kind, undefined, 999));
    assert.deepEqual(listed.sort(), names, "the names differ");
    const dumped = [...readDump(await store.dump())].flatMap(({ agents }) => agents);
    assert.deepEqual(dumped.map(({ name }) => name).sort(), names, "the dump differs");
  } catch ({ message }) {
    if (store === undefined && message.includes("salvage")) result.refused++;
    else
      result.failures.push(
        `round ${round}, page ${page / PAGE + 1}, byte ${at - page}, bit ${bit}: ${message}`,
      );
  }
  store?.close();
  rmSync(directory, { recursive: true });
}
rmSync(root, { recursive: true });
console.log(JSON.stringify(result));
