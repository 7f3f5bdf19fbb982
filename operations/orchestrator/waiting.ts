import type { Gather } from "./gather.ts";

/** A T that is further away is distant, ms. The sectors have planned any nearer one, so the registry has its marks. */
const DISTANT_MS = 10_000;

/**
 * Whether an operation that has begun only waits, as one with devices does: its T is distant, and no agent has answered yet or all
 * have. Do not read its marks, because they have only a few bits of an operation's number, and so may be those of another operation.
 */
export function isWaiting(gather: Gather, nowMs: number): boolean {
  const answers = answersOf(gather);
  const isIdle = answers === 0 || answers >= gather.addressed;
  return isIdle && gather.plan.arrivalMs - nowMs > DISTANT_MS;
}

/** The agents whose turn has ended, as their sectors have reported. */
export function answersOf({ counts }: Gather): number {
  return counts.ready + counts.conflict + counts.failed;
}

/** An operation's T, or its start if that is later, ms of the mesh clock. */
export function targetMsOf({ plan }: Gather): number {
  return Math.max(plan.arrivalMs, plan.createdMs);
}

/** First the operations that run, the nearest to its T first, and then those with a distant T in its order. */
export function nearestFirst(gathers: readonly Gather[], nowMs: number): Gather[] {
  const rank = (gather: Gather): number => Number(targetMsOf(gather) - nowMs > DISTANT_MS);
  const distanceMs = (gather: Gather): number => Math.abs(targetMsOf(gather) - nowMs);
  return gathers.toReversed().sort((a, b) => rank(a) - rank(b) || distanceMs(a) - distanceMs(b));
}
