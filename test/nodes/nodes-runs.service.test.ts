// Runs on several nodes, while the node of the agents that they call stops or dies.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const PACKAGE = new URL("../../dist/index.js", import.meta.url);
const KEYS = ["a", "b", "c", "d", "e", "f"];
const ROUNDS = 6;
const PATIENT = { timeout: 120_000, interval: 200 };

const KINDS = `import { appendFileSync, existsSync } from "node:fs";
import { defineKind, signal } from "${PACKAGE}";
const busy = () => new Promise((resolve) => setTimeout(resolve, 100));
export const desk = defineKind({ state: () => ({ all: 0, where: 0, active: 0, delegate: 0, call: 0 }), index: () => ({ isOpen: true }), actions: {
  add: async (ctx, way) => (await busy(), ++ctx.state[way]),
  look: { read: async (ctx) => (await busy(), ctx.state) },
} });
export const sleeper = defineKind({ state: () => ({ status: "new" }), actions: {
  open: (ctx) => void (ctx.state.status = "open"),
  async sleep(ctx) {
    ctx.progress = "asleep";
    await new Promise((resolve) => ctx.signal.addEventListener("abort", resolve));
  },
  async oversleep(ctx) {
    ctx.progress = "asleep";
    await new Promise((resolve) => ctx.signal.addEventListener("abort", resolve));
    ctx.progress = "aborted";
    await new Promise(() => {});
  },
  look: { read: (ctx) => ctx.progress ?? ctx.state.status },
  lookInTurn: (ctx) => ctx.state.status,
  node: { read: () => process.pid },
} });
export const inbox = defineKind({ state: () => ({ notes: [] }), signals: { note: signal() }, idleMs: 1000, actions: {
  async collect(ctx) {
    while (ctx.state.notes.length < ${ROUNDS}) ctx.state.notes.push(await ctx.receive("note"));
  },
  notes: { read: (ctx) => ctx.state.notes },
} });
export const list = defineKind({ state: () => ({ items: [] }), actions: {
  push: (ctx, item) => void ctx.state.items.push(item),
  items: { read: (ctx) => ctx.state.items },
} });
export const writer = defineKind({ state: () => ({}), actions: {
  node: { read: () => process.pid },
  async write(ctx, keys, bursts, isRun) {
    if (isRun) await ctx.step("begin", () => {});
    const calls = [];
    for (let item = 0; item < 4 * bursts; item++) {
      for (const key of keys) calls.push(ctx.get(list, key, { timeoutMs: 120_000 }).push(item));
      if (item % 4 === 3) await new Promise((resolve) => setTimeout(resolve, 100));
    }
    await Promise.all(calls);
  },
  openAll(ctx, keys) {
    const { signal } = (globalThis.opening = new AbortController());
    const open = (key) => ctx.get(sleeper, key, { signal, timeoutMs: 120_000 }).open();
    return Promise.all(keys.map((key) => open(key).then(() => "opened", () => "aborted")));
  },
  isOpening: { read: () => globalThis.opening !== undefined },
  abortOpening: { read: () => globalThis.opening.abort() },
} });
const fileOf = (name) => new URL(name, import.meta.url);
const mark = (name) => appendFileSync(fileOf(name), process.pid + " ");
async function until(name) {
  while (!existsSync(fileOf(name))) await busy();
}
export const account = defineKind({
  state: () => ({ charged: 0 }),
  async onLoad() {
    if (existsSync(fileOf("broken"))) process.exit(1);
    if (!existsSync(fileOf("slow"))) return;
    mark("loading");
    await until("loaded");
  },
  actions: {
    node: { read: () => process.pid },
    async charge(ctx) {
      mark("charging");
      await until("approved");
      mark("charged");
      return ++ctx.state.charged;
    },
    async chargeFor(ctx, key) {
      await ctx.get(list, key).push("held");
      mark("charging");
      try {
        while (!existsSync(fileOf("approved"))) await ctx.sleep(100);
      } catch (error) {
        await ctx.get(list, key).push("released");
        throw error;
      }
      return ++ctx.state.charged;
    },
    chargeInStep: (ctx) => ctx.step("approve", () => until("approved")).then(() => ++ctx.state.charged),
    charged: { read: (ctx) => ctx.state.charged },
  },
});
export const shop = defineKind({ state: () => ({}), actions: {
  node: { read: () => process.pid },
  buy(ctx, key, action = "charge") {
    const { signal } = (globalThis.buying = new AbortController());
    return ctx.get(account, key, { signal, timeoutMs: 120_000 })[action](key);
  },
  tryToBuy: (ctx, key) => ctx.get(account, key, { timeoutMs: 120_000 }).charge().catch(({ code }) => code),
  buyAll(ctx, keys) {
    const buy = (key, i) => ctx.get(account, key, { timeoutMs: 1000 + 20 * i }).chargeInStep();
    return Promise.all(keys.map((key, i) => buy(key, i).catch(({ code }) => code)));
  },
  abort: { read: () => globalThis.buying.abort() },
  async order(ctx, key) {
    await ctx.step("begin", () => {});
    mark("ordering");
    await ctx.get(account, key, { timeoutMs: 600_000 }).charge();
  },
  cancel: { interrupts: true, run() {} },
} });
export const parent = defineKind({ state: () => ({}), actions: {
  plan: (ctx) => void ctx.schedule.after(1000, "look"),
  wait: (ctx) => ctx.get(sleeper, ctx.key, { timeoutMs: 3_600_000 }).sleep(),
  look() {},
} });
export const buyer = defineKind({ state: () => ({ orders: 0 }), signals: { paid: signal() }, actions: {
  open: (ctx) => void (ctx.state.isOpen = true),
  async order(ctx) {
    await ctx.step("invoice", () => {});
    ctx.progress = "waiting";
    await ctx.receive("paid");
    return ++ctx.state.orders;
  },
  look: { read: (ctx) => ctx.progress },
} });
export const charger = defineKind({ state: () => ({}), actions: {
  charge: (ctx, path) => ctx.step("charge", () => {
    appendFileSync(path, ".");
    throw new Error("declined");
  }, { attempts: Infinity, backoffMs: 20, maxBackoffMs: 20 }),
} });
const WAYS = {
  read: (ctx, key) => ctx.get(desk, key).look(),
  call: (ctx, key) => ctx.get(desk, key).add("call"),
  delegate: (ctx) => ctx.delegate(desk).add("delegate"),
  all: (ctx) => all(ctx, "all", { stored: true }, ${KEYS.length}),
  where: (ctx) => all(ctx, "where", { where: { isOpen: true }, timeoutMs: 100_000 }, ${KEYS.length}),
  active: (ctx) => all(ctx, "active", {}),
};
async function all(ctx, way, options, expected) {
  const { ready, selected, outcomes } = await ctx.all(desk, options).add(way);
  if (ready !== (expected ?? selected)) throw new Error(JSON.stringify([...outcomes]));
}
export const job = defineKind({ state: () => ({ result: "none" }), actions: {
  async work(ctx, way, keys) {
    await ctx.step("begin", () => {});
    try {
      for (let round = 0; round < ${ROUNDS}; round++)
        for (const key of ["all", "where", "active"].includes(way) ? [""] : keys) await WAYS[way](ctx, key);
      ctx.state.result = "done";
    } catch (error) {
      ctx.state.result = [way, error.code, error.message].join(" ");
    }
  },
  result: { read: (ctx) => ctx.state.result },
} });`;

