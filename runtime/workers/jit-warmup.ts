import type { MeshPlan, ThreadView } from "../../actors/thread/memory.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { shrinkHeap } from "../../base/platform/heap.ts";
import { turnOfEventLoop } from "../../base/platform/scheduler.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_ARRIVAL_F64, CONTROL_TURNS } from "../../mailbox/layout.ts";
import { isNearT } from "./warmup-gate.ts";
import { WarmUpMesh } from "./warmup-mesh.ts";

/** Number of takeovers after which V8 has compiled the recovery path, up to the answers of all agents. */
const SUCCESSIONS = 12;
/** Each takeover leaves buffers behind, and the allocator keeps as much memory as they took at their peak. */
const SUCCESSIONS_PER_COLLECTION = 4;
/** Earlier takeovers with only a few agents. They exercise every branch before anything is compiled. */
const WALKS = 10;
const AGENTS_PER_CLUSTER = 30;
/** Messages waiting per agent in a takeover with a backlog: more than a queue's initial capacity. */
const MANY = 5;

/** Real time for which the warm-up may block the thread, ms. */
const SLICE_MS = 1;
/** The warm-up's pause while the mesh is busy, ms, and the most such pauses between two slices. */
const BUSY_PAUSE_MS = 20;
const MAX_PAUSES = 5;
/** A worker is busy above this rate of turns. The first call of a named agent takes as long as fifty tells. */
const [BUSY_TURNS_PER_MS, BUSY_NAMED_TURNS_PER_MS] = [200, 4];
/** With named agents, a warm-up begins once every worker has been below this rate for longer than a wait for the store. */
const [CALM_TURNS_PER_MS, CALM_MS, CALM_PERIODS] = [0.5, 200, 3];
/** Long turns and workflows keep a thread busy with few turns, so its share of time outside waits counts too. */
const MAX_CALM_UTILIZATION = 0.25;
/** A warm-up pauses this long before a T, ms: the compiler's threads take a while to finish their jobs. */
const BEFORE_T_MS = 400;
/**
 * The most that it pauses for operations, ms, so that a steady tick does not keep it cold. Each slice between operations
 * gives one pause back.
 */
const MAX_FOR_OPERATIONS_MS = 10_000;

/**
 * Warms up the JIT of the spare thread, so that a real recovery does not wait for the compiler. The thread builds a small
 * in-memory mesh with a virtual clock and repeats crash recovery on it, a millisecond at a time, until `isOver`.
 *
 * Optimized code is valid only for the object shapes it has seen. That is why this takes `plan`, the plan of the
 * thread's real mesh, and uses many kinds of agents and messages. Resolves to the number of READY answers in the last
 * mesh that it built. It awaits `betweenSlices` after each millisecond.
 */
export async function warmUpRecovery(
  plan: MeshPlan,
  isOver: () => boolean,
  betweenSlices: () => Promise<void> = turnOfEventLoop,
): Promise<number> {
  const pause = inSlices(isOver, betweenSlices);
  const few = new WarmUpMesh(plan, 1, pause);
  for (let i = 0; i < WALKS; i++) if (await few.takeOver(MANY)) return few.readyCount;
  await few.leaveOpen();
  const mesh = new WarmUpMesh(plan, AGENTS_PER_CLUSTER, pause);
  for (let i = 0; i < SUCCESSIONS; i++) {
    if (i % SUCCESSIONS_PER_COLLECTION === 0) await shrinkHeap();
    if (await mesh.takeOver(i === 0 ? MANY : 1)) return mesh.readyCount;
  }
  await mesh.leaveOpen();
  return mesh.readyCount;
}

/** A function that yields the thread when the time slice is used up. It resolves to true when the warm-up should end. */
export function inSlices(
  isOver: () => boolean,
  between: () => Promise<void>,
): () => Promise<boolean> {
  let sinceMs = systemClock.nowMs();
  return async () => {
    if (systemClock.nowMs() - sinceMs < SLICE_MS) return false;
    await between();
    sinceMs = systemClock.nowMs();
    return isOver();
  };
}

/** Whether the T of one of this thread's operations is near, or has passed. */
export function hasReachedT({ controlDoubles }: ThreadView): boolean {
  const arrivalMs = controlDoubles[CONTROL_ARRIVAL_F64];
  return arrivalMs > 0 && arrivalMs - systemClock.nowMs() < BEFORE_T_MS;
}

/**
 * What a thread awaits between the slices of its warm-up: up to 100 ms while a worker is busy. At full speed,
 * the warm-up and its compiler threads take a whole core for seconds. Under a moderate load it does not wait, so that
 * the spare is soon ready for a crash. It also waits around an operation's T, when the workers need every core.
 */
export function yieldToWorkers(
  plan: MeshPlan,
  clock: Clock = systemClock,
  beforeMs: number = BEFORE_T_MS,
): () => Promise<void> {
  const busyRate = plan.topology.named ? BUSY_NAMED_TURNS_PER_MS : BUSY_TURNS_PER_MS;
  const isBusy = busyMeter(plan, clock, busyRate);
  const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, BUSY_PAUSE_MS));
  let leftMs = MAX_FOR_OPERATIONS_MS;
  return async () => {
    for (let pauses = 0; pauses < MAX_PAUSES && isBusy(); pauses++) await pause();
    let isNear = isNearT(plan, clock.nowMs(), beforeMs);
    if (!isNear) leftMs = Math.min(MAX_FOR_OPERATIONS_MS, leftMs + BUSY_PAUSE_MS);
    for (; isNear && leftMs > 0; leftMs -= BUSY_PAUSE_MS) {
      await pause();
      isBusy();
      isNear = isNearT(plan, clock.nowMs(), beforeMs);
    }
    await turnOfEventLoop();
  };
}

/**
 * Resolves when no worker is busy, or `isUrgent`. Busy named agents compile their own code, and a second mesh on their
 * thread would make V8 discard it. Does not keep the thread alive.
 */
export async function untilCalm(
  plan: MeshPlan,
  isUrgent: () => boolean,
  utilization: () => number = utilizationMeter(),
): Promise<void> {
  const isBusy = busyMeter(plan, systemClock, CALM_TURNS_PER_MS);
  let calm = 0;
  do {
    await new Promise((resolve) => setTimeout(resolve, CALM_MS).unref());
    const hasLongTurns = utilization() > MAX_CALM_UTILIZATION;
    calm = isBusy() || hasLongTurns ? 0 : calm + 1;
  } while (calm < CALM_PERIODS && !isUrgent());
}

/** A function that gives the share of the time since its last call in which this thread did not wait. */
function utilizationMeter(): () => number {
  let last = performance.eventLoopUtilization();
  return () => {
    const before = last;
    last = performance.eventLoopUtilization();
    return performance.eventLoopUtilization(last, before).utilization;
  };
}

function workersOf({ threads }: MeshPlan): number[] {
  return Array.from({ length: threads - 1 }, (_, worker) => worker + 1);
}

/** A function that tells whether a worker has had more than `busyRate` turns a ms since its last call. */
function busyMeter(plan: MeshPlan, clock: Clock, busyRate: number): () => boolean {
  const controls = workersOf(plan).map((worker) => controlOf(plan.memory.control, worker));
  const readTurns = () => ({
    atMs: clock.nowMs(),
    turns: controls.map((control) => Atomics.load(control, CONTROL_TURNS)),
  });
  let last = readTurns();
  return () => {
    const before = last;
    last = readTurns();
    const most = busyRate * (last.atMs - before.atMs);
    // The counters wrap around.
    return last.turns.some((turns, worker) => ((turns - before.turns[worker]) | 0) > most);
  };
}
