// The order of an agent's calls while it moves to another node, and when they pass through different nodes.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { NatsServer } from "../../bench/harness/nats-server.ts";
import { createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "nats-server");
const KEYS = ["a", "b", "c", "d"];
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
  add: (ctx, _padding) => void ctx.state.count++,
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

test("a call through another node does not overtake the one-way call of an action that has answered", async () => {
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const cable = await Cable.to(nats.port);
  onTestFinished(() => cable.close());
  const { start } = await newMesh();
  const [slow, other] = await Promise.all([
    start("slow", { workers: 2, nodes: { expected: 2, join: `nats://127.0.0.1:${cable.port}` } }),
    start("other", { nodes: { expected: 2, join: nats.url } }),
  ]);
  const keysOn = (node: string, kind: string): string[] =>
    Array.from({ length: 64 }, (_, i) => `k${i}`).filter(
      (key) => slow.nodes.hostOf(`${kind}:${key}`) === node,
    );
  const [[poster, ...relays], [target]] = [keysOn("slow", "sender"), keysOn("other", "counter")];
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

test("an action's call does not overtake accepted one-way calls while their agent moves", async () => {
  const { root, start } = await newMesh();
  const leaving = await start("leaving");
  // The calls that wait do not fit in this node's custody.
  const staying = await start("staying", { custodyBytes: 2 * 1024 * 1024 });
  const sharing = () => staying.status().nodes.nodes.filter(({ sectors }) => sectors > 0);
  await expect.poll(sharing, { timeout: 120_000 }).toHaveLength(2);

  // The first call keeps the others in their mailboxes, so that they move with the agent.
  const counters = KEYS.map((key) => staying.get("counter", key, { oneWay: true }));
  await Promise.all(counters.map((counter) => counter.awaitFile(join(root, "moved"))));
  for (const counter of counters)
    await Promise.all(Array.from({ length: ADDS }, () => counter.add(PADDING)));

  for (const key of KEYS) await staying.get("checker", key, { oneWay: true }).loop(KEYS);
  await leaving.stop();
  writeFileSync(join(root, "moved"), "");
  let checks = 0;
  for (const key of KEYS) checks += await staying.get("checker", key, PATIENT).stop();
  for (const key of KEYS) {
    const view = () => staying.get("counter", key, PATIENT).view();
    await expect.poll(view, { timeout: 120_000 }).toMatchObject({ checks });
    expect(await view()).toMatchObject({ count: ADDS, early: 0 });
  }
}, 300_000);
