// The order of an agent's calls while it moves to another node, and when they pass through different nodes.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { createMesh, type Mesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "nats-server");
const PATIENT = { timeoutMs: 120_000 };
const ADDS = 50;
/** Large, so that the calls that wait for a sector do not fit on a lane at once. */
const PADDING = "x".repeat(30_000);

const KINDS = `import { existsSync } from "node:fs";
import { defineKind } from "${new URL("../../dist/index.js", import.meta.url)}";
export const counter = defineKind({ state: () => ({ count: 0, checks: 0, early: 0 }), actions: {
  async awaitFile(_ctx, path) {
    while (!existsSync(path)) await new Promise((resolve) => setTimeout(resolve, 50));
  },
  add(ctx, _padding, number = ctx.state.count) {
    if (number !== ctx.state.count++) ctx.state.early++;
  },
  check(ctx) {
    ctx.state.checks++;
    if (ctx.state.count < ${ADDS}) ctx.state.early++;
  },
  view: (ctx) => ctx.state,
} });
export const sender = defineKind({ state: () => ({}), actions: {
  post: (ctx, key) => void ctx.get(counter, key, { oneWay: true }).add(),
  relay: (ctx, to, key) => ctx.get(sender, to).post(key),
} });
export const checker = defineKind({ state: () => ({ rounds: 0, isStopped: false }), actions: {
  async loop(ctx, keys) {
    if (ctx.state.isStopped) return;
    await new Promise((resolve) => setTimeout(resolve, 5));
    ctx.state.rounds++;
    for (const key of keys) ctx.get(counter, key, { oneWay: true }).check();
    ctx.get(checker, ctx.key, { oneWay: true }).loop(keys);
  },
  stop: (ctx) => ((ctx.state.isStopped = true), ctx.state.rounds),
} });`;

/** Starts a database, and returns a function that starts a node on it. */
async function newMesh() {
  const [postgres, root] = [await PostgresServer.start({ durable: false }), temporaryDirectory()];
  onTestFinished(() => postgres.stop());
  postgres.sql("CREATE DATABASE mesh");
  writeFileSync(join(root, "kinds.mjs"), KINDS);
  async function start(name: string, { nodes = {}, ...options } = {}) {
    const mesh = await createMesh({
      kinds: join(root, "kinds.mjs"),
      dataDir: join(root, name),
      log: "silent",
      maxActive: 1200,
      mailbox: { maxMessages: 100_000, maxBytes: 4 * 1024 * 1024 },
      workers: 1,
      watchdogMs: 60_000,
      store: { url: postgres.url("mesh"), password: OWNER_PASSWORD },
      nodes: { name, leaseMs: 10_000, drainMs: 100, ...nodes },
      ...options,
    });
    onTestFinished(() => mesh.stop());
    return mesh;
  }
  return { root, start };
}

function keysOn(mesh: Mesh, node: string, kind: string): string[] {
  const keys = Array.from({ length: 64 }, (_, i) => `k${i}`);
  return keys.filter((key) => mesh.nodes.hostOf(`${kind}:${key}`) === node);
}

/** Starts a NATS server, and a cable to it. */
async function natsWithCable() {
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const cable = await Cable.to(nats.port);
  onTestFinished(() => cable.close());
  return { nats, cable };
}

test("a call through another node does not overtake the one-way call of an action that has answered", async () => {
  const { nats, cable } = await natsWithCable();
  const { start } = await newMesh();
  const [slow, other] = await Promise.all([
    start("slow", { workers: 2, nodes: { expected: 2, join: `nats://127.0.0.1:${cable.port}` } }),
    start("other", { nodes: { expected: 2, join: nats.url } }),
  ]);
  const [poster, ...relays] = keysOn(slow, "slow", "sender");
  const [target] = keysOn(slow, "other", "counter");
  const calls = [
    () => slow.get("sender", poster, PATIENT).post(target),
    // Callers on the poster's worker, and on the other one.
    ...relays
      .slice(0, 5)
      .map((key) => () => slow.get("sender", key, PATIENT).relay(poster, target)),
  ];
  cable.delayMs = 150;
  for (const [before, call] of calls.entries()) {
    await call();
    expect(await other.get("counter", target, PATIENT).view()).toMatchObject({ count: before + 1 });
  }
  cable.delayMs = 0;
}, 300_000);

test("a one-way call is not accepted while its agent's node runs but cannot be reached", async () => {
  const { nats, cable } = await natsWithCable();
  const { start } = await newMesh();
  const [cutOff, other] = await Promise.all([
    start("cut-off", { nodes: { expected: 2, join: `nats://127.0.0.1:${cable.port}` } }),
    start("other", { nodes: { expected: 2, join: nats.url } }),
  ]);
  const [poster] = keysOn(other, "cut-off", "sender");
  const [first, second] = keysOn(other, "other", "counter");
  const view = (key: string) => () => other.get("counter", key, PATIENT).view();
  cable.stall("up");
  const views = Promise.all([
    cutOff.get("counter", first, { oneWay: true }).add().then(view(first)),
    cutOff.get("sender", poster, PATIENT).post(second).then(view(second)),
  ]);
  // Time for the views to overtake. The test passes however long this takes.
  await Promise.race([views, sleep(3_000)]);
  cable.reconnect();
  expect(await views).toMatchObject([{ count: 1 }, { count: 1 }]);
}, 300_000);

