import { expect, test } from "vitest";
import { stalledMs } from "../actors/thread/stalls.ts";
import { lieDown } from "../mailbox/doorbell.ts";
import { controlDoublesOf, controlOf } from "../mailbox/lanes.ts";
import {
  CONTROL_CURRENT,
  CONTROL_CYCLES,
  CONTROL_SINCE_F64,
  CONTROL_STATE,
  CONTROL_TURNS,
  ThreadState,
} from "../mailbox/layout.ts";
import { planThreads } from "../test/support/two-threads.ts";
import { type Hang, Watchdog } from "./watchdog.ts";

/** Not a multiple of the poll interval, so the point it is counted from makes a difference of one poll. */
const LIMIT_MS = 1_020;
const EVERY_MS = 50;
const options = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 4, spawnCapacity: 0 };

/** A running thread, and a watchdog that polls when the clock advances. */
function watched(waitingShare = 0): {
  control: Int32Array;
  since: Float64Array;
  hangs: Hang[];
  to: (ms: number) => void;
  suspend: (ms: number) => void;
} {
  const plan = planThreads(options, 1, 64 * 1024);
  const control = controlOf(plan.memory.control, 1);
  const doubles = controlDoublesOf(plan.memory.control, 1);
  const hangs: Hang[] = [];
  let nowMs = 0;
  const dog = new Watchdog(plan, { nowMs: () => nowMs }, LIMIT_MS, (hang) => hangs.push(hang), {
    coreWaitMs: () => 7_000 + nowMs * waitingShare,
  });
  control[CONTROL_STATE] = ThreadState.RUNNING;
  const to = (ms: number): void => {
    for (; nowMs + EVERY_MS <= ms; dog.check()) nowMs += EVERY_MS;
  };
  const suspend = (ms: number): void => {
    nowMs += ms;
  };
  return { control, since: doubles, hangs, to, suspend };
}

/** Marks the start of a turn of agent 2, as a thread does. */
function begin(control: Int32Array, since: Float64Array, atMs: number): void {
  control[CONTROL_TURNS]++;
  control[CONTROL_CURRENT] = 3;
  since[CONTROL_SINCE_F64] = atMs;
}

test("a hung turn is reported at the first poll after its limit, counted from the turn's start", () => {
  const { control, since, hangs, to } = watched();
  to(500);
  // Just after a poll: the next poll sees the turn, and must not count from there.
  begin(control, since, 501);
  to(501 + LIMIT_MS - 1);
  expect(hangs).toEqual([]);
  to(501 + LIMIT_MS + EVERY_MS - 1);
  expect(hangs).toMatchObject([{ thread: 1, agent: 2, sinceMs: 501 }]);
});

test("the start time left by an earlier turn is not applied to a turn that recorded none", () => {
  const { control, since, hangs, to } = watched();
  begin(control, since, 10);
  to(100);
  control[CONTROL_CURRENT] = 0;
  // Much later the thread advances once more, and fails an agent whose turn was suspended.
  to(900);
  control[CONTROL_CYCLES]++;
  control[CONTROL_CURRENT] = 2;
  to(900 + LIMIT_MS - EVERY_MS);
  expect(hangs).toEqual([]);
  to(900 + LIMIT_MS + 2 * EVERY_MS);
  expect(hangs).toHaveLength(1);
});

test("only time in which the process was not suspended counts", () => {
  const { control, since, hangs, to, suspend } = watched();
  begin(control, since, 0);
  to(500);
  suspend(60_000);
  to(60_000 + LIMIT_MS - 100);
  expect(hangs).toEqual([]);
  to(60_000 + LIMIT_MS + 200);
  expect(hangs).toHaveLength(1);
});

/** An idle thread that answers the doorbell, and a watchdog that chooses its own intervals. */
function idle() {
  const plan = planThreads(options, 1, 64 * 1024);
  const control = controlOf(plan.memory.control, 1);
  const since = controlDoublesOf(plan.memory.control, 1);
  const seen = { nowMs: 1, looks: 0, hangAtMs: 0 };
  const dog = new Watchdog(plan, { nowMs: () => seen.nowMs }, 2_000, () => {
    seen.hangAtMs ||= seen.nowMs;
  });
  control[CONTROL_STATE] = ThreadState.RUNNING;
  const to = (ms: number, answers: boolean): void => {
    while (seen.nowMs < ms) {
      lieDown(control);
      const asleep = control.slice();
      seen.nowMs += dog.nextIntervalMs();
      seen.looks++;
      dog.check();
      if (answers && control.some((word, at) => word !== asleep[at])) control[CONTROL_CYCLES]++;
    }
  };
  to(10_000, true);
  return { control, since, seen, to, main: controlDoublesOf(plan.memory.control, 0) };
}

test("an idle mesh is polled twice a second, which is neither a hang nor a pause", () => {
  const { seen, to, main } = idle();
  seen.looks = 0;
  to(seen.nowMs + 60_000, true);
  expect(seen).toMatchObject({ looks: 120, hangAtMs: 0 });
  expect(stalledMs(main, 0, seen.nowMs)).toBe(0);
});

test("in an idle mesh, a turn that hangs is found as soon as in a busy one", () => {
  const { control, since, seen, to } = idle();
  const startMs = seen.nowMs + 1;
  begin(control, since, startMs);
  to(startMs + 5_000, false);
  expect(seen.hangAtMs - startMs).toBeGreaterThanOrEqual(2_000);
  expect(seen.hangAtMs - startMs).toBeLessThanOrEqual(2_080);
});

test("in an idle mesh, a thread that hangs outside a turn is found", () => {
  const { seen, to } = idle();
  const startMs = seen.nowMs;
  to(startMs + 5_000, false);
  expect(seen.hangAtMs - startMs).toBeGreaterThanOrEqual(1_000);
  expect(seen.hangAtMs - startMs).toBeLessThanOrEqual(2_580);
});

test("a thread that makes progress is left alone, whatever it does", () => {
  const { control, since, hangs, to } = watched();
  for (let atMs = 0; atMs < 3 * LIMIT_MS; atMs += EVERY_MS) {
    if (atMs % 200 === 0) begin(control, since, atMs);
    else control[CONTROL_CYCLES]++;
    to(atMs + EVERY_MS);
  }
  expect(hangs).toEqual([]);
});

test("the time in which a thread waits for a core does not count, and its hang is still found", () => {
  const { control, since, hangs, to } = watched(0.9);
  to(500);
  begin(control, since, 501);
  to(501 + 8 * LIMIT_MS);
  expect(hangs).toEqual([]);
  to(501 + 10 * LIMIT_MS + EVERY_MS);
  expect(hangs).toMatchObject([{ thread: 1, agent: 2, sinceMs: 501 }]);
});

test("waits for a core and suspensions of the process overlap, so together they cannot hide a hang", () => {
  const { control, since, hangs, to, suspend } = watched(0.5);
  to(500);
  begin(control, since, 501);
  for (let nowMs = 500; nowMs < 20 * LIMIT_MS; nowMs += 500) {
    suspend(400);
    to(nowMs + 500);
  }
  expect(hangs).not.toEqual([]);
});