const NODE = `import { createMesh } from "${PACKAGE}";
const mesh = await createMesh(JSON.parse(process.argv[2]));
process.on("SIGTERM", () => mesh.stop().finally(() => process.exit()));
console.log("ready");`;

let postgres: PostgresServer;
beforeAll(async () => {
  postgres = await PostgresServer.start({ durable: false });
});
afterAll(() => postgres?.stop());

async function twoNodes(database: string) {
  const [nats, root] = [await NatsServer.start(["-js=false"]), temporaryDirectory()];
  onTestFinished(() => nats.stop());
  postgres.sql(`CREATE DATABASE ${database}`);
  writeFileSync(join(root, "kinds.mjs"), KINDS);
  writeFileSync(join(root, "node.mjs"), NODE);
  const cable = await Cable.to(Number(new URL(nats.url).port));
  onTestFinished(() => cable.close());
  const urls = { one: nats.url, two: `nats://127.0.0.1:${cable.port}` };
  const optionsOf = (name) => ({
    kinds: join(root, "kinds.mjs"),
    dataDir: join(root, name),
    log: "silent",
    maxActive: 600,
    workers: 1,
    watchdogMs: 60_000,
    store: { url: postgres.url(database), password: OWNER_PASSWORD, node: name },
    nodes: { join: urls[name], secret: "s".repeat(32), name, leaseMs: 4000, drainMs: 100 },
  });
  const mesh = await createMesh(optionsOf("one"));
  onTestFinished(() => mesh.stop());
  const other = spawn(process.execPath, [join(root, "node.mjs"), JSON.stringify(optionsOf("two"))]);
  onTestFinished(() => void other.kill("SIGKILL"));
  await once(other.stdout, "data");
  const sharing = () => mesh.status().nodes.nodes.filter(({ sectors }) => sectors > 0);
  await expect.poll(sharing, PATIENT).toHaveLength(2);
  const marks = {
    put: (name) => writeFileSync(join(root, name), ""),
    read: (name) => (existsSync(join(root, name)) ? readFileSync(join(root, name), "utf8") : ""),
    madeBy: (name, pid) =>
      expect.poll(() => marks.read(name).split(" "), PATIENT).toContain(`${pid}`),
  };
  return { mesh, other, cable, marks, sharing };
}

