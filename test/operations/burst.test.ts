// Acts that send something, and their receivers, step by step on one thread.
import { describe, expect, test } from "vitest";
import { defineAgent } from "../../base/api/actor/behavior.ts";
import { completeSupervision } from "../../supervisors/restart.ts";
import { largeOperation, SAVED, upTo } from "../support/large-operation.ts";

/** Takes the `act` from some agents, so that they only receive. */
function withoutAct({ alive, main }, agents) {
  for (const agent of agents) {
    const cell = alive[main.view.placement[agent]].cells.cellOf(agent);
    cell.handlers = new cell.handlers.constructor(
      defineAgent({ ...cell.behavior, act: undefined }),
    );
  }
}

/** Counts its acts and the tells of acts. `early` are the tells that came before its own act. */
const counting = (send) => ({
  ...SAVED,
  init: () => ({ acts: 0, told: 0, early: 0 }),
  receive(state, message) {
    if (message?.from === undefined) return;
    state.told++;
    if (state.acts === 0) state.early++;
  },
  act(state, _message, ctx) {
    state.acts++;
    return send(ctx);
  },
});

const tell = (ctx, target) => void ctx.tell(target, { from: ctx.self });

test("a receiver runs before later acts", async () => {
  const log = [];
  const run = await largeOperation({
    receive: (_state, message) => void (message?.from >= 0 && log.push(`told ${message.from}`)),
    act(_state, _message, ctx) {
      log.push(`act ${ctx.self}`);
      tell(ctx, 1999);
    },
  });
  withoutAct(run, [1999]);
  run.goTo(run.T);
  run.settle();
  const told = log.filter((line) => line.startsWith("told"));
  expect(told).toEqual(upTo(1999).map((agent) => `told ${agent}`));
  for (const agent of [0, 500, 1500])
    expect(log.indexOf(`told ${agent}`)).toBeLessThan(log.indexOf(`act ${agent + 64}`));
});

describe("an idle agent acts before it hears of other acts", () => {
  const expectInOrder = ({ agents, stateOf }) =>
    expect(agents.map(stateOf)).toEqual(agents.map(() => ({ acts: 1, told: 1, early: 0 })));

  test.each([1, 1000])("on its worker, %i rows after the sender", async (distance) => {
    const run = await largeOperation(counting((ctx) => tell(ctx, (ctx.self + distance) % 2000)));
    run.goTo(run.T);
    run.settle();
    expectInOrder(run);
  });

  test("if the acts await", async () => {
    const run = await largeOperation(counting(async (ctx) => tell(ctx, 1999 - ctx.self)));
    run.goTo(run.T);
    for (let i = 0; i < 500 && !run.gather.complete; i++) {
      for (const thread of run.alive) thread.cycle();
      await new Promise(setImmediate);
    }
    run.settle();
    expectInOrder(run);
  });

  const across = () =>
    largeOperation(
      counting((ctx) => tell(ctx, (ctx.self + 1000) % 2000)),
      { workers: 2 },
    );

  test("on another worker, whose acts begin later", async () => {
    const run = await across();
    run.goTo(run.T);
    run.settle();
    expectInOrder(run);
  });

  test("on another worker, whose acts have begun", async () => {
    const run = await across();
    const [, first, second] = run.alive;
    run.goTo(run.T);
    let turns = 0;
    second.ports.failpoint = (point) => {
      if (point === "turn-returned" && ++turns === 100) first.cycle();
    };
    second.cycle();
    run.settle();
    expectInOrder(run);
  });

  test("on another worker, which loses its core just before T", async () => {
    const run = await across();
    const [, first, second] = run.alive;
    run.goTo(run.T - 2);
    run.settle();
    const { nowMs } = second.ports.clock;
    second.ports.clock.nowMs = () => {
      const readMs = nowMs();
      second.ports.clock.nowMs = nowMs;
      run.clock.nowMs = run.T + 1;
      first.cycle();
      return readMs;
    };
    second.cycle();
    run.settle();
    expectInOrder(run);
  });
});

const DEATHS = [
  ...["turn-returned", "staged-tells-sent"].flatMap((at) => [700].map((n) => [at, n])),
  ["frame-taken", 300],
  ...["commit-begun", "commit-prepared", "commit-done", "commit-published"].flatMap((at) =>
    [1, 2].map((n) => [at, n]),
  ),
];

test.each(DEATHS)("after a death at %s %i, each act, tell and event counts once", async (at, n) => {
  const sends = (agent) => agent % 10 !== 9;
  const behavior = counting((ctx) => {
    if (!sends(ctx.self)) return;
    tell(ctx, ctx.self < 1200 ? 1199 : 2399);
    tell(ctx, (ctx.self + 1200) % 2400);
    ctx.emit("acted");
  });
  const run = await largeOperation(behavior, { count: 2400, workers: 2 });
  withoutAct(run, [1199, 2399]);
  run.goTo(run.T);
  run.alive[2].cycle();
  run.dieAt(at, n);
  expect(run.settle).toThrow("died");
  await run.succeed();
  withoutAct(run, [1199]);
  run.runUntil(run.T + 200);
  const expected = (agent) => (agent % 1200 === 1199 ? [0, 1080] : [1, Number(sends(agent))]);
  const states = run.agents.map(run.stateOf);
  expect(states.map(({ acts, told }) => [acts, told])).toEqual(run.agents.map(expected));
  expect(run.heard).toEqual({ events: 2160, deadLetters: 0 });
  expect(run.gather.counts).toMatchObject({ ready: 2400, acted: 2400 });
});

