/** How long this node's workers need for an operation (`base/coordination/planning/worker-speed.ts`), from shared memory. */
import { firstWorkMs } from "../../base/coordination/planning/worker-speed.ts";
import {
  CONTROL_CONTENTION_F64,
  CONTROL_SEEN_SLOWDOWN_F64,
  CONTROL_START_MS_F64,
} from "../../mailbox/layout.ts";
import type { MeshPlan, ThreadView } from "./memory.ts";

type Controls = Pick<ThreadView, "threadDoubles">;
type Machine = Pick<MeshPlan, "threads" | "cores">;

/** The time that other processes add to the workers' work, as a multiple of that work. */
export function contentionOf({ threadDoubles }: Controls): number {
  return threadDoubles[0][CONTROL_CONTENTION_F64];
}

/** The time in which a worker gets a ms of processor time, ms. It shares the cores with workers and other processes. */
export function slowdownOf(machine: Machine, view: Controls): number {
  return Math.max(knownSlowdownOf(machine, view), view.threadDoubles[0][CONTROL_SEEN_SLOWDOWN_F64]);
}

/** {@link slowdownOf} as far as the system reports its causes. */
export function knownSlowdownOf({ threads, cores = threads }: Machine, view: Controls): number {
  return Math.max(1, (threads - 1) / cores) * (1 + contentionOf(view));
}

/** The processor time that a worker is expected to need for an agent that it has not measured, ms. */
export function unmeasuredWorkMs({ threadDoubles }: Controls, thread: number): number {
  return firstWorkMs(threadDoubles[thread][CONTROL_START_MS_F64]);
}

/** The time until the slowest worker begins with the last of its `agents`, without a margin, ms. */
export function workerTimeMs(machine: Machine, view: ThreadView, agents: Int32Array): number {
  const { placement, workMs, threadDoubles } = view;
  const firstMs = Float64Array.from(threadDoubles, (_, thread) => unmeasuredWorkMs(view, thread));
  const sumMs = new Float64Array(machine.threads);
  const counts = new Int32Array(machine.threads);
  for (let i = 0; i < agents.length; i++) {
    const thread = placement[agents[i]];
    sumMs[thread] += workMs[agents[i]] || firstMs[thread];
    counts[thread]++;
  }
  let longestMs = 0;
  // Main stands for other nodes. The last agent's own turn is part of its lead time.
  for (let thread = 1; thread < machine.threads; thread++)
    if (counts[thread] > 0)
      longestMs = Math.max(longestMs, sumMs[thread] * (1 - 1 / counts[thread]));
  return longestMs * slowdownOf(machine, view);
}