test("no call overtakes a moving backlog behind awaited calls that fill the leaving node's custody", async () => {
  const { root, start } = await newMesh();
  const [leaving, staying] = await Promise.all([
    start("leaving", { custodyBytes: 2 * 1024 * 1024, nodes: { expected: 2 } }),
    start("staying", { nodes: { expected: 2 } }),
  ]);
  const keys = keysOn(staying, "leaving", "counter").slice(0, 4);
  const awaited = [];
  for (const key of keys) {
    const counter = leaving.get("counter", key, PATIENT);
    const oneWay = leaving.get("counter", key, { oneWay: true });
    await oneWay.awaitFile(join(root, "moved"));
    for (let i = 0; i < 2 * ADDS; i++) awaited.push(counter.add(PADDING, i));
    await oneWay.add("", 2 * ADDS);
  }

  const stopped = leaving.stop({ deadlineMs: 120_000 });
  const moved = () => keysOn(staying, "staying", "counter");
  await expect.poll(moved, { timeout: 120_000 }).toEqual(expect.arrayContaining(keys));
  const views = Promise.all(keys.map((key) => staying.get("counter", key, PATIENT).view()));
  writeFileSync(join(root, "moved"), "");
  await Promise.all([...awaited, stopped]);
  expect(await views).toMatchObject(keys.map(() => ({ count: 2 * ADDS + 1, early: 0 })));
}, 300_000);

test.each(["leaving", "staying"])(
  "no call overtakes a moving backlog that does not fit in the custody of the %s node",
  async (small) => {
    const { root, start } = await newMesh();
    const startNode = (name: string) =>
      start(name, name === small ? { custodyBytes: 2 * 1024 * 1024 } : {});
    const leaving = await startNode("leaving");
    const staying = await startNode("staying");
    const sharing = () => staying.status().nodes.nodes.filter(({ sectors }) => sectors > 0);
    await expect.poll(sharing, { timeout: 120_000 }).toHaveLength(2);
    const keys = keysOn(staying, "leaving", "counter").slice(0, 4);

    // The first call keeps the others in their mailboxes, so that they move with the agent.
    const counters = keys.map((key) => staying.get("counter", key, { oneWay: true }));
    await Promise.all(counters.map((counter) => counter.awaitFile(join(root, "moved"))));
    for (const counter of counters)
      await Promise.all(Array.from({ length: ADDS }, (_, i) => counter.add(PADDING, i)));

    for (const key of keys) await staying.get("checker", key, { oneWay: true }).loop(keys);
    await leaving.stop({ deadlineMs: 120_000 });
    writeFileSync(join(root, "moved"), "");
    let checks = 0;
    for (const key of keys) checks += await staying.get("checker", key, PATIENT).stop();
    for (const key of keys) {
      const view = () => staying.get("counter", key, PATIENT).view();
      await expect.poll(view, { timeout: 120_000 }).toMatchObject({ checks });
      expect(await view()).toMatchObject({ count: ADDS, early: 0 });
    }
  },
  300_000,
);

test.each(["is heard again", "dies"])(
  "a moved agent waits for the accepted calls on a silent node that %s",
  async (outcome) => {
    const { nats, cable } = await natsWithCable();
    const { start } = await newMesh();
    const startNode = (name: string, join: string) =>
      start(name, { workers: 3, nodes: { expected: 3, join } });
    const [silent, former, next] = await Promise.all([
      startNode("silent", `nats://127.0.0.1:${cable.port}`),
      startNode("former", nats.url),
      startNode("next", nats.url),
    ]);
    const keys = keysOn(next, "former", "counter");
    cable.stall("up");
    // A sector without a node accepts calls at once, so the stop may end the wait of these.
    void Promise.allSettled(keys.map((key) => silent.get("counter", key, { oneWay: true }).add()));
    await silent.get("counter", keysOn(silent, "silent", "counter")[0], PATIENT).add();
    await former.stop({ deadlineMs: 0 });

    const moved = () => keysOn(next, "next", "counter").filter((key) => keys.includes(key));
    await expect.poll(moved, { timeout: 120_000 }).not.toEqual([]);
    const views = Promise.all(moved().map((key) => next.get("counter", key, PATIENT).view()));
    // Time for the calls to overtake. The test passes however long this takes.
    await Promise.race([views, sleep(4_000)]);
    if (outcome === "dies") await silent.stop({ deadlineMs: 0 });
    else cable.reconnect();
    for (const view of await views) expect(view).toMatchObject({ count: 1 });
  },
  300_000,
);