/** The key of an agent that runs in the process `pid`. */
async function agentOn(mesh, kind, pid) {
  for (let i = 0; ; i++) if ((await mesh.get(kind, `k${i}`).node()) === pid) return `k${i}`;
}

for (const signal of ["SIGTERM", "SIGKILL"] as const)
  test(`a run gets no error, and each signal once, when another node gets ${signal}`, async () => {
    const { mesh, other } = await twoNodes(signal.toLowerCase());
    const desks = KEYS.map((key) => mesh.get("desk", key, { timeoutMs: 60_000 }));
    const sumOf = async (way) =>
      (await Promise.all(desks.map((desk) => desk.look()))).reduce((sum, it) => sum + it[way], 0);
    const ways = ["read", "call", "delegate", "all", "where", "active"];
    const jobs = ways.flatMap((way) => [way, way, way]);
    for (const key of KEYS) await mesh.get("desk", key, { idempotencyKey: "first" }).add("call");
    await Promise.all(
      jobs.map((way, i) => mesh.get("job", `j${i}`, { oneWay: true }).work(way, KEYS)),
    );
    const inboxes = Array.from({ length: 12 }, (_, i) => `i${i}`);
    const note = (round) => {
      const options = { idempotencyKey: `n${round}`, timeoutMs: 120_000 };
      return Promise.all(inboxes.map((key) => mesh.get("inbox", key, options).note(round)));
    };
    await Promise.all(inboxes.map((key) => mesh.get("inbox", key, { oneWay: true }).collect()));
    await note(0);
    await expect.poll(() => sumOf("all"), PATIENT).toBeGreaterThan(0);
    other.kill(signal);

    const rounds = Array.from({ length: ROUNDS }, (_, round) => round);
    for (const round of rounds) await note(round);
    const notes = () => Promise.all(inboxes.map((key) => mesh.get("inbox", key).notes()));
    await expect.poll(notes, PATIENT).toEqual(inboxes.map(() => rounds));

    const results = () => Promise.all(jobs.map((_, i) => mesh.get("job", `j${i}`).result()));
    await expect.poll(results, PATIENT).not.toContain("none");
    expect(await results()).toEqual(jobs.map(() => "done"));
    const calls = 3 * ROUNDS * KEYS.length;
    const sums = await Promise.all(["call", "delegate", "all", "where"].map(sumOf));
    expect(sums).toEqual([calls + KEYS.length, calls, calls, calls]);
  }, 240_000);

