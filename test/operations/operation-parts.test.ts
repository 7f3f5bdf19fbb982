// What sectors do with their part of an operation, step by step on one thread.
import { describe, expect, test } from "vitest";
import { QUARANTINED } from "../../base/coordination/registry/agent-state.ts";
import { FRAME_DATA } from "../../mailbox/frame.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { Gather, GatherPlan } from "../../operations/orchestrator/gather.ts";
import { operationPlan, type TwoThreads, twoThreads } from "../support/two-threads.ts";

const ALL = Int32Array.from({ length: 8 }, (_, agent) => agent);

/** Sends `payload` to all agents. The outcomes are in the gather. */
function scatter(
  { gathers, clock }: TwoThreads,
  payload: unknown,
  fields: Partial<GatherPlan> = {},
): { gather: Gather; ends: string[] } {
  const ends: string[] = [];
  const plan = operationPlan(clock.nowMs, payload, 5000, fields);
  const shares = gathers.sharesOf(ALL);
  const gather = gathers.scatter(gathers.nextOperation(), plan, shares, {
    onEnd: (_gather, end) => ends.push(end),
  });
  return { gather, ends };
}

/** Work that keeps an agent busy until `finish` is called. */
function openWork(): { readonly work: Promise<void>; readonly finish: () => void } {
  let finish = (): void => {};
  const work = new Promise<void>((resolve) => {
    finish = resolve;
  });
  return { work, finish };
}

describe("integrity", () => {
  test("a corrupted payload is a HASH_MISMATCH for all its agents, and no handler sees it", async () => {
    const seen: unknown[] = [];
    const threads = await twoThreads({ receive: (_state, message) => void seen.push(message) });
    const { gather, ends } = scatter(threads, { text: "as it was sent" });
    const { bytes } = threads.main.view.custody;
    bytes[(gather.payload + SLOT_FRAME + FRAME_DATA) * 4 + 5] ^= 1;
    threads.settle();
    expect(ends).toEqual(["reported"]);
    expect(gather.counts).toMatchObject({ ready: 0, conflict: 8 });
    expect(seen).toEqual([]);
    expect(gather.conflicts.map(({ agent }) => agent)).toEqual([...ALL]);
    for (const { detail } of gather.conflicts) {
      expect(detail.type).toBe("HASH_MISMATCH");
      expect(detail.expected).toMatch(/^[0-9a-f]{64}$/);
      expect(detail.received).not.toBe(detail.expected);
    }
    // Each is reported to main, although the message itself cannot be read.
    expect(threads.conflicts.map(({ agent }) => agent)).toEqual([...ALL]);
    for (const { news } of threads.conflicts) {
      expect(news).toMatchObject({ via: "operation", detail: { type: "HASH_MISMATCH" } });
      expect(news.missing).toMatch(/cannot be read/);
    }
  });

  test("an intact payload reaches every agent, as the same frozen object within a thread", async () => {
    const seen = new Set<unknown>();
    const threads = await twoThreads({ receive: (_state, message) => void seen.add(message) });
    const { gather } = scatter(threads, { text: "as it was sent" });
    threads.settle();
    expect(gather.counts).toMatchObject({ ready: 8, conflict: 0 });
    expect([...seen]).toEqual([{ text: "as it was sent" }]);
  });

  test("an agent that lost a capability after selection answers CAPABILITY_MISMATCH", async () => {
    const threads = await twoThreads({ capabilities: ["see", "hear"] });
    threads.worker.view.registry.capabilitiesLow[3] = 1;
    const { gather } = scatter(threads, "look", { requiresLow: 3 });
    threads.settle();
    expect(gather.counts).toMatchObject({ ready: 7, conflict: 1 });
    expect(gather.conflicts).toMatchObject([{ agent: 3, detail: { type: "CAPABILITY_MISMATCH" } }]);
    expect(threads.conflicts).toMatchObject([{ agent: 3, news: { via: "operation" } }]);
  });

  test("an immediate refusal of the first agent does not end it for the others", async () => {
    const threads = await twoThreads({ capabilities: ["see", "hear"] });
    const { clock, worker } = threads;
    for (const first of [0, 4]) worker.view.registry.capabilitiesLow[first] = 1;
    const arrivalMs = clock.nowMs + 2000;
    const times = { arrivalMs, closeMs: arrivalMs + 500, deadlineMs: arrivalMs + 500 };
    const { gather } = scatter(threads, "look", { requiresLow: 3, ...times });
    threads.settle();
    clock.nowMs = arrivalMs;
    threads.settle();
    expect(gather.counts).toMatchObject({ ready: 6, conflict: 2 });
  });
});

