// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { hashOf } from "../../actors/thread/names.ts";
import { NameFilter } from "../../features/named/stores/name-filter.ts";
import { packAgents, unpackAgents } from "../../features/named/stores/packed-agents.ts";
import { openSqliteStore } from "../../features/named/stores/sqlite-store.ts";
import { until } from "../support/mesh.ts";
import { run, startNamed, temporaryDirectory } from "../support/named.ts";
import { stored } from "../support/store-contract.ts";

const keys = (count, prefix) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const addToEach = (mesh, some) => Promise.all(some.map((key) => mesh.get("counter", key).add()));

test("a store's filter has the names from before, during and after its scan, and few others", async () => {
  const store = await openSqliteStore(join(temporaryDirectory(), "agents.sqlite"));
  const save = (names) => store.save(names.map((name) => stored(name, 1, "state")));
  const before = [...keys(2500, "a:"), "b:", "b:\0", "b:é"];
  const [during, after] = [keys(50, "a:-"), keys(50, "c:")];
  const [, memory] = await Promise.all([save(before), store.nameFilter(), save(during)]);
  await save(after);
  await store.close();
  const filter = new NameFilter(memory);
  const mayHave = (name) => filter.mayHave(hashOf(name));
  expect([...before, ...during, ...after].filter((name) => !mayHave(name))).toEqual([]);
  expect(keys(2500, "a:new").filter(mayHave).length).toBeLessThan(5);
});

test("new keys stop going to the store, and stored ones are still found", async () => {
  const options = { dataDir: temporaryDirectory(), maxActive: 256, workers: 1 };
  const [old, fresh] = [keys(50, "old"), keys(300, "fresh")];
  const first = await startNamed(options);
  await addToEach(first, old);
  await first.stop();
  await using mesh = await startNamed(options);
  const load = vi.spyOn(mesh.named.store, "load");
  await addToEach(mesh, keys(300, "early"));
  let probes = 0;
  await until("a first call without a load", async () => {
    load.mockClear();
    await addToEach(mesh, [`probe${probes++}`]);
    return load.mock.calls.length === 0;
  });
  expect(await addToEach(mesh, fresh)).toEqual(fresh.map(() => 1));
  expect(load).not.toHaveBeenCalled();
  expect(await addToEach(mesh, old)).toEqual(old.map(() => 2));
  expect(await addToEach(mesh, fresh)).toEqual(fresh.map(() => 2));
});

test("a packed batch tells missing fields from empty ones", () => {
  const agents = [
    { ...stored("a:1", 2 ** 40, "x"), record: Buffer.of(1, 2), profile: Buffer.of(3), dueMs: 0 },
    { ...stored("a:\0", 1, "x"), record: undefined, profile: undefined, dueMs: undefined },
    { ...stored("a:é", 0, "x"), record: Buffer.of(4), profile: Buffer.of(), dueMs: 1.5 },
  ];
  expect(unpackAgents(structuredClone(packAgents(agents)))).toEqual(agents);
});

test("a state that grows and shrinks is rolled back and recovered as it was committed", async () => {
  await using mesh = await startNamed({ workers: 1 });
  const set = (ctx, text) => void (ctx.state = { text });
  const fail = (ctx) => {
    ctx.state.text = "rolled back";
    throw new Error("no");
  };
  const read = () => run(mesh, "a", (ctx) => ctx.state.text);
  for (const length of [1, 5, 3, 21, 20, 37, 0, 300, 290, 2, 9]) {
    await run(mesh, "a", set, "x".repeat(length));
    await expect(run(mesh, "a", fail)).rejects.toThrow("no");
    expect(await read()).toBe("x".repeat(length));
  }
  await mesh.kill("worker-1");
  expect(await read()).toBe("x".repeat(9));
});

test("one-way calls keep their order and their arguments as they were, whichever path they take", async () => {
  await using mesh = await startNamed();
  const note = (ctx, value) => void (ctx.state = { notes: [...(ctx.state.notes ?? []), value] });
  const send = (ctx, source) => {
    const other = ctx.get("puppet", "b", { oneWay: true });
    const point = { x: 1 };
    for (const value of ["text", point, -0, new Map([[1, point]]), undefined, "é"])
      other.run(source, value);
    point.x = 2;
  };
  await run(mesh, "a", send, String(note));
  const notes = () => run(mesh, "b", (ctx) => ctx.state.notes);
  await until("the calls", async () => (await notes())?.length === 6);
  expect(await notes()).toEqual(["text", { x: 1 }, -0, new Map([[1, { x: 1 }]]), undefined, "é"]);
});
