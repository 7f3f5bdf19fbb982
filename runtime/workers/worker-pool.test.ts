import { EventEmitter } from "node:events";
import { expect, onTestFinished, test, vi } from "vitest";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_STATE, ThreadState } from "../../mailbox/layout.ts";
import { barePlan } from "../config/bare-plan.ts";
import { isOpen } from "./warmup-gate.ts";
import { WorkerPool } from "./worker-pool.ts";

/** A pool of one worker whose threads only record their tasks, on fake timers. */
function startPool(rows: number, namedRows: number, runsUserCode = true) {
  vi.useFakeTimers();
  const plan = barePlan({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 }, 1, 65_536);
  const tasks = [];
  const run = (task) => new Promise(() => tasks.push(task));
  const threads = Object.assign(new EventEmitter(), { run });
  const size = { agents: rows, named: namedRows, free: namedRows };
  const versions = { sources: [], states: new Map(), pinChanged: async () => {} };
  const clock = { nowMs: () => Date.now() };
  const pool = new WorkerPool({
    threads,
    plan,
    size,
    clock,
    versions,
    runsUserCode,
    freeNamedRows: () => size.free,
  });
  pool.start();
  onTestFinished(() => {
    tasks[0].lifeline.close();
    vi.useRealTimers();
  });
  return {
    pool,
    size,
    gate: tasks[0].warmUpGate,
    spares: () => tasks.filter((task) => task.spare),
    boot: () =>
      Atomics.store(controlOf(plan.memory.control, 1), CONTROL_STATE, ThreadState.RUNNING),
  };
}

test("unused rows of named agents cause no warm-up, until enough agents are active", async () => {
  const { size, gate, spares, boot } = startPool(30_000, 30_000);
  // Before the worker has marked its rows as free.
  size.free = 0;
  await vi.advanceTimersByTimeAsync(500);
  size.free = 29_001;
  boot();
  await vi.advanceTimersByTimeAsync(2_000);
  expect([isOpen(gate), spares().length]).toEqual([false, 0]);
  size.free = 29_000;
  await vi.advanceTimersByTimeAsync(500);
  expect([isOpen(gate), spares().length]).toEqual([true, 1]);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(spares()).toHaveLength(1);
});

test("a mesh with few active agents has one spare, which may warm up when the mesh grows", async () => {
  const { size, spares, boot } = startPool(30_000, 30_000);
  boot();
  await vi.advanceTimersByTimeAsync(6_000);
  const { gate } = spares()[0].warmUp;
  expect(isOpen(gate)).toBe(false);
  size.free = 0;
  await vi.advanceTimersByTimeAsync(6_000);
  expect([isOpen(gate), spares().length]).toEqual([true, 1]);
});

test("a mesh of only services or devices has no spare until it is large", async () => {
  const { size, spares, boot } = startPool(30_000, 30_000, false);
  boot();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(spares()).toEqual([]);
  size.free = 0;
  await vi.advanceTimersByTimeAsync(500);
  expect(spares()).toHaveLength(1);
});

test("fixed agents warm up at once, and their spare waits until the workers run", async () => {
  const { gate, spares, boot } = startPool(1_000, 0);
  expect(isOpen(gate)).toBe(true);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(spares()).toEqual([]);
  boot();
  await vi.advanceTimersByTimeAsync(500);
  expect(spares()).toHaveLength(1);
});

test("a mesh that can never be large has no warm-up", () => {
  expect(startPool(999, 0).gate).toBeUndefined();
});

test("a stop ends the warm-up, and no later count starts it again", async () => {
  const { pool, size, gate, boot } = startPool(30_000, 30_000);
  boot();
  size.free = 0;
  await vi.advanceTimersByTimeAsync(500);
  expect(isOpen(gate)).toBe(true);
  pool.beginStop();
  await vi.advanceTimersByTimeAsync(500);
  expect(isOpen(gate)).toBe(false);
});
