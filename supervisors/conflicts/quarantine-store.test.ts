import { assert, test } from "vitest";
import { MeshError } from "../../base/api/actor/errors.ts";
import { ACCEPTED } from "../../base/api/actor/receipt.ts";
import { type ConflictLog, promised } from "../../base/api/services/conflict-log.ts";
import { systemLater } from "../../base/platform/scheduler.ts";
import { recordOf, resolved } from "../../test/support/conflict-log-contract.ts";
import { until } from "../../test/support/mesh.ts";
import { ConflictRecorder } from "./conflict-recorder.ts";
import { QuarantineStore } from "./quarantine-store.ts";
import { MemoryLog } from "./store/memory-log.ts";

test("a full quarantine evicts data of resolved conflicts, but never open conflicts or records", async () => {
  const memory = new MemoryLog();
  const log = promised(memory);
  const nowMs = (): number => 1;
  const recorder = new ConflictRecorder(log, nowMs, systemLater, {
    onTrouble() {},
    onRecovery() {},
    onRefusal() {},
  });
  recorder.begin(0);
  const tell = () => ACCEPTED;
  const store = new QuarantineStore({ log, recorder, nowMs, tell, maxCount: 10 });
  const take = async (n: number): Promise<boolean> => {
    const taken = store.take({ type: "HASH_MISMATCH" }, `message ${n}`, true);
    const data = taken !== undefined && "data" in taken ? { data: taken.data } : {};
    await recorder.record({ entry: { kind: "conflict", record: recordOf(n) }, ...data });
    return "data" in data;
  };
  const kept: boolean[] = [];
  for (let n = 1; n <= 12; n++) kept.push(await take(n));
  assert.deepEqual(kept, [...Array(10).fill(true), false, false]);
  assert.deepEqual(store.counts().turnedAway, 2);
  await recorder.record(resolved(5));
  await recorder.record(resolved(2));
  assert.isFalse(await take(13), "it begins to make room");
  while (store.counts().held > 9) await new Promise((resolve) => setTimeout(resolve, 1));
  assert.isTrue(await take(14));
  assert.isUndefined(await store.show("conflict-2"));
  assert.equal((await store.show("conflict-1"))?.value, "message 1");
  assert.equal(memory.get("conflict-2")?.quarantine[0].state, "evicted");
  assert.equal(memory.count("conflict"), 14);
});

test("a quarantine that is full of open conflicts is searched again only after a resolution, or rarely", async () => {
  let searches = 0;
  const log: ConflictLog = {
    ...promised(new MemoryLog()),
    heldSums: async () => ({ count: 1000, bytes: 1000 }),
    async surplus() {
      searches++;
      return [];
    },
  };
  const nowMs = (): number => 1;
  const recorder = { waitingData: { count: 0, bytes: 0 } } as ConflictRecorder;
  const store = new QuarantineStore({ log, recorder, nowMs, tell: () => ACCEPTED, maxCount: 1000 });
  await store.resetCounts();
  const searchesAfter = async (conflicts: number): Promise<number> => {
    for (let i = 0; i < conflicts; i++) {
      store.take({ type: "HASH_MISMATCH" }, "message", true);
      await new Promise(setImmediate);
    }
    return searches;
  };
  assert.equal(await searchesAfter(5), 1);
  store.onResolved();
  assert.equal(await searchesAfter(1), 2);
  assert.equal(await searchesAfter(11), 3);
});

test("data that could not be recorded uses no capacity, and bytes are counted as stored", async () => {
  const memory = new MemoryLog();
  let refuses = true;
  const log: ConflictLog = {
    ...promised(memory),
    append: async (entries) => {
      if (refuses) throw new MeshError("MESH_UNRECORDABLE", "no such text");
      return memory.append(entries);
    },
  };
  const nowMs = (): number => 1;
  const recorder = new ConflictRecorder(log, nowMs, systemLater, {
    onTrouble() {},
    onRecovery() {},
    onRefusal() {},
  });
  const store = new QuarantineStore({ log, recorder, nowMs, tell: () => ACCEPTED, maxCount: 3 });
  const take = (n: number): Promise<void> | undefined => {
    const taken = store.take({ type: "HASH_MISMATCH" }, "grüße", true);
    if (taken === undefined || !("data" in taken)) return undefined;
    const { data } = taken;
    return recorder.record({ entry: { kind: "conflict", record: recordOf(n) }, data });
  };
  const refused = [1, 2, 3].map((n) => take(n)?.catch((error: MeshError) => error.code));
  await store.resetCounts();
  assert.equal(store.counts().held, 3, "what waits to be recorded is counted too");
  recorder.begin(0);
  assert.deepEqual(await Promise.all(refused), Array(3).fill("MESH_UNRECORDABLE"));
  refuses = false;
  assert.isUndefined(take(4), "it looks what there is");
  await until("there is room", () => store.counts().held === 0);
  await take(5);
  assert.deepInclude(store.counts(), { held: 1, bytes: memory.held(1)[0].bytes });
  await store.release("conflict-5");
  assert.deepInclude(store.counts(), { held: 0, bytes: 0 });
});
