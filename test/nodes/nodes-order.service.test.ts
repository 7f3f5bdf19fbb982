// The order of an agent's calls while it moves to another node.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql");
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

test("an action's call does not overtake accepted one-way calls while their agent moves", async () => {
  const [postgres, root] = [await PostgresServer.start({ durable: false }), temporaryDirectory()];
  onTestFinished(() => postgres.stop());
  postgres.sql("CREATE DATABASE mesh");
  writeFileSync(join(root, "kinds.mjs"), KINDS);
  async function start(name: string) {
    const mesh = await createMesh({
      kinds: join(root, "kinds.mjs"),
      dataDir: join(root, name),
      log: "silent",
      maxActive: 1200,
      mailbox: { maxMessages: 100_000, maxBytes: 4 * 1024 * 1024 },
      workers: 1,
      watchdogMs: 60_000,
      store: { url: postgres.url("mesh"), password: OWNER_PASSWORD },
      nodes: { name, leaseMs: 10_000, drainMs: 100 },
    });
    onTestFinished(() => mesh.stop());
    return mesh;
  }
  const leaving = await start("leaving");
  const staying = await start("staying");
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