test("keyed calls that a killed node has not answered run once, and before the later ones", async () => {
  const { mesh, other } = await twoNodes("ordered");
  const keys = Array.from({ length: 12 }, (_, i) => `l${i}`);
  const items = [];
  const calls = [];
  async function pushFor(ms) {
    for (const endMs = Date.now() + ms; Date.now() < endMs; await sleep(20)) {
      const item = items.push(items.length) - 1;
      const options = { idempotencyKey: `k${item}`, timeoutMs: 120_000 };
      for (const key of keys) calls.push(mesh.get("list", key, options).push(item));
    }
  }
  await pushFor(500);
  other.kill("SIGKILL");
  // Until after the takeover, so that some calls wait for the next node and others reach it directly.
  await pushFor(8000);
  await Promise.all(calls);
  for (const key of keys) expect(await mesh.get("list", key).items(), key).toEqual(items);
}, 240_000);

for (const isRun of [false, true])
  test(`the calls of ${isRun ? "a run" : "an action"} keep their order when their agents' node is killed`, async () => {
    const { mesh, other } = await twoNodes(`written_${isRun}`);
    const writer = await agentOn(mesh, "writer", process.pid);
    const keys = Array.from({ length: 6 }, (_, i) => `l${i}`);
    const lists = () => Promise.all(keys.map((key) => mesh.get("list", key).items()));
    const bursts = 80;
    const written = mesh.get("writer", writer, { timeoutMs: 200_000 }).write(keys, bursts, isRun);
    await expect.poll(lists, PATIENT).not.toContainEqual([]);
    other.kill("SIGKILL");
    await written;
    const items = Array.from({ length: 4 * bursts }, (_, item) => item);
    expect(await lists()).toEqual(keys.map(() => items));
  }, 240_000);

test("a repeat that is aborted while it waits for its agent does not run", async () => {
  const { mesh, other } = await twoNodes("recalled");
  const writer = mesh.get("writer", await agentOn(mesh, "writer", process.pid), {
    timeoutMs: 200_000,
  });
  const key = await agentOn(mesh, "sleeper", other.pid);
  const look = () => mesh.get("sleeper", key).look();
  const controller = new AbortController();
  const options = { idempotencyKey: "k", timeoutMs: 200_000, signal: controller.signal };
  const sleeping = Promise.allSettled([mesh.get("sleeper", key, options).sleep()]);
  await expect.poll(look, PATIENT).toBe("asleep");
  const opened = writer.openAll([key]);
  await expect.poll(() => writer.isOpening(), PATIENT).toBe(true);
  // Time for the call to leave this node.
  await sleep(2000);
  other.kill("SIGKILL");
  await expect.poll(() => mesh.get("sleeper", key).node(), PATIENT).toBe(process.pid);
  await expect.poll(look, PATIENT).toBe("asleep");
  await writer.abortOpening();
  expect(await opened).toEqual(["aborted"]);
  controller.abort();
  await sleeping;
  // This call runs after all that waited in the mailbox.
  expect(await mesh.get("sleeper", key).lookInTurn()).toBe("new");
}, 240_000);

test("a repeat that is aborted while its agent loads gives the result that the lost node has stored", async () => {
  const { mesh, other, cable, marks } = await twoNodes("loading");
  const shop = mesh.get("shop", await agentOn(mesh, "shop", process.pid), { timeoutMs: 200_000 });
  const key = await agentOn(mesh, "account", other.pid);
  const bought = shop.buy(key);
  await marks.madeBy("charging", other.pid);
  cable.stall("up");
  marks.put("approved");
  await marks.madeBy("charged", other.pid);
  // Time for the commit to reach the database.
  await sleep(1500);
  marks.put("slow");
  other.kill("SIGKILL");
  await marks.madeBy("loading", process.pid);
  await sleep(1500);
  await shop.abort();
  await sleep(500);
  marks.put("loaded");
  expect([await bought, await mesh.get("account", key).charged()]).toEqual([1, 1]);
}, 240_000);

