// The rehearsals before the T of an operation that is flagged as large, step by step on one thread. Nothing may show that they took place.
import { afterEach, describe, expect, test, vi } from "vitest";
import { Cast } from "../../actors/rehearsal/cast.ts";
import { Rehearsal } from "../../actors/rehearsal/rehearsal.ts";
import { CONTROL_CURRENT, CONTROL_TURNS } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { DEFAULT_BOUNDS } from "../../mailbox/overflow.ts";
import { largeOperation, SAVED } from "../support/large-operation.ts";
import { operationPlan } from "../support/two-threads.ts";

afterEach(() => vi.restoreAllMocks());

/** Agents that tell one on the other worker and emit. `scenes` has the time at which each scene began, and ended. */
async function staged(options = {}) {
  const [calls, scenes] = [[], []];
  const behavior = {
    init: () => ({ acts: 0, told: 0 }),
    restore: SAVED.restore,
    snapshot(state) {
      calls.push("snapshot");
      return state;
    },
    receive(state, message) {
      calls.push("receive");
      if (message === "told") state.told++;
    },
    act(state, _message, ctx) {
      calls.push("act");
      state.acts++;
      ctx.tell((ctx.self + 100) % 200, "told");
      ctx.emit("acted");
    },
  };
  const run = await largeOperation(behavior, {
    count: 200,
    workers: 2,
    spawnCapacity: 128,
    stepMs: 0.004,
    ...options,
  });
  const { reset } = Cast.prototype;
  vi.spyOn(Cast.prototype, "reset").mockImplementation(function () {
    scenes.push(run.clock.nowMs);
    reset.call(this);
  });
  const expectEachOnce = () => {
    run.runUntil(run.T - 1, 450);
    run.runUntil(run.T + 200, 25);
    expect(run.agents.map(run.stateOf)).toEqual(run.agents.map(() => ({ acts: 1, told: 1 })));
    expect(run.heard).toEqual({ events: 200, deadLetters: 0 });
    expect(run.gather.counts).toMatchObject({ ready: 200, acted: 200 });
  };
  return { ...run, calls, scenes, expectEachOnce };
}

/** What other threads, and the user through them, can see of a worker. */
function visibleOf({ thread, view, checkpoints }) {
  const bytesOf = (memory) => Buffer.from(memory).toString("base64");
  return {
    counts: [...thread.counters.counts],
    sequence: thread.sequence,
    turns: view.control[CONTROL_TURNS],
    lanes: view.lanes.bulkTo.map((lane) => lane && [lane.ring.claimed, lane.hasFrames]),
    traces: bytesOf(thread.plan.memory.traces[view.thread].slice(0, 65_536)),
    snapshotWords: checkpoints.words,
  };
}

/** Calls `check` with the first worker's dispatcher before each of its rehearsals, and its result afterwards. */
function aroundRehearsals(run, check) {
  for (const name of ["acts", "effects"]) {
    const rehearse = Rehearsal.prototype[name];
    vi.spyOn(Rehearsal.prototype, name).mockImplementation(function (...args) {
      for (const worker of run.alive.slice(1)) if (worker.thread.needsCommit) worker.commitCycle();
      const after = check();
      const result = rehearse.apply(this, args);
      after();
      return result;
    });
  }
}

