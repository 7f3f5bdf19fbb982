// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as realSleep } from "node:timers/promises";
import { afterEach, describe, expect, test, vi } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { projectWith, ROOT } from "../support/project.ts";

const DAY_MS = 86_400_000;
const outside = vi.fn();

const counter = defineKind({
  state: () => ({ count: 0, text: "" }),
  actions: {
    add: (ctx, amount = 1) => (ctx.state.count += amount),
    read: (ctx) => ctx.state.count,
    write: (ctx, text) => (ctx.state.text += text.repeat(100_000)).length,
    now: (ctx) => ctx.clock.nowMs(),
    draw: (ctx) => ctx.random.next(),
    fail(ctx) {
      ctx.state.count = -1;
      throw new RangeError("no");
    },
    addAfter: (ctx, ms) => void ctx.schedule.after(ms, "add"),
    addEvery: (ctx, ms) => void ctx.schedule.every(ms, "add"),
    fetchAfter: (ctx, ms) => void ctx.schedule.after(ms, "fetch"),
    async nap(ctx, ms) {
      await ctx.sleep(ms);
      return ++ctx.state.count;
    },
    fetch: async (ctx) => (ctx.state.count += await outside()),
    relay: (ctx, key, action, ...args) => ctx.get("counter", key)[action](...args),
    pass(ctx, key, action, ...args) {
      ctx.get("counter", key, { oneWay: true })[action](...args);
    },
    give(ctx, key) {
      ctx.state.count--;
      ctx.get("counter", key, { oneWay: true }).add();
    },
    async *ticks(ctx) {
      for (;;) {
        await ctx.sleep(1000);
        yield ++ctx.state.count;
      }
    },
    napAll: async (ctx) => (await ctx.all(counter).nap(2000)).ready,
    napAny: (ctx) => ctx.delegate(counter).nap(2000),
    pingPong(ctx, key) {
      ctx.get("counter", key, { oneWay: true }).pingPong(ctx.key);
    },
  },
});
const kinds = { counter };
const keys = (count) => Array.from({ length: count }, (_, i) => `k${i}`);

afterEach(() => {
  outside.mockReset();
  vi.useRealTimers();
});

describe("calls", () => {
  test("resolve, reject with the action's error, and take no virtual time", async () => {
    const mesh = await testMesh({ kinds, startMs: 5000 });
    const a = mesh.get("counter", "a");
    expect(await a.add(2)).toBe(2);
    await expect(a.fail()).rejects.toMatchObject({ name: "RangeError", message: "no" });
    expect(await a.relay("b", "add", 3)).toBe(3);
    expect(await mesh.named.call("counter:a", "read")).toBe(2);
    expect([await a.now(), mesh.nowMs]).toEqual([5000, 5000]);
    expect(() => mesh.get("lamp", "a")).toThrow(/kind: expected/);
  });

  test("resolve after the one-way calls that they caused", async () => {
    const mesh = await testMesh({ kinds });
    await mesh.get("counter", "a").pass("b", "pass", "c", "pass", "d", "add");
    expect(await mesh.get("counter", "d").read()).toBe(1);
  });

  test("reach more agents than there are rows", async () => {
    const mesh = await testMesh({ kinds, maxActive: 4 });
    const all = keys(50).map((key) => mesh.get("counter", key));
    await Promise.all(all.map((each) => each.add()));
    expect(new Set(await Promise.all(all.map((each) => each.add())))).toEqual(new Set([2]));
  });
});