for (const way of ["abort", "cancel", "caller"])
  test(`an action's call that is stopped before the takeover does not run on the next node: ${way}`, async () => {
    const { mesh, other, marks } = await twoNodes(`stopped_${way}`);
    const shopKey = await agentOn(mesh, "shop", process.pid);
    const shop = mesh.get("shop", shopKey, { timeoutMs: 200_000 });
    const key = await agentOn(mesh, "account", other.pid);
    const caller = new AbortController();
    const options = { timeoutMs: 200_000, signal: caller.signal };
    const bought = mesh
      .get("shop", shopKey, options)
      .buy(key)
      .catch((error) => error);
    await marks.madeBy("charging", other.pid);
    other.kill("SIGKILL");
    await once(other, "exit");
    marks.put("approved");
    await (way === "caller" ? caller.abort() : shop[way]());
    expect(await bought).toMatchObject(
      way === "cancel" ? { code: "MESH_CANCELLED" } : { name: "AbortError" },
    );
    // This call runs only after `buy` has ended.
    await shop.cancel();
    expect(await mesh.get("account", key, { timeoutMs: 60_000 }).charged()).toBe(0);
    expect(marks.read("charging")).toBe(`${other.pid} `);
  }, 240_000);

test("a call that is aborted before the takeover gives the result that the lost node has stored", async () => {
  const { mesh, other, cable, marks } = await twoNodes("aborted_late");
  const shop = mesh.get("shop", await agentOn(mesh, "shop", process.pid), { timeoutMs: 200_000 });
  const key = await agentOn(mesh, "account", other.pid);
  const bought = shop.buy(key);
  await marks.madeBy("charging", other.pid);
  cable.stall("up");
  marks.put("approved");
  await marks.madeBy("charged", other.pid);
  // Time for the commit to reach the database.
  await sleep(1500);
  other.kill("SIGKILL");
  await shop.abort();
  expect([await bought, await mesh.get("account", key).charged()]).toEqual([1, 1]);
}, 240_000);

test("a call that is aborted before the takeover undoes on the next node what it has begun", async () => {
  const { mesh, other, marks } = await twoNodes("aborted_halfway");
  const shop = mesh.get("shop", await agentOn(mesh, "shop", process.pid), { timeoutMs: 200_000 });
  const key = await agentOn(mesh, "account", other.pid);
  const bought = shop.buy(key, "chargeFor").catch((error) => error);
  await marks.madeBy("charging", other.pid);
  other.kill("SIGKILL");
  await once(other, "exit");
  await shop.abort();
  expect(await bought).toMatchObject({ name: "AbortError" });
  expect(await mesh.get("list", key).items()).toEqual(["held", "released"]);
  expect(await mesh.get("account", key).charged()).toBe(0);
}, 240_000);

test("an action's calls that time out while their runs move are cancelled on the next node", async () => {
  const { mesh, other, marks } = await twoNodes("timed_out_moving");
  const shop = mesh.get("shop", await agentOn(mesh, "shop", process.pid), { timeoutMs: 200_000 });
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
  const outcomes = shop.buyAll(keys);
  await sleep(1000);
  other.kill("SIGTERM");
  expect(await outcomes).toEqual(keys.map(() => "MESH_TIMEOUT"));
  marks.put("approved");
  await expect.poll(() => mesh.named.runs.list({ status: "open" }), PATIENT).toEqual([]);
  const charged = await Promise.all(keys.map((key) => mesh.get("account", key).charged()));
  expect(charged).toEqual(keys.map(() => 0));
}, 240_000);

