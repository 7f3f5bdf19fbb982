// The acts of fixed agents at T, step by step on one thread.
import { expect, test } from "vitest";
import { viewMemory } from "../../actors/thread/memory.ts";
import { defineAgent } from "../../base/api/actor/behavior.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { bootWorker } from "../../runtime/workers/worker-boot.ts";
import { operationPlan, twoThreads } from "../support/two-threads.ts";

const SAVED = { snapshot: (state) => state, restore: (snapshot) => snapshot };

/** Makes `count` agents READY, and sets the clock to T. Each reading moves it by a microsecond. */
async function atT(behavior, count = 8, payload = undefined, plan = {}) {
  const threads = await twoThreads(behavior, {}, 1, undefined, 8 * 1024 * 1024, count / 4, {
    ...plan,
  });
  const { gathers, clock, worker } = threads;
  worker.ports.clock.nowMs = () => (clock.nowMs += 0.001);
  const agents = Int32Array.from({ length: count }, (_, agent) => agent);
  for (const agent of agents)
    for (let i = 0; i < 20; i++) worker.arrivalPlanner.observe(agent, 1000, 1, 0);
  const arrivalMs = clock.nowMs + 5000;
  const operation = operationPlan(clock.nowMs, payload, 10_000, {
    flags: OperationFlag.ROWS | OperationFlag.HOLD | OperationFlag.LARGE,
    arrivalMs,
  });
  const gather = gathers.scatter(gathers.nextOperation(), operation, gathers.sharesOf(agents), {
    onEnd() {},
  });
  threads.settle();
  clock.nowMs = arrivalMs - 500;
  threads.settle();
  clock.nowMs = arrivalMs + 1;
  return { ...threads, gather, agents: [...agents] };
}

test("all acts run before the first snapshot", async () => {
  const log = [];
  const snapshot = () => log.push("snapshot");
  const { settle, gather } = await atT({ ...SAVED, snapshot, act: () => void log.push("act") });
  expect(log).not.toContain("act");
  log.length = 0;
  settle();
  expect(log).toEqual([...Array(8).fill("act"), ...Array(8).fill("snapshot")]);
  expect(gather.counts).toMatchObject({ ready: 8, acted: 8 });
});

test("an act that tells ends before the next one begins", async () => {
  const log = [];
  const { settle } = await atT({
    ...SAVED,
    snapshot: () => log.push("snapshot"),
    act: (_state, _message, ctx) => void log.push(ctx.tell(7, "opened").status),
  });
  log.length = 0;
  settle();
  expect(log.slice(0, 16)).toEqual(Array(8).fill(["accepted", "snapshot"]).flat());
});

test.each(["block", "reject", "drop-newest"])(
  "a full mailbox with the policy %s gets exactly the tells that were not refused",
  async (policy) => {
    const [sent, got] = [[], []];
    const behavior = {
      receive: (_state, message) => void (message?.from >= 0 && got.push(message.from)),
      act(_state, _message, ctx) {
        // The last agent takes no message before all have acted.
        const { status } = ctx.tell(399, { from: ctx.self });
        if (status === "accepted" || status === "waiting") sent.push(ctx.self);
      },
    };
    const bounds = { maxMessages: 16, maxBytes: 2 ** 20, overflow: Array(4).fill(policy) };
    const { settle, clock } = await atT(behavior, 400, undefined, { bounds });
    for (let i = 0; i < 50; i++, clock.nowMs += 5) settle();
    expect(sent.length).toBe(policy === "block" ? 400 : 16);
    expect(got).toEqual(sent);
  },
);

test("tells beyond the space for staging keep their order", async () => {
  const got = [];
  const text = "x".repeat(50_000);
  const behavior = {
    receive: (_state, message) => void (message?.text && got.push(message.n)),
    act(_state, _message, ctx) {
      for (let n = 0; n < 90 && ctx.self === 1; n++) ctx.tell(0, { n, text });
    },
  };
  const { settle, clock } = await atT(behavior);
  for (let i = 0; i < 50; i++, clock.nowMs += 5) settle();
  expect(got).toEqual(Array.from({ length: 90 }, (_, n) => n));
});

test("each agent gets its own copy of a payload that cannot be frozen", async () => {
  const counts = [];
  const act = (_state, seen) => void counts.push(++seen[0]);
  (await atT({ act }, 8, new Int32Array(1))).settle();
  expect(counts).toEqual(Array(8).fill(1));
});

test("an act that throws ends after the acts before it in its sector, which a restart could cut off", async () => {
  const log = [];
  const { settle, gather } = await atT({
    ...SAVED,
    init(ctx) {
      log.push(`init ${ctx.self}`);
      return { self: ctx.self };
    },
    snapshot: ({ self }) => log.push(`snapshot ${self}`),
    act(_state, _message, ctx) {
      if (ctx.self === 6) throw new Error("stuck");
    },
  });
  log.length = 0;
  settle();
  expect(log.slice(0, 3)).toEqual(["snapshot 4", "snapshot 5", "init 6"]);
  expect(gather.counts).toMatchObject({ ready: 7, acted: 7 });
});