describe("virtual time", () => {
  test("passes for an awaited call, and not for one that is only started", async () => {
    const mesh = await testMesh({ kinds });
    const startMs = mesh.nowMs;
    const nap = mesh.get("counter", "a").relay("b", "nap", 20_000);
    await realSleep(20);
    expect(mesh.nowMs).toBe(startMs);
    expect(await nap).toBe(1);
    expect(mesh.nowMs - startMs).toBe(20_000);
  });

  test("advance runs what is due to the millisecond, also for an unloaded agent", async () => {
    const mesh = await testMesh({ kinds });
    const a = mesh.get("counter", "a");
    for (const [count, ms] of [1000, 365 * DAY_MS].entries()) {
      await a.addAfter(ms);
      // An agent is loaded a few seconds before its call is due.
      const earlyMs = Math.min(ms - 2, 10_000);
      await mesh.advance(ms - 1 - earlyMs);
      expect(mesh.named.rowOf("counter:a") >= 0).toBe(ms === 1000);
      await mesh.advance(earlyMs);
      expect(mesh.named.rowOf("counter:a")).toBeGreaterThanOrEqual(0);
      expect(await a.read()).toBe(count);
      await mesh.advance(1);
      expect(await a.read()).toBe(count + 1);
    }
    await a.addEvery(3_600_000);
    await mesh.advance(2 * DAY_MS);
    expect(await a.read()).toBe(50);
    expect(mesh.incidents()).toEqual([]);
    expect(mesh.status().mode).toBe("FULL");
  });

  test("settle waits for messages in flight, and gives up on endless ones", async () => {
    const mesh = await testMesh({ kinds });
    const startMs = mesh.nowMs;
    await mesh.get("counter", "a").pass("b", "nap", 5000);
    await mesh.settle();
    expect(mesh.nowMs - startMs).toBe(5000);
    await mesh.get("counter", "a").pingPong("b");
    await expect(mesh.settle(1)).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
    await mesh.stop({ deadlineMs: 0 });
  });

  test("is independent of fake timers", async () => {
    vi.useFakeTimers();
    outside.mockImplementation(async () => (await readFile(join(ROOT, "LICENSE"))).length && 4);
    const mesh = await testMesh({ kinds });
    expect(await mesh.get("counter", "a").fetch()).toBe(4);
    await mesh.advance(5000);
    await mesh.stop();
  });
});

describe("a handler that awaits external work", () => {
  test("stops the clock, in a call and in advance", async () => {
    outside.mockImplementation(() => realSleep(30, 5));
    const mesh = await testMesh({ kinds, realWaitMs: 50_000 });
    const startMs = mesh.nowMs;
    const a = mesh.get("counter", "a", { timeoutMs: 10 });
    expect(await a.relay("b", "fetch")).toBe(5);
    expect(mesh.nowMs).toBe(startMs);
    await a.fetchAfter(1000);
    await mesh.advance(1000);
    expect(outside).toHaveBeenCalledTimes(2);
    expect(await a.read()).toBe(5);
  });

  test("does not time out when it takes longer than realWaitMs", async () => {
    outside.mockImplementation(() => realSleep(100, 5));
    const mesh = await testMesh({ kinds, realWaitMs: 5 });
    expect(await mesh.get("counter", "a").fetch()).toBe(5);
  });

  test("does not block advance or a timeout for ever", async () => {
    let answer = (_) => {};
    outside.mockImplementation(() => new Promise((resolve) => (answer = resolve)));
    const mesh = await testMesh({ kinds, realWaitMs: 5 });
    const call = mesh.get("counter", "a").fetch();
    await mesh.advance(10_000);
    answer(7);
    expect(await call).toBe(7);
    const late = mesh.get("counter", "a", { timeoutMs: 20 }).fetch();
    await expect(late).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
    await mesh.stop();
  });
});

describe("streams and groups", () => {
  // With this wait, a turn that is mistaken for one that awaits the outside fails the test.
  const options = { kinds, realWaitMs: DAY_MS };

  test("a stream takes virtual time, and ends with its loop", async () => {
    const mesh = await testMesh(options);
    const startMs = mesh.nowMs;
    const a = mesh.get("counter", "a");
    for await (const count of a.ticks()) if (count === 3) break;
    expect([await a.read(), mesh.nowMs - startMs]).toEqual([3, 3000]);
  });

  test("all acts at T, and agents use all and delegate", async () => {
    const mesh = await testMesh(options);
    const [a, b, c] = keys(3).map((key) => mesh.get("counter", key));
    await Promise.all([a.add(), b.add(), c.add()]);
    const atMs = mesh.nowMs + 5000;
    const { values } = await mesh.all("counter", { at: atMs }).now();
    expect(values.size).toBe(3);
    for (const ms of values.values()) expect(Math.abs(ms - atMs)).toBeLessThan(2);
    expect(await a.napAll()).toBe(2);
    await a.napAny();
    expect((await b.read()) + (await c.read())).toBe(5);
  });
});