describe.each([0, 500])("with aheadMs %i", (aheadMs) => {
  test("a rehearsal calls no user code, and leaves no count, trace or frame", async () => {
    const run = await staged({ aheadMs });
    const look = () => [run.calls.length, ...run.alive.slice(1).map(visibleOf)];
    aroundRehearsals(run, () => {
      const before = look();
      return () => expect(look()).toEqual(before);
    });
    run.runUntil(run.T - aheadMs - 10, 450);
    expect(run.scenes.length).toBeGreaterThan(0);
    expect(run.heard).toEqual({ events: 0, deadLetters: 0 });
    run.expectEachOnce();
  });

  test("a rehearsal leaves nothing in the rows that it has borrowed", async () => {
    const run = await staged({ aheadMs });
    const { registry, topology, markedIn } = run.main.view;
    // A child's start sets its profile, and each turn its class and message.
    const isSetAnew = /^(processing|latency|flags|reliability|turnClass|currentMessage)/;
    const columns = Object.entries({ ...registry, markedIn }).filter(
      ([name, column]) => column?.length === topology.rows && !isSetAnew.test(name),
    );
    const look = () =>
      Object.fromEntries(
        columns.map(([name, column]) => [name, column.slice(topology.spawnBase).join()]),
      );
    const before = look();
    run.runUntil(run.T - 1, 450);
    expect(run.scenes.length).toBeGreaterThan(0);
    const after = look();
    expect(columns.length).toBeGreaterThan(10);
    expect(Object.keys(before).filter((name) => after[name] !== before[name])).toEqual([]);
  });

  test("no rehearsal begins within 30 ms of the acts or of T", async () => {
    const run = await staged({ aheadMs });
    const begunMs = [];
    aroundRehearsals(run, () => {
      begunMs.push(run.clock.nowMs);
      return () => {};
    });
    for (const atMs of new Set([run.T - aheadMs, run.T])) {
      // The thread wakes late, so that rehearsals are still left.
      run.clock.nowMs = atMs - 120;
      run.scenes.length = begunMs.length = 0;
      run.runUntil(atMs - 1, 1);
      expect(run.scenes.length).toBeGreaterThan(0);
      expect(atMs - Math.max(...begunMs)).toBeGreaterThan(26);
      expect(atMs - Math.max(...run.scenes)).toBeGreaterThan(20);
    }
  });

  test.each([
    ["turn-returned", 5],
    ["staged-tells-sent", 200],
    ["staged-tells-sent", 450],
    ["frame-taken", 100],
  ])("a death in a scene, at %s %i, leaves nothing and blames nobody", async (at, times) => {
    const run = await staged({ aheadMs, plan: { maxDeliveries: 1 } });
    const { thread, view, ports } = run.alive[1];
    const warnings = [];
    ports.log = { ...ports.log, warn: (_fields, text) => warnings.push(text) };
    run.dieAt(at, times, () => thread.isRehearsing);
    expect(() => run.runUntil(run.T - aheadMs - 100, 100)).toThrow("died");
    expect(view.control[CONTROL_CURRENT]).toBe(0);
    await run.succeed({ blameless: false, current: view.control[CONTROL_CURRENT] });
    const { checkpoints } = run.alive[1];
    for (let row = view.topology.spawnBase; row < view.topology.rows; row++)
      expect(checkpoints.has(row)).toBe(false);
    run.expectEachOnce();
    expect(warnings).toEqual([]);
  });
});

test.each([
  ["no rows for children", { spawnCapacity: 0 }],
  ["too few rows for children", { spawnCapacity: 70 }],
  ["tiny mailboxes", { plan: { bounds: { ...DEFAULT_BOUNDS, maxMessages: 16 } } }],
  ["a tiny maxPayloadBytes", { plan: { maxPayloadBytes: 256 } }],
])("with %s, the acts run without a rehearsal", async (_, options) => {
  const tried = vi.spyOn(Rehearsal.prototype, "acts");
  const run = await staged(options);
  run.expectEachOnce();
  expect(tried).toHaveBeenCalled();
  expect(run.scenes).toEqual([]);
});

test("a rehearsal waits until a nearly full custody has space again", async () => {
  const run = await staged();
  const tried = vi.spyOn(Rehearsal.prototype, "acts");
  const taken = run.alive.slice(1).flatMap(({ view: { custody } }) => {
    const slots = [];
    while (custody.hasShareLeft(3 / 4, 0)) slots.push([custody, custody.allocate(16_000, true)]);
    return slots;
  });
  run.runUntil(run.T - 1800, 50);
  expect(tried).toHaveBeenCalled();
  expect(run.scenes).toEqual([]);
  for (const [custody, slot] of taken) custody.free(slot);
  run.expectEachOnce();
  expect(run.scenes.length).toBeGreaterThan(0);
});

test("the rehearsals end when their operation is cancelled", async () => {
  const run = await staged();
  run.runUntil(run.T - 1900, 50);
  expect(run.scenes.length).toBeGreaterThan(0);
  run.gathers.withdraw(run.gather, new Error("cancelled"));
  run.settle();
  run.scenes.length = 0;
  run.runUntil(run.T + 100, 50);
  expect(run.scenes).toEqual([]);
  expect(run.calls).not.toContain("act");
  expect(run.heard).toEqual({ events: 0, deadLetters: 0 });
});

test("no rehearsal delays the T of another operation", async () => {
  const { T, agents, clock, gathers, runUntil, scenes } = await staged();
  const arrivalMs = T - 1900;
  const other = operationPlan(clock.nowMs, undefined, 10_000, {
    flags: OperationFlag.ROWS | OperationFlag.HOLD,
    arrivalMs,
  });
  const shares = gathers.sharesOf(Int32Array.from(agents));
  gathers.scatter(gathers.nextOperation(), other, shares, { onEnd() {} });
  runUntil(T - 2100, 100);
  runUntil(T - 1700, 1);
  expect(scenes.some((ms) => ms < arrivalMs)).toBe(true);
  expect(scenes.some((ms) => ms > arrivalMs)).toBe(true);
  expect(scenes.filter((ms) => ms > arrivalMs - 10 && ms <= arrivalMs)).toEqual([]);
});