for (const caller of ["app", "action"])
  test(`an ${caller}'s call stays uncertain if its repeat is refused, because the lost node may have run it`, async () => {
    const { mesh, other, cable, marks } = await twoNodes(`refused_${caller}`);
    const key = await agentOn(mesh, "account", other.pid);
    const shop = mesh.get("shop", await agentOn(mesh, "shop", process.pid), { timeoutMs: 200_000 });
    const account = mesh.get("account", key, { idempotencyKey: "k", timeoutMs: 120_000 });
    const charged =
      caller === "app" ? account.charge() : shop.tryToBuy(key).then((code) => ({ code }));
    await marks.madeBy("charging", other.pid);
    cable.stall("up");
    marks.put("approved");
    await marks.madeBy("charged", other.pid);
    // Time for the commit to reach the database.
    await sleep(1500);
    marks.put("broken");
    other.kill("SIGKILL");
    const error = await charged.catch((it) => it);
    expect(marks.read("charged")).toBe(`${other.pid} `);
    expect(error.code, error.message).toBe("MESH_CALL_UNCERTAIN");
  }, 240_000);

test("a paused node that returns does not send the call of a run that was cancelled meanwhile", async () => {
  const { mesh, other, marks, sharing } = await twoNodes("cancelled");
  const shop = await agentOn(mesh, "shop", other.pid);
  const key = await agentOn(mesh, "account", process.pid);
  const account = mesh.get("account", key, { timeoutMs: 200_000 });
  const ahead = account.charge();
  await marks.madeBy("charging", process.pid);
  await mesh.get("shop", shop, { oneWay: true }).order(key);
  await marks.madeBy("ordering", other.pid);
  // Time for the run's call to reach the account's mailbox.
  await sleep(1500);
  other.kill("SIGSTOP");
  await marks.madeBy("ordering", process.pid);
  await mesh.get("shop", shop, { timeoutMs: 200_000 }).cancel();
  marks.put("approved");
  await ahead;
  other.kill("SIGCONT");
  await expect.poll(sharing, PATIENT).toHaveLength(2);
  await sleep(3000);
  expect(await account.charged()).toBe(1);
}, 240_000);

test("a keyed call that was aborted is not repeated after its node is killed", async () => {
  const { mesh, other } = await twoNodes("unwanted");
  const sleepers = (options = {}) =>
    Array.from({ length: 12 }, (_, i) => mesh.get("sleeper", `s${i}`, options));
  const looks = () => Promise.all(sleepers().map((sleeper) => sleeper.look()));
  await Promise.all(sleepers().map((sleeper) => sleeper.open()));
  const controller = new AbortController();
  const options = { idempotencyKey: "k", timeoutMs: 120_000, signal: controller.signal };
  const calls = Promise.allSettled(sleepers(options).map((sleeper) => sleeper.oversleep()));
  await expect.poll(looks, PATIENT).toEqual(sleepers().map(() => "asleep"));
  controller.abort();
  await calls;
  await expect.poll(looks, PATIENT).toEqual(sleepers().map(() => "aborted"));
  // Time for the other node to report the aborts as finished.
  await sleep(500);
  other.kill("SIGKILL");
  await expect.poll(looks, PATIENT).not.toEqual(sleepers().map(() => "aborted"));
  await sleep(1000);
  expect(await looks()).not.toContain("asleep");
}, 240_000);

test("a paused node that returns does not run the calls that have been reported as uncertain", async () => {
  const { mesh, other, sharing } = await twoNodes("paused");
  const keys = Array.from({ length: 12 }, (_, i) => `s${i}`);
  const each = (action, options = {}) =>
    keys.map((key) => mesh.get("sleeper", key, options)[action]());
  await Promise.all(each("open"));
  const controller = new AbortController();
  const sleeping = each("sleep", { signal: controller.signal, timeoutMs: 600_000 });
  await expect.poll(() => Promise.all(each("look")), PATIENT).toEqual(keys.map(() => "asleep"));
  other.kill("SIGSTOP");
  await expect(Promise.race(sleeping)).rejects.toMatchObject({ code: "MESH_CALL_UNCERTAIN" });
  controller.abort();
  await Promise.allSettled(sleeping);
  await Promise.all(each("open"));
  other.kill("SIGCONT");
  await expect.poll(sharing, PATIENT).toHaveLength(2);
  // Each would wait behind a sleep that no caller can abort.
  await Promise.all(each("open"));
  expect(await Promise.all(each("look"))).toEqual(keys.map(() => "open"));
}, 240_000);