describe("crashes", () => {
  test("the process keeps states, large ones too, schedules and one-way calls", async () => {
    const mesh = await testMesh({ kinds });
    const states = [];
    mesh.on("state", (state) => states.push(state));
    const [a, b, c] = keys(3).map((key) => mesh.get("counter", key));
    await c.add(9);
    await mesh.advance(120_000);
    await a.write("x");
    await a.addAfter(60_000);
    await a.pass("k1", "nap", 5000);
    const open = c.nap(1000);
    await mesh.advance(500);
    await mesh.crash();
    await expect(open).rejects.toMatchObject({ code: "MESH_STOPPED" });
    await mesh.advance(60_000);
    await mesh.crash();
    expect(await Promise.all([a.read(), b.read(), c.read()])).toEqual([1, 1, 9]);
    expect(await a.write("y")).toBe(200_000);
    expect(states).toEqual(["running", "running"]);
  });

  test("a worker's open call runs again, and counts once", async () => {
    const answers = [];
    outside.mockImplementation(() => new Promise((resolve) => answers.push(resolve)));
    const mesh = await testMesh({ kinds });
    await mesh.get("counter", "a").add(10);
    const call = mesh.get("counter", "a").fetch();
    await vi.waitFor(() => expect(answers).toHaveLength(1), 30_000);
    await mesh.crashWorker("counter:a");
    await vi.waitFor(() => expect(answers).toHaveLength(2), 30_000);
    answers[0](100);
    answers[1](1);
    expect(await call).toBe(11);
    expect(mesh.status().restarts.workers).toBe(1);
  });

  test("redeploy migrates the stored states", async () => {
    const mesh = await testMesh({ kinds });
    await mesh.get("counter", "a").add(3);
    const next = defineKind({
      version: 2,
      state: () => [],
      migrate: (old, from) => [old.count, from],
      actions: { read: (ctx) => ctx.state },
    });
    await mesh.redeploy({ kinds: { counter: next } });
    expect(await mesh.get("counter", "a").read()).toEqual([3, 1]);
    await mesh.stop();
    await expect(mesh.get("counter", "a").read()).rejects.toThrow();
    await expect(mesh.crash()).rejects.toMatchObject({ code: "MESH_STOPPED" });
  });
});

describe("random faults", () => {
  async function transfers(seed, faults) {
    const mesh = await testMesh({ kinds, seed, faults, maxActive: 16, log: "silent" });
    const all = keys(30).map((key) => mesh.get("counter", key));
    const draw = await all[0].draw().catch(() => -1);
    const results = [];
    for (let round = 1; round <= 5; round++) {
      const calls = all.map((each, i) => each.give(`k${(i * round + 1) % 30}`));
      results.push(...(await Promise.allSettled(calls)));
    }
    await mesh.endFaults();
    const counts = await Promise.all(all.map((each) => each.read()));
    const failed = results.flatMap(({ reason }) => reason?.code ?? []);
    return { draw, counts, failed, nowMs: mesh.nowMs, kills: mesh.status().restarts.workers };
  }
  const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

  test("a seed replays its run, and crashes lose nothing", async () => {
    const run = await transfers(1, "crashes");
    expect(await transfers(1, "crashes")).toEqual(run);
    expect(run.counts).toEqual((await transfers(1, "none")).counts);
    // Which seeds kill a worker changes with the runtime's code.
    let killed = run;
    for (let seed = 3; seed < 20 && killed.kills === 0; seed++)
      killed = await transfers(seed, "crashes");
    expect(killed.kills).toBeGreaterThan(0);
    expect(killed).toMatchObject({ counts: run.counts, failed: [] });
    const other = await transfers(2, "crashes");
    expect(other.draw).not.toBe(run.draw);
    expect(other.nowMs).not.toBe(run.nowMs);
  });

  test("a storm fails calls, but never leaves a transfer half done", async () => {
    const failed = [];
    for (const seed of [1, 2, 3, 4]) {
      const run = await transfers(seed, "storm");
      expect(sum(run.counts)).toBe(0);
      failed.push(...run.failed);
    }
    expect(new Set(failed)).toEqual(new Set(["MESH_STOPPED"]));
  });
});

