import { beforeEach, expect, test } from "vitest";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_EPOCH, CONTROL_STATE, ThreadState } from "../../mailbox/layout.ts";
import { barePlan } from "../../runtime/config/bare-plan.ts";
import { limitSectorTier, sectorTierMs } from "./sector-tier.ts";

const TOPOLOGY = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 1 };

const plan = barePlan(TOPOLOGY, 2, 65_536);
const lost = controlOf(plan.memory.control, 2);
let nowMs = 0;
let due: { atMs: number; act: () => void } | undefined;
let failedMs: number | undefined;

const later: Scheduler = (delayMs, act) => {
  due = { atMs: nowMs + delayMs, act };
  return () => {
    due = undefined;
  };
};

function passTo(ms: number): void {
  while (due !== undefined && due.atMs <= ms) {
    const { atMs, act } = due;
    due = undefined;
    nowMs = atMs;
    act();
  }
  nowMs = ms;
}

/** Replaces the second worker. The successor serves once `state` is RUNNING. */
function replace(state: number): void {
  lost[CONTROL_EPOCH]++;
  lost[CONTROL_STATE] = state;
}

beforeEach(() => {
  nowMs = 0;
  due = undefined;
  failedMs = undefined;
  for (const thread of [1, 2])
    controlOf(plan.memory.control, thread)[CONTROL_STATE] = ThreadState.RUNNING;
});

function begin(limitMs = sectorTierMs(1, 0, 5000)): () => void {
  const fail = () => {
    failedMs = nowMs;
  };
  return limitSectorTier(plan, later, fail, limitMs);
}

test.each([
  ["grows for slow workers", 2, 450, 5000, 850],
  ["does not grow beyond the wave's end", 8, 100, 600, 600],
  ["is never below 200 ms", 2, 10, 50, 200],
])("the limit %s", (_, slowdown, delayMs, leftMs, limitMs) => {
  begin(sectorTierMs(slowdown, delayMs, leftMs));
  passTo(5000);
  expect(failedMs).toBe(limitMs);
});

test("sectors time out after 200 ms", () => {
  begin();
  passTo(1000);
  expect(failedMs).toBe(200);
});

test("the timeout for a lost worker's sectors starts once its successor is serving", () => {
  begin();
  passTo(50);
  replace(ThreadState.STARTING);
  passTo(395);
  lost[CONTROL_STATE] = ThreadState.RUNNING;
  passTo(1000);
  expect(failedMs).toBe(600);
});

test("the timeout also restarts if the worker was lost earlier, or is replaced between two checks", () => {
  lost[CONTROL_STATE] = ThreadState.LOST;
  begin();
  passTo(100);
  replace(ThreadState.RUNNING);
  passTo(150);
  replace(ThreadState.RUNNING);
  passTo(1000);
  expect(failedMs).toBe(400);
});

test("a cancelled wait never times out", () => {
  replace(ThreadState.STARTING);
  const cancel = begin();
  passTo(300);
  cancel();
  passTo(1000);
  expect(failedMs).toBeUndefined();
});
