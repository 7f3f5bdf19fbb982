/** The slowdown of this node's workers (`coordination/planning/slowdown.ts`), from shared memory. */
import { slowdownOf } from "../../coordination/planning/slowdown.ts";
import { CONTROL_COLDNESS_F64, CONTROL_CONTENTION_F64 } from "../../mailbox/layout.ts";
import type { ThreadView } from "./memory.ts";

type Controls = Pick<ThreadView, "threadDoubles">;

/** The time that other processes add to the workers' work, as a multiple of that work. */
export function contentionOf({ threadDoubles }: Controls): number {
  return threadDoubles[0][CONTROL_CONTENTION_F64];
}

/** The slowdown of the slowest worker, at least 1. */
export function workerSlowdown(view: Controls): number {
  const coldness = view.threadDoubles.map((control) => control[CONTROL_COLDNESS_F64]);
  return slowdownOf(contentionOf(view), Math.max(...coldness));
}