describe("gates", () => {
  test("nothing is sent until enough sectors have confirmed, and then everything is sent at once", async () => {
    let turns = 0;
    const threads = await twoThreads({ receive: () => void turns++ });
    const flags = OperationFlag.ROWS | OperationFlag.WAVE;
    const { gather } = scatter(threads, "wave", { flags, threshold: 3 });
    threads.settle();
    expect(turns).toBe(0);
    const { gates } = threads.main.view;
    expect(gates.confirmed(gather.gate)).toBe(2);
    // Confirm as a third sector on another thread would.
    expect(gates.confirm(gather.gate, gather.operation, 7, 1)).toBe(true);
    threads.settle();
    expect(turns).toBe(8);
    expect(gather.counts.ready).toBe(8);
  });

  test("a part that waited for a gate in vain does not affect the operation that reuses the slot", async () => {
    let turns = 0;
    const threads = await twoThreads({ receive: () => void turns++ });
    const { clock, worker } = threads;
    const { gather } = scatter(threads, "wave", {
      flags: OperationFlag.ROWS | OperationFlag.WAVE,
      threshold: 3,
      closeMs: clock.nowMs + 100,
      deadlineMs: clock.nowMs + 100,
    });
    threads.settle();
    clock.nowMs += 110;
    threads.settle([worker]);
    const arrivalMs = clock.nowMs + 2000;
    const times = { arrivalMs, closeMs: arrivalMs + 500, deadlineMs: arrivalMs + 500 };
    const next = scatter(threads, "next", { flags: OperationFlag.ROWS, ...times });
    threads.settle();
    threads.gathers.end(gather, "aborted");
    threads.settle();
    clock.nowMs = arrivalMs;
    threads.settle();
    expect(turns).toBe(8);
    expect(next.gather.counts.ready).toBe(8);
  });

  test("an ended operation does not open the gate that a later one has got", async () => {
    let turns = 0;
    const threads = await twoThreads({ receive: () => void turns++ });
    const first = scatter(threads, "first", { flags: OperationFlag.ROWS });
    threads.settle();
    turns = 0;
    const flags = OperationFlag.ROWS | OperationFlag.WAVE;
    const { gather } = scatter(threads, "wave", { flags, threshold: 3 });
    expect(gather.gate).toBe(first.gather.gate);
    threads.gathers.openGate(first.gather);
    threads.settle();
    expect(turns).toBe(0);
    threads.gathers.openGate(gather);
    threads.settle();
    expect(turns).toBe(8);
  });

  test("a gate that failed stays shut, despite later confirmations", async () => {
    let turns = 0;
    const threads = await twoThreads({ receive: () => void turns++ });
    const flags = OperationFlag.ROWS | OperationFlag.WAVE;
    const { gather, ends } = scatter(threads, "wave", { flags, threshold: 3 });
    threads.settle();
    expect(threads.gathers.failGate(gather)).toBe(true);
    expect(threads.main.view.gates.confirm(gather.gate, gather.operation, 7, 1)).toBe(false);
    threads.settle();
    expect(turns).toBe(0);
    expect(ends).toEqual(["gate-failed"]);
    expect(gather.counts).toMatchObject({ ready: 0, skipped: 0 });
  });
});