describe("an agent", () => {
  const account = {
    init: async () => ({ balance: await realSleep(1, 0) }),
    snapshot: (state) => state.balance,
    restore: (balance) => ({ balance }),
    receive: (state, amount) => ready((state.balance += amount)),
  };

  test("runs asks, tells and a cascade, alongside kinds", async () => {
    const acted = [];
    const act = (_state, _message, ctx) => void acted.push(ctx.clock.nowMs());
    const mesh = await testMesh({ kinds, agent: defineAgent({ ...account, act }) });
    expect(mesh.refs).toHaveLength(10);
    expect(await mesh.tell(mesh.refs[0], 2, { durable: true })).toBe("accepted");
    expect((await mesh.ask("sector-1/cluster-1/agent-1", 3)).value).toBe(5);
    expect(await mesh.get("counter", "a").add()).toBe(1);
    const atMs = mesh.nowMs + 60_000;
    const result = await mesh.cascade({ payload: 1, at: atMs });
    await mesh.settle();
    expect(result.ready).toBe(10);
    expect(acted).toHaveLength(10);
    for (const ms of acted) expect(Math.abs(ms - atMs)).toBeLessThan(2);
  });

  test("keeps what a data directory would: every answered change, and others after a checkpoint", async () => {
    const mesh = await testMesh({ agent: account });
    const [ref] = mesh.refs;
    await mesh.ask(ref, 1);
    await mesh.crash();
    mesh.tell(ref, 2);
    await mesh.advance(1100);
    mesh.tell(ref, 100);
    await mesh.advance(10);
    await mesh.crash();
    expect((await mesh.ask(ref, 10)).value).toBe(13);
    await mesh.crashWorker();
    await mesh.redeploy();
    expect((await mesh.ask(ref, 0)).value).toBe(13);
  });

  test("may be a module, is restarted after a throw, and stops with the mesh", async () => {
    const stop = vi.fn();
    const createAgent = ({ factor }) =>
      defineAgent({
        init: () => ({}),
        receive: (_, n) => ready(n.valueOf() * factor),
        stopped: stop,
      });
    const mesh = await testMesh({
      agent: { createAgent },
      agentOptions: { factor: 3 },
      log: "silent",
    });
    await expect(mesh.ask(mesh.refs[0], null)).rejects.toMatchObject({ code: "MESH_AGENT_FAILED" });
    expect((await mesh.ask(mesh.refs[0], 2)).value).toBe(6);
    stop.mockClear();
    await mesh.stop();
    expect(stop).toHaveBeenCalledTimes(10);
  });

  test("whose init throws fails the start", async () => {
    const agent = defineAgent({ init: () => JSON.parse("{"), receive() {} });
    await expect(testMesh({ agent, log: "silent" })).rejects.toMatchObject({
      code: "MESH_START_FAILED",
    });
  });
});

test.each([
  [undefined, /options: expected an object with `kinds` or `agent`/],
  [{ kinds: new URL("file:///kinds.js") }, /kinds: expected the definitions by name/],
  [{ kinds: counter }, /kinds: expected the definitions by name/],
  [{ kinds: {} }, /exports no kind/],
  [{ agent: "./agent.js" }, /agent: expected the result of defineAgent/],
  [{ kinds, values: "exact" }, /unknown option "values"; remove it/],
  [{ kinds, dataDir: "data" }, /unknown option "dataDir"/],
  [{ kinds, faults: "many" }, /faults: expected one of none, crashes, storm/],
  [{ kinds, seed: -1 }, /seed: expected/],
])("bad options %# are refused", async (options, message) => {
  await expect(testMesh(options)).rejects.toThrow(message);
});

test("a mesh that is never stopped keeps no process alive", async () => {
  const project = projectWith({
    "main.mjs": `
      import { defineKind } from "mesh-30k";
      import { testMesh } from "mesh-30k/testing";
      const actions = { hang: () => new Promise(() => {}), beat: (ctx) => void ctx.schedule.every(10, "beat") };
      const mesh = await testMesh({ kinds: { a: defineKind({ state: () => 0, actions }) } });
      await mesh.get("a", "1").beat();
      mesh.get("a", "2").hang();
      console.log("end");`,
  });
  expect(await project.node("main.mjs")).toEqual({ code: 0, stdout: "end\n", stderr: "" });
});

test("is typed without casts", async () => {
  const source = await readFile(join(ROOT, "test/fixtures/typed-test-kit.ts"), "utf8");
  const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
  const flags = "--strict --noEmit --skipLibCheck --module nodenext".split(" ");
  const ended = await projectWith({ "test.ts": source }).node(tsc, ...flags, "test.ts");
  expect(ended).toEqual({ code: 0, stdout: "", stderr: "" });
});
