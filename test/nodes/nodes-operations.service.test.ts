// Cascades of fixed agents on two real nodes, with PostgreSQL as the shared store and NATS for messages.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "nats-server");
const POLL = { timeout: 60_000 };
const LINES = ["line-1", "line-2", "line-3", "line-4"];
const PUMPS = LINES.flatMap((line) => [1, 2, 3].map((n) => `${line}/pump-${n}`));
const DOSE = { select: "pump", strategy: "parallel", windowMs: 60_000 };

const PLANT = `import { defineAgent, ready } from "${new URL("../../dist/index.js", import.meta.url)}";
export const pump = defineAgent({
  init: () => ({ doses: 0 }),
  receive: (state) => ready(state.doses),
  act: (state) => void state.doses++,
  snapshot: (state) => state,
  restore: (state) => state,
});`;

async function twoNodes({ hasNats = true, leaseMs = 10_000 } = {}) {
  const [postgres, root] = [await PostgresServer.start({ durable: false }), temporaryDirectory()];
  onTestFinished(() => postgres.stop());
  const nats = await NatsServer.start(["-js=false"]);
  onTestFinished(() => nats.stop());
  writeFileSync(join(root, "plant.mjs"), PLANT);
  async function start(name: string) {
    const cables = { nats: await Cable.to(nats.port), store: await Cable.to(postgres.port) };
    onTestFinished(
      async () => void (await Promise.all([cables.nats.close(), cables.store.close()])),
    );
    const url = `postgres://${OWNER}@127.0.0.1:${cables.store.port}/postgres`;
    const joining = hasNats && { join: `nats://127.0.0.1:${cables.nats.port}` };
    const mesh = await createMesh({
      agent: join(root, "plant.mjs"),
      tree: { line: { clusters: 4, agents: { pump: 3 } } },
      dataDir: join(root, name),
      log: "silent",
      workers: 1,
      watchdogMs: 60_000,
      store: { url, password: OWNER_PASSWORD },
      nodes: { name, ...joining, secret: "s".repeat(32), expected: 2, leaseMs },
    });
    onTestFinished(() => {
      for (const cable of Object.values(cables)) cable.reconnect();
      return mesh.stop({ deadlineMs: 0 });
    });
    return { mesh, cables };
  }
  const [one, two] = await Promise.all(["one", "two"].map(start));
  const doses = () =>
    Promise.all(
      PUMPS.map(async (pump) => (await one.mesh.ask(pump, 0, { timeoutMs: 60_000 })).value),
    );
  await doses();
  return { one, two, doses };
}

test("a directory's states are not lost to a change between one mesh and several nodes", async () => {
  const [nats, root] = [await NatsServer.start(), temporaryDirectory()];
  onTestFinished(() => nats.stop());
  writeFileSync(join(root, "plant.mjs"), PLANT);
  const nodes = { join: `nats://127.0.0.1:${nats.port}`, secret: "s".repeat(32) };
  const start = (name, more = {}) =>
    createMesh({
      agent: join(root, "plant.mjs"),
      tree: { line: { agents: { pump: 3 } } },
      dataDir: join(root, name),
      log: "silent",
      workers: 1,
      ...more,
    });
  const single = await start("single");
  await single.cascade({ payload: "dose" }, DOSE);
  await single.stop();
  await expect(start("single", { nodes })).rejects.toThrow("3 fixed agents of a single mesh");
  const again = await start("single");
  expect((await again.ask("line/pump-1", 0)).value).toBe(1);
  await again.stop();

  await (await start("node", { nodes })).stop();
  await expect(start("node")).rejects.toMatchObject({ code: "MESH_NODE_ALONE" });
  await (await start("node", { nodes })).stop();
});

