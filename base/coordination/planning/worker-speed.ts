/**
 * The processor time that a worker needs for one agent of an operation: to plan its message, send it, run its turn and
 * record its answer. That number gives the work before T, the rate of sends, and a wave's time to confirm.
 */

/** The work is planned to take at least this many times as long as it was measured to. */
export const WORK_MARGIN = 1.35;
/**
 * The wider margin for agents that hold, which means that they wait for T once they are READY. An early message does them no
 * harm, so each send is planned to take this many times its measured work, if T leaves that time.
 */
export const HOLD_MARGIN = 4;
/** {@link HOLD_MARGIN} moves a chosen T to at most this long after the call, ms. {@link WORK_MARGIN} has no such limit. */
const MAX_SPARE_WAIT_MS = 500;

/** The time that a chosen T allows for `workMs` of work before agents hold, if they need `leadMs` besides, ms. */
export function timeForHeldWorkMs(workMs: number, leadMs: number): number {
  return Math.max(WORK_MARGIN * workMs, Math.min(HOLD_MARGIN * workMs, MAX_SPARE_WAIT_MS - leadMs));
}

/** The share of the way down to a lower measurement that an estimate goes in one operation. */
const FALL = 0.6;

/** A new worker needs up to this share of its own start for each agent, because V8 has not compiled their code. */
const FIRST_SHARE_OF_START = 1 / 2000;
/** Limits of that first estimate, ms. The start may have included a compiler for TypeScript. */
const MIN_FIRST_MS = 0.02;
const MAX_FIRST_MS = 0.5;

/** The least estimate, ms. 0 stands for an agent that has not been measured. */
const MIN_WORK_MS = 0.0005;

/** The time for an agent that has not been measured, on a worker whose start took `startMs` of processor time, ms. */
export function firstWorkMs(startMs: number): number {
  return Math.min(MAX_FIRST_MS, Math.max(MIN_FIRST_MS, startMs * FIRST_SHARE_OF_START));
}

/**
 * An agent's estimate after an operation that took `ratio` times as long as expected, ms. `knownMs` is 0 if the agent
 * was not measured before, and was expected to take `firstMs`. It follows a rise at once, and a fall over a few
 * operations. All agents of an operation change by the same factor, so those that were costly in a smaller one stay so.
 */
export function workAfter(knownMs: number, firstMs: number, ratio: number): number {
  const factor = ratio > 1 || knownMs === 0 ? ratio : 1 - FALL * (1 - ratio);
  return Math.max(MIN_WORK_MS, (knownMs || firstMs) * factor);
}
