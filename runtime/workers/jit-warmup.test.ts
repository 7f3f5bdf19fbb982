import { expect, onTestFinished, test, vi } from "vitest";
import { journalBytes } from "../../actors/thread/journal-memory.ts";
import { createPlainTurns } from "../../actors/turns/plain-turns.ts";
import { controlDoublesOf, controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_ARRIVAL_F64, CONTROL_TURNS } from "../../mailbox/layout.ts";
import { twoThreads } from "../../test/support/two-threads.ts";
import { barePlan } from "../config/bare-plan.ts";
import { untilCalm, warmUpRecovery, yieldToWorkers } from "./jit-warmup.ts";
import { warmUpNamed } from "./named-warmup.ts";

vi.mock("../../actors/turns/plain-turns.ts", { spy: true });

const plan = barePlan({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 }, 1, 65_536);

/** Each of twelve takeovers asks 300 agents. */
const ANSWERS = 12 * 300;

test("all agents answer after each takeover of the warm-up, and it yields the thread", async () => {
  let turns = 0;
  const ready = await warmUpRecovery(plan, () => {
    turns++;
    return false;
  });
  expect(ready).toBe(ANSWERS);
  expect(turns).toBeGreaterThan(20);
});

test("with a journal, the warm-up runs as far, and writes nothing to the mesh's own", async () => {
  const memory = new SharedArrayBuffer(journalBytes(3, 262_144));
  const journal = { run: 1, restored: false, ringBytes: 262_144, checkpointMs: 1000, memory };
  expect(await warmUpRecovery({ ...plan, journal }, () => false)).toBe(ANSWERS);
  expect(new Int32Array(memory).some((word) => word !== 0)).toBe(false);
});

test("a warm-up creates no fast path, because a second instance would slow that of the real mesh", async () => {
  await warmUpRecovery(plan, () => false);
  await warmUpNamed(plan, async () => true);
  expect(createPlainTurns).not.toHaveBeenCalled();
  await twoThreads({});
  expect(createPlainTurns).toHaveBeenCalled();
});

test("the warm-up ends as soon as there is real work", async () => {
  let turns = 0;
  const ready = await warmUpRecovery(plan, () => ++turns === 2);
  expect(turns).toBe(2);
  expect(ready).toBeLessThan(ANSWERS);
});

test.each([
  [0, 0],
  [100, 0],
  [1_000, 5],
])("at %i turns a ms, the spare thread pauses %i times between slices", async (rate, pauses) => {
  const control = controlOf(plan.memory.control, 1);
  let nowMs = 0;
  const clock = {
    nowMs() {
      control[CONTROL_TURNS] += rate;
      return ++nowMs;
    },
  };
  const timers = vi.spyOn(globalThis, "setTimeout");
  onTestFinished(() => timers.mockRestore());
  await yieldToWorkers(plan, clock)();
  expect(timers.mock.calls.filter(([, ms]) => ms === 20)).toHaveLength(pauses);
});

test("a warm-up pauses around a worker's T, and not long before it", async () => {
  const doubles = controlDoublesOf(plan.memory.control, 1);
  onTestFinished(() => void doubles.fill(0));
  doubles[CONTROL_ARRIVAL_F64] = 2000;
  let nowMs = 0;
  const between = yieldToWorkers(plan, { nowMs: () => (nowMs += 100) });
  await between();
  expect(nowMs).toBeLessThan(400);
  nowMs = 1700;
  await between();
  expect(nowMs).toBe(2100);
});

test("a warm-up gives way to every T of a series, but not for ever to a steady tick", async () => {
  const doubles = controlDoublesOf(plan.memory.control, 1);
  vi.useFakeTimers({ toFake: ["setTimeout", "Date"] });
  onTestFinished(() => {
    vi.useRealTimers();
    doubles.fill(0);
  });
  const between = yieldToWorkers(plan, { nowMs: Date.now }, Number.POSITIVE_INFINITY);
  const pausedMs = async (untilTMs) => {
    const fromMs = Date.now();
    doubles[CONTROL_ARRIVAL_F64] = fromMs + untilTMs;
    await Promise.all([between(), vi.runAllTimersAsync()]);
    return Date.now() - fromMs;
  };
  for (let operation = 0; operation < 5; operation++) {
    expect(await pausedMs(4000)).toBe(4100);
    for (let slice = 0; slice < 250; slice++) await between();
  }
  expect(await pausedMs(60_000)).toBe(10_000);
  expect(await pausedMs(60_000)).toBe(0);
});

test.each(["the work ends", "a T is set"])("a warm-up waits until %s", async (reason) => {
  const control = controlOf(plan.memory.control, 1);
  const work = setInterval(() => (control[CONTROL_TURNS] += 1e7), 10);
  onTestFinished(() => clearInterval(work));
  let checks = 0;
  const isUrgent = () => {
    if (++checks === 2 && reason === "the work ends") clearInterval(work);
    return checks === 2 && reason === "a T is set";
  };
  await untilCalm(plan, isUrgent, () => 0);
  // After the work, three calm periods have to pass, with a check between each two.
  expect(checks).toBe(reason === "a T is set" ? 2 : 4);
});

test("a warm-up also waits while a few long turns keep its thread busy", async () => {
  const utilizations = [0.9, 0.9, 0, 0, 0, 0.9];
  await untilCalm(
    plan,
    () => false,
    () => utilizations.shift(),
  );
  expect(utilizations).toEqual([0.9]);
});

test("every named agent of the warm-up acts in each operation", async () => {
  expect(await warmUpNamed(plan, async () => false)).toBe(40 * 270);
});
