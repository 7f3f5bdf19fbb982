import type { CutCounts } from "../../base/api/mesh/cut.ts";
import { Count } from "../../mailbox/layout.ts";

/** The thread's counter behind each count of a cut. */
export const COUNTERS: Readonly<Record<keyof CutCounts, number>> = {
  sent: Count.SENT,
  accepted: Count.ACCEPTED,
  handled: Count.HANDLED,
  expired: Count.EXPIRED,
  deadLettered: Count.DEAD_LETTERED,
  inFlight: Count.IN_FLIGHT,
  conflicts: Count.CONFLICTS,
  restarts: Count.RESTARTS,
  redelivered: Count.REDELIVERED,
  heartbeats: Count.HEARTBEATS,
};

/** Counts that each have the value of `countOf`. */
export function cutCounts(countOf: (name: keyof CutCounts) => number): CutCounts {
  const names = Object.keys(COUNTERS) as (keyof CutCounts)[];
  return Object.fromEntries(names.map((name) => [name, countOf(name)])) as unknown as CutCounts;
}

/** The counts of a mesh that has done nothing but accept `held` messages. */
export function countsOfHeld(held: number): CutCounts {
  return { ...cutCounts(() => 0), sent: held, accepted: held, inFlight: held };
}