test("with a small max_payload, a large result and a backup pass between nodes, and records outlast all nodes", async () => {
  const root = temporaryDirectory();
  writeFileSync(join(root, "nats.conf"), "max_payload: 262144");
  const nats = await NatsServer.start(["-c", join(root, "nats.conf")]);
  onTestFinished(() => nats.stop());
  writeFileSync(join(root, "plant.mjs"), PLANT);
  async function start(name: string) {
    const mesh = await createMesh({
      agent: join(root, "plant.mjs"),
      tree: { line: { clusters: 20, agents: { pump: 300 } } },
      schedules: { rinse: { cron: "0 0 29 2 *", payload: "rinse" } },
      dataDir: join(root, name),
      log: "silent",
      workers: 1,
      watchdogMs: 60_000,
      nodes: { name, join: nats.url, secret: "s".repeat(32), expected: 2, leaseMs: 10_000 },
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    return mesh;
  }
  const nodes = await Promise.all(["one", "two"].map(start));
  const near = { id: "near", payload: "dose", at: Date.now() + 10_000 };
  const results = await Promise.all(nodes.map((mesh) => mesh.cascade(near, DOSE)));
  expect(results.map((result) => [...result.outcomes()].length)).toEqual([6000, 6000]);
  await nodes[0].backup({ to: join(root, "backup") });

  nodes[1].cascade({ id: "distant", payload: "dose", at: "in 10h" }).catch(() => {});
  const idsAt = (mesh) =>
    mesh.operations
      .list()
      .map(({ id }) => id.split("@")[0])
      .sort();
  for (const mesh of nodes)
    await expect.poll(() => idsAt(mesh), POLL).toEqual(["distant", "rinse"]);
  for (const mesh of nodes) await mesh.stop();
  const [next] = await Promise.all(["one", "two"].map(start));
  await expect.poll(() => idsAt(next), POLL).toEqual(["distant", "rinse"]);
}, 300_000);

test("a stop does not wait for the distant T of an operation that its node has taken over", async () => {
  const { one, two } = await twoNodes({ hasNats: false });
  one.mesh.cascade({ payload: "dose", at: "in 10h" }, DOSE).catch(() => {});
  await expect.poll(() => two.mesh.operations.list(), POLL).toHaveLength(1);
  await one.mesh.stop();
  await expect.poll(() => two.mesh.operations.list(), POLL).toMatchObject([{ node: "two" }]);
  // Longer than the test may take.
  await two.mesh.stop({ deadlineMs: 600_000 });
}, 300_000);

test("any node lists, joins and cancels", async () => {
  const { one, two, doses } = await twoNodes({ hasNats: false });
  const distant = { id: "distant", payload: "dose", at: Date.now() + 3_600_000 };
  const cancelled = expect(one.mesh.cascade(distant, DOSE)).rejects.toMatchObject({
    code: "MESH_CANCELLED",
  });
  for (const { mesh } of [one, two])
    await expect
      .poll(() => mesh.operations.list(), POLL)
      .toMatchObject([{ id: "distant", state: "waiting", selected: PUMPS.length }]);
  await expect(two.mesh.cascade({ ...distant, payload: "other" }, DOSE)).rejects.toMatchObject({
    code: "MESH_OPERATION_EXISTS",
  });
  expect(await two.mesh.operations.cancel("distant")).toEqual({ id: "distant", acted: 0 });
  expect(two.mesh.operations.list()).toEqual([]);
  await cancelled;

  const near = { id: "near", payload: "dose", at: "in 5s" };
  const options = { ...DOSE, strategy: "priority-first" };
  const results = await Promise.all([one, two].map(({ mesh }) => mesh.cascade(near, options)));
  const [first, second] = results.map((result) => ({
    status: result.status,
    acting: result.acting,
    message: result.message,
    outcomes: [...result.outcomes()],
    plan: [...result.plan()],
    phases: result.phases.map((phase) => [...phase.result.outcomes()]),
  }));
  expect(first.outcomes).toHaveLength(PUMPS.length);
  expect(second).toEqual(first);
  for (const result of results)
    await expect(result.resume()).rejects.toMatchObject({ code: "MESH_NOTHING_LEFT" });
  expect(await doses()).toEqual(PUMPS.map(() => 1));
}, 300_000);

test("the counted acts of a node that loses only the database are kept", async () => {
  const { one, two, doses } = await twoNodes({ leaseMs: 5_000 });
  two.cables.store.stall("up");
  const result = await one.mesh.cascade({ payload: "dose", at: "in 1s" }, DOSE);
  expect(result).toMatchObject({ status: "SUCCESS", ready: PUMPS.length });
  await expect.poll(() => one.mesh.nodes.status().nodes, POLL).toHaveLength(1);
  expect(await doses()).toEqual(PUMPS.map(() => 1));
}, 300_000);

test.each(["cut", "stall"])(
  "a cascade on a cut-off node ends without it coming back (%s)",
  async (how) => {
    // The node would wait for its journal's copy until its lease ends, which outlasts this test.
    const { two } = await twoNodes({ hasNats: false, leaseMs: 600_000 });
    two.cables.store[how]("up");
    const options = { ...DOSE, windowMs: 500, timeoutMs: 2_000 };
    const result = await two.mesh.cascade({ payload: "dose", at: "in 1s" }, options);
    expect(result).toMatchObject({ status: "PARTIAL", ready: 0, quorum: { cause: "lease" } });
  },
  60_000,
);

test("a wave allows for the round trips of slow links", async () => {
  const { one, two } = await twoNodes();
  for (const { cables } of [one, two]) cables.nats.delayMs = 200;
  const latencyMs = () => one.mesh.nodes.status().nodes.find(({ here }) => !here).latencyMs;
  await expect.poll(latencyMs, POLL).toBeGreaterThan(300);
  const result = await one.mesh.cascade(
    { payload: "dose", at: "in 4s" },
    { ...DOSE, strategy: "wave" },
  );
  expect(result).toMatchObject({ status: "SUCCESS", ready: PUMPS.length });
}, 300_000);