describe("time", () => {
  test("copies are sent at T minus their lead time, results are held, and agents act at T", async () => {
    const log: string[] = [];
    const threads = await twoThreads({
      receive: (_state, _message, ctx) => void log.push(`receive ${ctx.self}`),
      act: (_state, _message, ctx) => void log.push(`act ${ctx.self}`),
    });
    const { clock, worker } = threads;
    const leads = [...ALL].map((agent) => {
      for (let i = 0; i < 40; i++) worker.arrivalPlanner.observe(agent, 100 + 50 * agent, 1, 0);
      return agent;
    });
    const arrivalMs = clock.nowMs + 2000;
    const flags = OperationFlag.ROWS | OperationFlag.HOLD;
    const closeMs = arrivalMs + 500;
    const { gather } = scatter(threads, "together", {
      flags,
      arrivalMs,
      closeMs,
      deadlineMs: closeMs,
    });
    threads.settle();
    expect(log).toEqual([]);
    clock.nowMs = arrivalMs - 60;
    threads.settle();
    // The slowest were sent to first.
    expect(log).toEqual(leads.toReversed().map((agent) => `receive ${agent}`));
    expect(gather.counts.acted).toBe(0);
    clock.nowMs = arrivalMs + 1;
    threads.settle();
    expect(log.slice(8).toSorted()).toEqual(leads.map((agent) => `act ${agent}`));
    expect(gather.counts).toMatchObject({ ready: 8, acted: 8 });
  });

  test("an agent quarantined between READY and T does not act, and blocks no other", async () => {
    const acts: number[] = [];
    const threads = await twoThreads({ act: (_state, _message, ctx) => void acts.push(ctx.self) });
    const { clock, worker } = threads;
    const arrivalMs = clock.nowMs + 50;
    const times = { arrivalMs, closeMs: arrivalMs + 500, deadlineMs: arrivalMs + 500 };
    const flags = OperationFlag.ROWS | OperationFlag.HOLD;
    const { gather, ends } = scatter(threads, "together", { flags, ...times });
    threads.settle();
    expect(gather.counts.acted).toBe(0);
    worker.view.registry.state[3] = QUARANTINED;
    clock.nowMs = arrivalMs + 1;
    threads.settle();
    expect(acts).toEqual([0, 1, 2, 4, 5, 6, 7]);
    expect(ends).toEqual(["reported"]);
    expect(worker.sectorCoordinator.parts.size).toBe(0);
  });

  test("a READY agent whose sector has no owner at T acts in the next attempt without being asked again", async () => {
    const asked: number[] = [];
    const acts: number[] = [];
    const threads = await twoThreads({
      receive: (_state, _message, ctx) => void asked.push(ctx.self),
      act: (_state, _message, ctx) => void acts.push(ctx.self),
    });
    const { clock, worker, gathers } = threads;
    const closeMs = clock.nowMs + 500;
    const times = { arrivalMs: clock.nowMs + 50, closeMs, deadlineMs: closeMs };
    const flags = OperationFlag.ROWS | OperationFlag.HOLD;
    const { gather, ends } = scatter(threads, "together", { flags, ...times });
    threads.settle();
    for (const sector of [0, 1]) worker.sectorCoordinator.leave(sector);
    threads.settle();
    expect(gather.counts.ready).toBe(8);
    clock.nowMs = closeMs + 1_000;
    threads.settle();
    expect(ends).toEqual(["timeout"]);
    expect(gather.counts.ready).toBe(0);
    const ready = [...gather.shares.values()].flatMap(({ sector, late }) =>
      late.map((bit) => sector * 4 + bit),
    );
    const again = operationPlan(clock.nowMs, "together", 5000, { flags, root: gather.operation });
    const shares = gathers.sharesOf(ALL, ready);
    const next = gathers.scatter(gathers.nextOperation(), again, shares, { onEnd() {} });
    threads.settle();
    expect(next.counts).toMatchObject({ ready: 8, acted: 8 });
    expect([asked.toSorted(), acts.toSorted()]).toEqual([[...ALL], [...ALL]]);
  });

  test("a copy cancelled before its send time is not sent", async () => {
    let turns = 0;
    const threads = await twoThreads({ receive: () => void turns++ });
    const { clock, worker } = threads;
    for (const agent of ALL)
      for (let i = 0; i < 40; i++) worker.arrivalPlanner.observe(agent, 100, 1, 0);
    const arrivalMs = clock.nowMs + 2000;
    const times = { arrivalMs, closeMs: arrivalMs + 500, deadlineMs: arrivalMs + 500 };
    const { gather, ends } = scatter(threads, "never", times);
    threads.settle();
    threads.gathers.end(gather, "aborted");
    threads.settle();
    expect(worker.sectorCoordinator.parts.size).toBe(0);
    // After their send times, but before the deadline that would stop them anyway.
    clock.nowMs = arrivalMs - 50;
    threads.settle();
    expect(turns).toBe(0);
    clock.nowMs = arrivalMs + 1000;
    threads.settle();
    expect(ends).toEqual(["aborted"]);
    expect(turns).toBe(0);
    expect(worker.sectorCoordinator.parts.size).toBe(0);
  });
});