test("acts that await are begun a few at a time, and all end", async () => {
  let begun = 0;
  const act = async () => void begun++;
  const { worker, settle, gather } = await atT({ act }, 2000);
  worker.cycle();
  expect(begun).toBeGreaterThan(0);
  expect(begun).toBeLessThan(200);
  const acted = () => {
    settle();
    return gather.counts.acted;
  };
  await expect.poll(acted).toBe(2000);
  expect(begun).toBe(2000);
});

test("after the window, an act that continues is READY, and one that gives up is not", async () => {
  const act = (_state, _message, ctx) =>
    ctx.self < 3 ? new Promise(() => {}) : ctx.timers.sleep(60_000);
  const { settle, gather, clock } = await atT({ act });
  settle();
  clock.nowMs = gather.plan.closeMs;
  for (let step = 0; step < 10; step++, clock.nowMs += 5) {
    settle();
    await new Promise(setImmediate);
  }
  expect(gather.complete).toBe(true);
  expect(gather.counts).toMatchObject({ ready: 3, acted: 0 });
});

test("an agent that is READY only after the final report is not logged as an act that gave up", async () => {
  let resolve = () => {};
  const answered = new Promise((given) => (resolve = given));
  let acts = 0;
  const { settle, gather, clock, worker } = await atT({
    receive: () => answered,
    act: () => void acts++,
  });
  const warnings = [];
  worker.ports.log = { ...worker.ports.log, warn: (_fields, text) => warnings.push(text) };
  clock.nowMs = gather.plan.closeMs;
  for (let step = 0; step < 20; step++, clock.nowMs += 5) {
    if (step === 10) resolve();
    // Main has not ended the operation yet.
    settle([worker]);
    await new Promise(setImmediate);
  }
  settle();
  expect([gather.counts.ready, acts, worker.sectorCoordinator.parts.size]).toEqual([0, 0, 0]);
  expect(warnings).toEqual([]);
});

test("acts that give up only after the final report are logged, once", async () => {
  let resolve = () => {};
  const cleanedUp = new Promise((given) => (resolve = given));
  const act = (_state, _message, ctx) => ctx.timers.sleep(60_000).finally(() => cleanedUp);
  const { settle, gather, clock, worker } = await atT({ act });
  const warnings = [];
  worker.ports.log = { ...worker.ports.log, warn: (_fields, text) => warnings.push(text) };
  const run = async () => {
    for (let step = 0; step < 10; step++, clock.nowMs += 5) {
      settle();
      await new Promise(setImmediate);
    }
  };
  settle();
  clock.nowMs = gather.plan.closeMs;
  await run();
  expect(gather.counts).toMatchObject({ ready: 8, acted: 0 });
  expect(warnings).toEqual([]);
  resolve();
  await run();
  expect(warnings).toEqual([expect.stringContaining("may count as ready")]);
});

test.each([8, 2000])(
  "%i acts that give up are not READY, although the thread stalls after every cycle",
  async (count) => {
    const act = (_state, _message, ctx) =>
      ctx.timers.sleep(60_000).finally(() => new Promise(setImmediate));
    const { main, worker, settle, gather, clock } = await atT({ act }, count);
    settle();
    clock.nowMs = gather.plan.closeMs;
    for (let step = 0; step < 200; step++, clock.nowMs += 20) {
      worker.cycle();
      await new Promise(setImmediate);
    }
    main.cycle();
    expect(gather.complete).toBe(true);
    expect(gather.counts).toMatchObject({ ready: 0, acted: 0 });
  },
);

const DEATHS = [
  ["turn-returned", 700],
  ["turn-returned", 1900],
  ["staged-tells-sent", 1],
  ["staged-tells-sent", 400],
  ...["commit-begun", "commit-done", "commit-published"].flatMap((point) =>
    [1, 2, 3, 4].map((times) => [point, times]),
  ),
];

test.each(DEATHS)("after a death at %s %i, each act and its send count once", async (at, times) => {
  const behavior = {
    ...SAVED,
    init: () => ({ acts: 0, told: 0 }),
    receive(state, message) {
      if (message === "told") state.told++;
    },
    act(state, _message, ctx) {
      state.acts++;
      if (ctx.self % 3 === 0) ctx.tell(ctx.self, "told");
    },
  };
  const { main, worker, settle, gather, agents } = await atT(behavior, 2000);
  const ports = { ...worker.ports };
  let left = times;
  worker.ports.failpoint = (point) => {
    if (point === at && --left === 0) throw new Error("died");
  };
  expect(settle).toThrow("died");
  const view = viewMemory(worker.plan, 1, 2);
  view.control[CONTROL_EPOCH] = 2;
  const successor = new Dispatcher(worker.plan, view, ports);
  await bootWorker(successor, [defineAgent(behavior)], { blameless: true, current: 0 });
  settle([main, successor]);
  expect(agents.map((agent) => successor.cells.cellOf(agent).state)).toEqual(
    agents.map((agent) => ({ acts: 1, told: Number(agent % 3 === 0) })),
  );
  expect(gather.counts).toMatchObject({ ready: 2000, acted: 2000 });
});