test("aborting all aborts its calls on both nodes", async () => {
  const { mesh } = await twoNodes("aborted");
  const sleepers = Array.from({ length: 20 }, (_, i) => mesh.get("sleeper", `s${i}`));
  await Promise.all(sleepers.map((sleeper) => sleeper.open()));
  const looks = () => Promise.all(sleepers.map((sleeper) => sleeper.look()));
  const controller = new AbortController();
  const sleeping = mesh.all("sleeper", { signal: controller.signal, timeoutMs: 600_000 }).sleep();
  await expect.poll(looks, PATIENT).toEqual(sleepers.map(() => "asleep"));
  controller.abort();
  await expect(sleeping).rejects.toMatchObject({ name: "AbortError" });
  await expect.poll(looks, PATIENT).toEqual(sleepers.map(() => "open"));
}, 240_000);

test("a stop does not wait for the children and overdue calls of runs that have moved", async () => {
  const { mesh } = await twoNodes("moved");
  const keys = Array.from({ length: 24 }, (_, i) => `k${i}`);
  for (const key of keys) {
    await mesh.get("sleeper", key).open();
    const parent = mesh.get("parent", key, { oneWay: true });
    await Promise.all([parent.plan(), parent.wait()]);
  }
  for (const key of keys)
    await expect.poll(() => mesh.get("sleeper", key).look(), PATIENT).toBe("asleep");
  // The scheduled calls come due behind their runs.
  await sleep(1000);
  // The children never end, so a stop that waited for them would exceed the test's time.
  await expect(mesh.stop({ deadlineMs: 3_600_000 })).resolves.toBeUndefined();
}, 180_000);

test("the caller of a waiting run gets its result although the run's node stops", async () => {
  const { mesh, other } = await twoNodes("awaited");
  const keys = Array.from({ length: 16 }, (_, i) => `k${i}`);
  const buyer = (key, options = {}) => mesh.get("buyer", key, { timeoutMs: 120_000, ...options });
  await Promise.all(keys.map((key) => buyer(key).open()));
  const orders = Promise.allSettled(
    keys.map((key, i) => buyer(key, i % 2 === 0 ? { idempotencyKey: "order" } : {}).order()),
  );
  for (const key of keys) await expect.poll(() => buyer(key).look(), PATIENT).toBe("waiting");
  other.kill("SIGTERM");
  await once(other, "exit");
  await Promise.all(keys.map((key) => buyer(key).paid()));
  expect(await orders).toEqual(keys.map(() => ({ status: "fulfilled", value: 1 })));
}, 180_000);

test("a node that is cut off from the database retries no step, which a successor may have finished", async () => {
  const [cable, root] = [await Cable.to(postgres.port), temporaryDirectory()];
  onTestFinished(() => cable.close());
  postgres.sql("CREATE DATABASE retries");
  writeFileSync(join(root, "kinds.mjs"), KINDS);
  const url = postgres.url("retries").replace(`:${postgres.port}`, `:${cable.port}`);
  const mesh = await createMesh({
    kinds: join(root, "kinds.mjs"),
    dataDir: join(root, "data"),
    log: "silent",
    maxActive: 16,
    workers: 1,
    watchdogMs: 60_000,
    store: { url, password: OWNER_PASSWORD },
    nodes: { leaseMs: 10_000 },
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const path = join(root, "attempts");
  const attempts = () => statSync(path).size;
  await mesh.get("charger", "a", { oneWay: true }).charge(path);
  await expect.poll(attempts, PATIENT).toBeGreaterThan(2);

  cable.stall("up");
  const before = attempts();
  await sleep(1000);
  const during = attempts() - before;
  cable.reconnect();
  // One retry may already have been confirmed.
  expect(during).toBeLessThanOrEqual(1);
  await expect.poll(attempts, PATIENT).toBeGreaterThan(before + 2);
}, 180_000);