test.each([
  ["before T", "nobody acts", -10, 0],
  ["after T", "who is READY later does not act", 1, 7],
])(
  "when it is aborted %s %s, and no backup replaces a busy agent",
  async (_when, _who, atMs, acted) => {
    const slow = 2;
    const asked: number[] = [];
    const acts: number[] = [];
    const { work, finish } = openWork();
    const threads = await twoThreads({
      receive: (_state, _message, ctx) => {
        asked.push(ctx.self);
        return ctx.self === slow ? work : undefined;
      },
      act: (_state, _message, ctx) => void acts.push(ctx.self),
    });
    const { clock, worker } = threads;
    const arrivalMs = clock.nowMs + 50;
    const times = { arrivalMs, closeMs: arrivalMs + 5000, deadlineMs: arrivalMs + 5000 };
    const flags = OperationFlag.ROWS | OperationFlag.HOLD | OperationFlag.HEDGE;
    const { gather } = scatter(threads, "look", { flags, ...times });
    threads.settle();
    clock.nowMs = arrivalMs + atMs;
    threads.settle();
    threads.gathers.end(gather, "aborted");
    for (const laterMs of [5, 20, 40]) {
      clock.nowMs = arrivalMs + laterMs;
      threads.settle();
    }
    finish();
    await new Promise(setImmediate);
    threads.settle();
    expect(asked.toSorted()).toEqual([...ALL]);
    expect(acts).toHaveLength(acted);
    expect(acts).not.toContain(slow);
    expect(worker.sectorCoordinator.parts.size).toBe(0);
  },
);

test("a READY agent that is busy at T does not act if the abort comes before it is free", async () => {
  const busy = 2;
  const acts: number[] = [];
  const { work, finish } = openWork();
  const threads = await twoThreads({
    receive: (_state, message, ctx) =>
      message === "other" && ctx.self === busy ? work : undefined,
    act: (_state, _message, ctx) => void acts.push(ctx.self),
  });
  const { clock, worker } = threads;
  const arrivalMs = clock.nowMs + 50;
  const times = { arrivalMs, closeMs: arrivalMs + 5000, deadlineMs: arrivalMs + 5000 };
  const flags = OperationFlag.ROWS | OperationFlag.HOLD;
  const { gather } = scatter(threads, "held", { flags, ...times });
  threads.settle();
  scatter(threads, "other");
  threads.settle();
  clock.nowMs = arrivalMs + 1;
  threads.settle();
  threads.gathers.end(gather, "aborted");
  finish();
  await new Promise(setImmediate);
  threads.settle();
  expect(acts.toSorted()).toEqual([0, 1, 3, 4, 5, 6, 7]);
  expect(worker.sectorCoordinator.parts.size).toBe(0);
});

test("an operation aborted before T ends once no agent is working on it", async () => {
  const slow = 2;
  const { work, finish } = openWork();
  const threads = await twoThreads({
    receive: (_state, _message, ctx) => (ctx.self === slow ? work : undefined),
    act: () => {},
  });
  const { clock, worker } = threads;
  const arrivalMs = clock.nowMs + 600_000;
  const times = { arrivalMs, closeMs: arrivalMs + 500, deadlineMs: arrivalMs + 500 };
  for (const agent of ALL)
    for (let i = 0; i < 40; i++) worker.arrivalPlanner.observe(agent, 590_000, 1, 0);
  const flags = OperationFlag.ROWS | OperationFlag.HOLD;
  const { gather } = scatter(threads, "held", { flags, ...times });
  clock.nowMs += 20_000;
  threads.settle();
  expect(gather.counts.acted).toBe(0);
  threads.gathers.end(gather, "aborted");
  threads.settle();
  expect(worker.sectorCoordinator.parts.size).toBe(1);
  finish();
  await new Promise(setImmediate);
  threads.settle();
  expect(worker.sectorCoordinator.parts.size).toBe(0);
});

