// Tables, queries and steps under random faults, in frozen files, and in data that an earlier release has stored.
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { readCut } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import * as kinds from "../../examples/orders/kinds.js";
import { payments } from "../../examples/orders/payments.js";
import { until } from "../support/mesh.ts";
import { startNamed, temporaryDirectory } from "../support/named.ts";

const FIRST_SEED = Number(process.env.SEED ?? 1);

test.each([0, 1, 2])(
  "orders take effect once while workers and the process die (%i)",
  async (run) => {
    const mesh = await testMesh({
      kinds,
      seed: FIRST_SEED * 3 + run,
      faults: "storm",
      strict: true,
      log: "silent",
    });
    const persist = (call) =>
      call().catch((error) =>
        error.code === "MESH_STOPPED" ? persist(call) : Promise.reject(error),
      );
    payments.charges.clear();
    payments.refunded.clear();
    await persist(() => mesh.get("stock", "desk", { idempotencyKey: "fill" }).add(100));
    for (let i = 0; i < 60; i++) {
      const checkout = mesh.get("checkout", `o${i}`, { idempotencyKey: "checkout", oneWay: true });
      await persist(() => checkout.run("desk", [100, 80_000, 2e6][i % 3]));
      await mesh.advance(i % 7);
    }
    await mesh.endFaults();
    await mesh.advance(3 * 86_400_000);
    const lengths = { shipped: 2, declined: 2, refunded: 3 };
    for (const [status, length] of Object.entries(lengths)) {
      const { values } = await mesh.all("order", { where: { status } }).history();
      expect([...values.values()].map((history) => history.length)).toEqual(Array(20).fill(length));
    }
    const left = await mesh.get("stock", "desk").count();
    expect([left, payments.charges.size, payments.refunded.size]).toEqual([80, 40, 20]);
    await mesh.stop();
  },
);

test.each(["data", "frozen.mesh"])(
  "rows, fields and a finished step are read from the fixture %s",
  async (name) => {
    const fixture = (path) => fileURLToPath(new URL(`../fixtures/tables/${path}`, import.meta.url));
    const dataDir = temporaryDirectory();
    if (name === "data") cpSync(fixture(name), dataDir, { recursive: true });
    const from = name === "data" ? {} : { from: await readCut(fixture(name)) };
    await using mesh = await startNamed({
      kinds: fixture("kinds.mjs"),
      dataDir,
      workers: 1,
      ...from,
    });
    const diary = mesh.get("diary", "a");
    await until("the interrupted call", async () => (await diary.lines()).length === 3);
    expect(await diary.lines()).toEqual([
      [1, "stored"],
      [2, "journaled"],
      [3, "first run"],
    ]);
    expect((await mesh.find("diary", { count: 1 }).next()).value).toEqual({
      key: "b",
      fields: { count: 1 },
    });
  },
);

test("a stored run keeps its date, its signals and their keys", async () => {
  const fixture = (path) => fileURLToPath(new URL(`../fixtures/signals/${path}`, import.meta.url));
  const dataDir = temporaryDirectory();
  cpSync(fixture("data"), dataDir, { recursive: true });
  await using mesh = await startNamed({ kinds: fixture("kinds.mjs"), dataDir, workers: 1 });
  await mesh.get("job", "a", { idempotencyKey: "second" }).note("waiting");
  await mesh.get("job", "a").go();
  expect(await mesh.get("job", "a").seen()).toEqual([true, "received", "waiting", undefined]);
});

test("a stored run keeps the changes of its failed step", async () => {
  const fixture = (path) =>
    fileURLToPath(new URL(`../fixtures/failed-step/${path}`, import.meta.url));
  const dataDir = temporaryDirectory();
  cpSync(fixture("data"), dataDir, { recursive: true });
  await using mesh = await startNamed({ kinds: fixture("kinds.mjs"), dataDir, workers: 1 });
  await mesh.get("job", "a").go();
  expect(await mesh.get("job", "a").seen()).toEqual([1, [["attempt", 1]]]);
});

test("a stored run keeps what its overlapping steps changed together", async () => {
  const fixture = (path) =>
    fileURLToPath(new URL(`../fixtures/overlapping-steps/${path}`, import.meta.url));
  const dataDir = temporaryDirectory();
  cpSync(fixture("data"), dataDir, { recursive: true });
  await using mesh = await startNamed({ kinds: fixture("kinds.mjs"), dataDir, workers: 1 });
  await mesh.get("job", "a").go();
  expect(await mesh.get("job", "a").seen()).toEqual({ count: 111, result: "reserved" });
});

test.each([
  ["interrupted-overlap", { count: 111, notes: 1 }],
  ["drawn-ids", { next: 5, ids: { slow: 1, resumed: 2, failed: 3, quick: 4 }, notes: 8 }],
  ["failed-attempts", { tries: 3, notes: 3 }],
])("the stored run %s keeps what its steps had changed before a kill", async (name, state) => {
  const fixture = (path) => fileURLToPath(new URL(`../fixtures/${name}/${path}`, import.meta.url));
  const dataDir = temporaryDirectory();
  cpSync(fixture("data"), dataDir, { recursive: true });
  await using mesh = await startNamed({ kinds: fixture("kinds.mjs"), dataDir, workers: 1 });
  await expect.poll(() => mesh.get("job", "a").seen()).toEqual(state);
  expect(mesh.deadLetters.list()).toEqual([]);
});

test("an open and a failed run of format 1 continue", async () => {
  const fixture = (path) => fileURLToPath(new URL(`../fixtures/runs/${path}`, import.meta.url));
  const dataDir = temporaryDirectory();
  cpSync(fixture("data"), dataDir, { recursive: true });
  await using mesh = await startNamed({ kinds: fixture("kinds.mjs"), dataDir, workers: 1 });
  expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 1 });
  for (const key of ["open", "failed"])
    expect(await mesh.get("job", key).seen()).toEqual([key, 1, { isFirst: true }, [true, "true"]]);
  expect(await mesh.named.runs.list()).toEqual([]);
});
