// With `aheadMs`, the acts run before T, and their tells and events arrive at T.
import { describe, expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const TREE = { line: { clusters: 4, agents: { gateway: 1, valve: 3 } } };
const VALVES = 12;
const OPEN = { id: "open", payload: "open", at: "in 2s", aheadMs: 500 };

/** Valves whose `act` is given. `acts` and `effects` have the wall clock's time of each. */
async function plant(act, { durable = false, ...options } = {}) {
  const seen = { acts: [], effects: [] };
  const gateway = defineAgent({
    init: () => ({}),
    receive(_, message, ctx) {
      seen.effects.push({ message, from: ctx.envelope.sender, atMs: mesh.wallMs });
      return ready();
    },
  });
  const valve = defineAgent({
    durable,
    init: () => ({ opened: 0 }),
    receive: (state) => ready(state.opened),
    act(state, _, ctx) {
      const { arrivalMs } = ctx.envelope.operation;
      seen.acts.push({ atMs: mesh.wallMs, beforeMs: arrivalMs - ctx.clock.nowMs() });
      state.opened++;
      return act(ctx, ctx.ref(`line-${1 + (ctx.self % 4)}/gateway`));
    },
    snapshot: (state) => state,
    restore: (state) => state,
  });
  const agent = { gateway, valve };
  const mesh = await testMesh({ agent, tree: TREE, workers: 2, log: "silent", ...options });
  mesh.on("emit", ({ name }) => seen.effects.push({ message: name, atMs: mesh.wallMs }));
  const open = (operation = {}, more = {}) => {
    const result = mesh.cascade({ ...OPEN, ...operation }, { select: "valve", ...more });
    result.catch(() => {});
    return result;
  };
  return { mesh, open, T: mesh.wallMs + 2000, ...seen };
}

function expectAt(T, effects, count) {
  expect(effects).toHaveLength(count);
  for (const { atMs } of effects) {
    expect(atMs).toBeGreaterThanOrEqual(T - 0.01);
    expect(atMs).toBeLessThan(T + 40);
  }
}

const ACTS = {
  "a tell": (ctx, gateway) => void ctx.tell(gateway, { opened: true }),
  "a number": (ctx, gateway) => void ctx.tell(gateway, 7),
  "an event": (ctx) => ctx.emit("opened"),
  "an urgent tell": (ctx, gateway) => void ctx.tell(gateway, "opened", { priority: 3 }),
  "a durable tell": (ctx, gateway) => void ctx.tell(gateway, "opened", { durable: true }),
  "a tell with a short life": (ctx, gateway) => void ctx.tell(gateway, "opened", { ttlMs: 100 }),
  "a tell after an await": async (ctx, gateway) => {
    await ctx.timers.sleep(100);
    ctx.tell(gateway, "opened");
  },
  "an event before an await": async (ctx) => {
    ctx.emit("opened");
    await ctx.timers.sleep(100);
  },
};

describe.each(Object.entries(ACTS))("%s", (_, act) => {
  test.each([false, true])("arrives at T (durable agent: %s)", async (durable) => {
    const { open, T, acts, effects } = await plant(act, { durable });
    const result = await open();
    expectAt(T, effects, VALVES);
    for (const { beforeMs } of acts) expect(beforeMs).toBeCloseTo(500, -1);
    expect(result).toMatchObject({ ready: VALVES, coverage: 1, acting: { count: VALVES, p99: 0 } });
    expect(result.arrivalMs).toBeCloseTo(T, 0);
  });

  test("outlasts the workers once", async () => {
    const { mesh, open, T, effects } = await plant(act);
    open({ aheadMs: 1500 });
    await mesh.advance(700);
    for (const line of [1, 4]) await mesh.crashWorker(`line-${line}/gateway`);
    await mesh.advance(3000);
    expectAt(T, effects, VALVES);
  });

  test("is awaited by a stop, whatever its deadline", async () => {
    const { mesh, open, T, effects } = await plant(act);
    open();
    await mesh.advance(1700);
    await mesh.stop({ deadlineMs: 0 });
    expectAt(T, effects, VALVES);
  });
});

test("a stop before the acts leaves them to the next start", async () => {
  const { mesh, open, acts, effects } = await plant(ACTS["a tell"]);
  const T = mesh.wallMs + 12_000;
  open({ at: T, aheadMs: 5000 });
  await mesh.advance(100);
  await mesh.redeploy();
  expect(acts).toEqual([]);
  await mesh.advance(15_000);
  expectAt(T, effects, VALVES);
});

test("a durable tell waits for T also after a crash", async () => {
  const { mesh, open, T, effects } = await plant(ACTS["a durable tell"]);
  open({ aheadMs: 1500 });
  await mesh.advance(1000);
  await mesh.crash();
  await mesh.advance(3000);
  expectAt(T, effects, VALVES);
});

test("a plan that is issued again between its acts and T, after a crash, acts once", async () => {
  const { mesh, open, T, acts } = await plant(ACTS["a durable tell"]);
  open({ at: T, aheadMs: 1500 });
  await mesh.advance(1000);
  await mesh.crash();
  expect(await open({ at: T, aheadMs: 1500 })).toMatchObject({ ready: VALVES, coverage: 1 });
  expect(acts).toHaveLength(VALVES);
});

test("a plan whose acts were due before the start may be a repeat, also without a record", async () => {
  const marks = new Set();
  const { mesh, open } = await plant((ctx) => void marks.add(ctx.envelope.redelivered));
  await mesh.crash();
  for (const isRepeat of [true, false]) {
    marks.clear();
    await open({ at: mesh.wallMs + 1000, aheadMs: 1500 });
    expect([...marks]).toEqual([isRepeat]);
  }
});

test.each(["a tell", "an event", "an urgent tell"])(
  "%s arrives at T despite a crash",
  async (name) => {
    const { mesh, open, T, effects } = await plant(ACTS[name]);
    open({ aheadMs: 1500 });
    await mesh.advance(1000);
    await mesh.crash();
    await mesh.advance(3000);
    expectAt(T, effects, VALVES);
  },
);

test("an act's effects keep their order across T, and an ask is early", async () => {
  const { open, T, effects } = await plant(async (ctx, gateway) => {
    ctx.tell(gateway, 1);
    await ctx.ask(gateway, 0);
    ctx.tell(gateway, 2, { ttlMs: 5000 });
    await ctx.timers.sleep(ctx.envelope.operation.arrivalMs - ctx.clock.nowMs());
    ctx.tell(gateway, 3);
  });
  await open();
  for (const from of new Set(effects.map((effect) => effect.from))) {
    const own = effects.filter((effect) => effect.from === from);
    expect(own.map(({ message, atMs }) => [message, atMs < T - 0.01])).toEqual(
      [0, 1, 2, 3].map((message) => [message, message === 0]),
    );
  }
  expect(effects).toHaveLength(4 * VALVES);
});

test("the events and tells of a stored act that throws are dropped", async () => {
  const { mesh, open, acts, effects } = await plant((ctx, gateway) => {
    ctx.emit("opened");
    ctx.tell(gateway, "opened");
    throw new Error("stuck");
  });
  await open();
  await mesh.advance(2000);
  expect([acts.length, effects]).toEqual([VALVES, []]);
});

test("held tells count against their receiver's limit, and why shows them", async () => {
  const receipts = [];
  const { mesh, open, effects } = await plant(
    (ctx) => void receipts.push(ctx.tell("line-1/gateway", "opened").status),
    { workers: 1, mailbox: { maxMessages: 5, overflow: Array(4).fill("reject") } },
  );
  open();
  await mesh.advance(1700);
  expect((await mesh.why("line-1/gateway")).queue).toMatchObject({ depth: 5, held: 5 });
  await mesh.advance(1000);
  expect(receipts.filter((status) => status === "accepted")).toHaveLength(5);
  expect(effects).toHaveLength(5);
  expect((await mesh.why("line-1/gateway")).queue).toEqual({ depth: 0 });
});

test("more tells than shared memory has space for arrive in order, also after a worker's death", async () => {
  const text = "x".repeat(20_000);
  const { mesh, open, T, effects } = await plant((ctx) => {
    for (let n = 0; n < 100; n++) ctx.tell("line-1/gateway", { n, text });
  });
  open({ aheadMs: 1500 });
  await mesh.advance(1000);
  await mesh.crashWorker("line-1/gateway");
  await mesh.advance(10_000);
  expect(effects.filter(({ atMs }) => atMs < T - 0.01)).toEqual([]);
  const next = new Map();
  for (const { from, message } of effects) {
    expect(message.n).toBe(next.get(from) ?? 0);
    next.set(from, message.n + 1);
  }
  expect(effects).toHaveLength(100 * VALVES);
});

test("a cancellation comes too late for the acts that have run", async () => {
  const { mesh, open, T, effects } = await plant(ACTS["an event"]);
  const result = open();
  await mesh.advance(1700);
  expect(mesh.operations.list()).toMatchObject([{ state: "running", aheadMs: 500 }]);
  expect((await mesh.operations.cancel("open")).acted).toBe(VALVES);
  await expect(result).rejects.toMatchObject({ code: "MESH_CANCELLED" });
  await mesh.stop();
  expectAt(T, effects, VALVES);
});

test("a T that is nearer than aheadMs skips no agent", async () => {
  const { mesh, open, effects } = await plant(ACTS["a tell"]);
  for (let i = 0; i < 5; i++) await open({ at: "in 1s" });
  effects.length = 0;
  const T = mesh.wallMs + 300;
  expect(await open({ at: T, aheadMs: 5000 })).toMatchObject({ ready: VALVES, skipped: 0 });
  expectAt(T, effects, VALVES);
});

test("a chosen T allows for it, as does a forecast", async () => {
  const { mesh, open, acts, effects } = await plant(ACTS["a tell"]);
  const leadOf = async (aheadMs) => (await mesh.forecast({ payload: 1, aheadMs })).availableMs;
  expect((await leadOf(800)) - (await leadOf(0))).toBeCloseTo(800, -1);
  const { arrivalMs } = await open({ at: undefined, aheadMs: 800 });
  for (const { beforeMs } of acts) expect(beforeMs).toBeCloseTo(800, -2);
  expectAt(arrivalMs, effects, VALVES);
});

test("it follows a step of the wall clock", async () => {
  const { mesh, open, effects } = await plant(ACTS["a tell"]);
  const T = mesh.wallMs + 3_600_000;
  open({ at: T });
  await mesh.advance(1000);
  mesh.stepWallClock(3_590_000);
  await mesh.advance(20_000);
  expectAt(T, effects, VALVES);
});

test.each([{ aheadMs: 5001 }, { aheadMs: -1 }, { aheadMs: "1s" }, { at: "now" }, { hold: false }])(
  "%j is refused",
  async (operation) => {
    const { open } = await plant(ACTS["a tell"]);
    await expect(open(operation)).rejects.toThrow(/^aheadMs: expected/);
  },
);

test("named agents and adapters are refused", async () => {
  const lamp = defineKind({ state: () => ({}), actions: { on() {} } });
  const named = await testMesh({ kinds: { lamp }, log: "silent" });
  await named.get("lamp", "porch").on();
  const payload = ["lamp", "on"];
  await expect(named.cascade({ ...OPEN, payload }, { select: "lamp:*" })).rejects.toThrow(
    /lamp:porch.*a second cascade with the same T/,
  );
});