test.each([
  ["acts for them as well", false],
  ["does not act when they are READY before it does", true],
])("an agent that hedges for a straggler %s", async (_what, isOvertaken) => {
  const [slow, peer] = [2, 3];
  const asked: number[] = [];
  const acts: number[] = [];
  const { work, finish } = openWork();
  const help = openWork();
  const threads = await twoThreads({
    receive: (_state, _message, ctx) => {
      const isAgain = asked.includes(ctx.self);
      asked.push(ctx.self);
      if (ctx.self === slow) return work;
      return isAgain ? help.work : undefined;
    },
    act: (_state, _message, ctx) => void acts.push(ctx.self),
  });
  const { clock, worker } = threads;
  const { registry } = worker.view;
  registry.class[peer] = registry.class[slow];
  const arrivalMs = clock.nowMs + 50;
  const times = { arrivalMs, closeMs: arrivalMs + 5000, deadlineMs: arrivalMs + 5000 };
  const flags = OperationFlag.ROWS | OperationFlag.HOLD | OperationFlag.HEDGE;
  const { gather, ends } = scatter(threads, "look", { flags, ...times });
  for (const atMs of [0, 1, 20]) {
    clock.nowMs = Math.max(clock.nowMs, arrivalMs + atMs);
    threads.settle();
  }
  expect(acts).toHaveLength(7);
  expect(asked.slice(8)).toEqual([peer]);
  help.finish();
  if (isOvertaken) finish();
  await new Promise(setImmediate);
  threads.settle();
  expect(acts.slice(7)).toEqual([isOvertaken ? slow : peer]);
  expect(gather.counts).toMatchObject({ ready: 8, acted: 8 });
  expect(ends).toEqual(["reported"]);
  finish();
  await new Promise(setImmediate);
  threads.settle();
  expect(acts).toHaveLength(8);
});

test("finished agents are not hedged, and working agents are awaited", async () => {
  const [ended, slow] = [0, 2];
  const asked: number[] = [];
  const { work, finish } = openWork();
  const threads = await twoThreads({
    receive: (_state, _message, ctx) => {
      asked.push(ctx.self);
      return ctx.self === slow ? work : undefined;
    },
  });
  const { clock, worker } = threads;
  worker.view.registry.state[ended] = QUARANTINED;
  const arrivalMs = clock.nowMs + 50;
  const times = { arrivalMs, closeMs: arrivalMs + 5000, deadlineMs: arrivalMs + 5000 };
  const flags = OperationFlag.ROWS | OperationFlag.HEDGE;
  const { gather, ends } = scatter(threads, "look", { flags, ...times });
  for (const atMs of [0, 1, 20, 40]) {
    clock.nowMs = Math.max(clock.nowMs, arrivalMs + atMs);
    threads.settle();
  }
  expect(asked.toSorted()).toEqual([1, slow, 3, 4, 5, 6, 7]);
  expect(ends).toEqual([]);
  finish();
  await new Promise(setImmediate);
  threads.settle();
  expect(ends).toEqual(["reported"]);
  expect(gather.counts.ready).toBe(7);
});

test("an agent that has acted does nothing when a node that learned of it too late retries", async () => {
  const turns: string[] = [];
  const threads = await twoThreads({
    receive: (_state, _message, ctx) => void turns.push(`receive ${ctx.self}`),
    act: (_state, _message, ctx) => void turns.push(`act ${ctx.self}`),
  });
  const flags = OperationFlag.ROWS | OperationFlag.HOLD | OperationFlag.RELAYED;
  const first = scatter(threads, "once", { flags }).gather;
  threads.settle();
  expect(turns).toHaveLength(16);
  const { gather } = scatter(threads, "once", { flags, root: first.operation });
  threads.settle();
  expect(gather.counts).toMatchObject({ ready: 8, acted: 8 });
  expect(turns).toHaveLength(16);
});

test("an agent that is READY after T, before its timer fires, is asked once and acts once", async () => {
  const acts: number[] = [];
  let asked = 0;
  let arrivalMs = 0;
  const threads = await twoThreads({
    // T arrives while they are busy, and they become READY between two cycles.
    receive: async () => {
      asked++;
      threads.clock.nowMs = Math.max(threads.clock.nowMs, arrivalMs + 1);
    },
    act: (_state, _message, ctx) => void acts.push(ctx.self),
  });
  arrivalMs = threads.clock.nowMs + 50;
  const times = { arrivalMs, closeMs: arrivalMs + 500, deadlineMs: arrivalMs + 500 };
  const flags = OperationFlag.ROWS | OperationFlag.HOLD;
  const { gather } = scatter(threads, "late", { flags, ...times });
  threads.main.cycle();
  threads.worker.cycle();
  for (let i = 0; i < 20; i++) {
    await new Promise(setImmediate);
    threads.settle();
  }
  expect(acts.toSorted()).toEqual([...ALL]);
  expect(asked).toBe(8);
  expect(gather.counts).toMatchObject({ ready: 8, acted: 8 });
});