test.each([
  [0.4, 1900],
  [20, 1900],
  [5, 0],
])(
  "receivers that take %d ms, from row %i, keep no agent from acting in time",
  async (ms, first) => {
    const actedMs = [];
    const behavior = {
      receive(_state, message) {
        if (message?.from >= 0) run.clock.nowMs += ms;
      },
      act(_state, _message, ctx) {
        actedMs.push(run.clock.nowMs);
        tell(ctx, first + (ctx.self % 100));
      },
    };
    const run = await largeOperation(behavior, { windowMs: 100 });
    withoutAct(run, upTo(2000).slice(first, first + 100));
    run.goTo(run.T);
    run.settle();
    expect(actedMs).toHaveLength(1900);
    expect(actedMs.at(-1) - run.T).toBeLessThan(100);
  },
);

test.each([
  ["every other act", (agent) => agent % 2 === 0],
  ["two of three acts", (agent) => agent % 3 !== 0],
  ["the first acts", (agent) => agent < 700],
  ["the last acts", (agent) => agent >= 700],
])("if only %s send, all acts are saved and all tells arrive", async (_, sends) => {
  const run = await largeOperation(
    counting((ctx) => (sends(ctx.self) ? tell(ctx, (ctx.self + 7) % 2000) : undefined)),
  );
  run.goTo(run.T);
  run.settle();
  expect(run.gather.counts).toMatchObject({ ready: 2000, acted: 2000 });
  // A successor has only what was saved.
  await run.succeed();
  expect(run.agents.map(run.stateOf)).toEqual(
    run.agents.map((agent) => ({ acts: 1, told: Number(sends((agent + 1993) % 2000)), early: 0 })),
  );
});

test("a receiver that restarts its cluster between acts cuts off and repeats none", async () => {
  const [acts, restored] = [[], new Set()];
  const base = counting((ctx) => {
    acts.push(ctx.self);
    if (ctx.self % 5 !== 0) tell(ctx, 499);
  });
  let failedAfter = 0;
  const behavior = {
    ...base,
    init(ctx) {
      if (failedAfter > 0) restored.add(ctx.self);
      return base.init();
    },
    restore(snapshot, ctx) {
      restored.add(ctx.self);
      return snapshot;
    },
    receive(state, message) {
      if (message?.from === 201 && failedAfter === 0) {
        failedAfter = acts.length;
        throw new Error("stuck");
      }
      base.receive(state, message);
    },
  };
  const supervision = completeSupervision({ strategy: "one-for-all" });
  const run = await largeOperation(behavior, { plan: { supervision } });
  withoutAct(run, [499]);
  run.goTo(run.T);
  for (let i = 1; i <= 20; i++) {
    run.runUntil(run.T + 50 * i, 50);
    await new Promise(setImmediate);
  }
  const actors = run.agents.filter((agent) => agent !== 499);
  expect(failedAfter).toBeGreaterThan(201);
  expect(restored.size).toBe(500);
  expect(acts.filter((agent) => agent !== 499).sort((a, b) => a - b)).toEqual(actors);
  expect(actors.filter((agent) => agent >= 500 && run.stateOf(agent).acts !== 1)).toEqual([]);
  expect(run.gather.counts).toMatchObject({ ready: 2000, acted: 2000 });
});

describe("hundreds of tells that wait for T keep each sender's order", () => {
  const RECEIVERS = [1996, 1997, 1998, 1999];

  test.each([
    ["idle receivers", () => {}],
    [
      "a receiver that awaits",
      (ctx, { n }) => (ctx.self === 1997 && n === 1 ? Promise.resolve() : undefined),
    ],
    [
      "receivers that tell each other",
      (ctx) => void ctx.tell(1996 + ((ctx.self + 1) % 4), "other"),
    ],
    [
      "a receiver that fills its own mailbox",
      (ctx) => void (ctx.self === 1998 && ctx.tell(1998, "other")),
    ],
  ])("%s", async (_, then) => {
    const got = new Map(RECEIVERS.map((agent) => [agent, []]));
    const behavior = {
      receive(_state, message, ctx) {
        if (message?.from === undefined) return;
        got.get(ctx.self).push([message.from, message.n]);
        return then(ctx, message);
      },
      act(_state, _message, ctx) {
        for (const n of upTo(3)) ctx.tell(RECEIVERS[ctx.self % 4], { from: ctx.self, n });
      },
    };
    const run = await largeOperation(behavior, { selected: 300, aheadMs: 500 });
    run.goTo(run.T - 500);
    run.runUntil(run.T - 1, 100);
    expect(run.gather.counts.acted).toBe(300);
    expect([...got.values()].flat()).toEqual([]);
    run.clock.nowMs = run.T + 1;
    for (let i = 0; i < 100; i++) {
      run.settle();
      await new Promise(setImmediate);
    }
    for (const [i, agent] of RECEIVERS.entries()) {
      const senders = run.agents.filter((from) => from % 4 === i);
      expect(got.get(agent)).toEqual(senders.flatMap((from) => upTo(3).map((n) => [from, n])));
    }
  });
});

test("an agent whose turn takes no measurable time gets its tells between the acts", async () => {
  const log = [];
  const behavior = {
    receive: (_state, message) => void (message?.from >= 0 && log.push("told")),
    act(_state, _message, ctx) {
      log.push("act");
      tell(ctx, 1999);
    },
  };
  const run = await largeOperation(behavior, { stepMs: 0 });
  withoutAct(run, [1999]);
  run.goTo(run.T);
  run.settle();
  expect(log).toHaveLength(2 * 1999);
  expect(log.indexOf("told")).toBeLessThanOrEqual(64);
});
