import type { MeshPlan } from "../../actors/thread/memory.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_EPOCH, CONTROL_STATE, ThreadState } from "../../mailbox/layout.ts";

/** How long the sectors of a wave may take to confirm, if each worker has a core and little work, ms. */
const TIER_MS = 200;
/** How often to check whether a replacement worker is up, ms. */
const LOOK_MS = 10;

/**
 * How long the sectors of a wave may take to confirm, ms. It grows with the workers' `slowdown`, and by the `workMs`
 * that they need for the wave, and allows twice the `roundTripMs` to other nodes. It does not grow beyond `leftMs`, after which
 * the wave would end as a plain timeout.
 */
export function sectorTierMs(
  slowdown: number,
  workMs: number,
  leftMs: number,
  roundTripMs = 0,
): number {
  return Math.max(TIER_MS, Math.min(TIER_MS * slowdown + workMs + 2 * roundTripMs, leftMs));
}

/**
 * Fails a wave if its sectors do not confirm within `limitMs`. If a worker is lost meanwhile or just before, the timeout
 * restarts once its replacement is up, so that callers need not retry because a thread died. Returns a cancel function.
 */
export function limitSectorTier(
  plan: MeshPlan,
  later: Scheduler,
  fail: () => void,
  limitMs: number,
): () => void {
  let seen = workersOf(plan);
  const look = (): void => {
    const { epochs, isComplete } = workersOf(plan);
    if (isComplete && seen.isComplete && seen.epochs === epochs) {
      fail();
      return;
    }
    seen = { epochs, isComplete };
    cancel = later(isComplete ? limitMs : LOOK_MS, look);
  };
  let cancel = later(limitMs, look);
  return () => cancel();
}

/** The total number of worker starts, and whether no worker is being replaced. */
function workersOf({ memory, threads }: MeshPlan): { epochs: number; isComplete: boolean } {
  let epochs = 0;
  let isComplete = true;
  for (let thread = 1; thread < threads; thread++) {
    const control = controlOf(memory.control, thread);
    const state = Atomics.load(control, CONTROL_STATE);
    if (state === ThreadState.LOST || state === ThreadState.STARTING) isComplete = false;
    epochs += Atomics.load(control, CONTROL_EPOCH);
  }
  return { epochs, isComplete };
}
