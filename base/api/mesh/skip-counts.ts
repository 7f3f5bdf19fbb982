import type { LeftOut, SkipCounts, SkipReason } from "./operation-api.ts";

/** The reasons for which an agent was not expected to act: an operator has set it aside or removed it, or it is too slow for T. */
const EXCUSED: readonly string[] = [
  "avoided",
  "frozen",
  "revoked",
  "scaling",
  "removed",
  "insufficient_lead_time",
  "person",
  "overrun",
];

/** The number of skipped agents, and of those that were expected to act. */
export function totalSkips(counts: SkipCounts): { skipped: number; unavailable: number } {
  const totals = { skipped: 0, unavailable: 0 };
  for (const [reason, count] of Object.entries(counts)) {
    totals.skipped += count;
    if (!EXCUSED.includes(reason)) totals.unavailable += count;
  }
  return totals;
}

/** The sum of several counts, reason by reason. */
export function addSkipCounts(all: readonly (SkipCounts | undefined)[]): SkipCounts {
  const sum: Partial<Record<SkipReason, number>> = {};
  for (const counts of all)
    for (const [reason, count] of Object.entries(counts ?? {}) as [SkipReason, number][])
      sum[reason] = (sum[reason] ?? 0) + count;
  return sum;
}

/** Counts in words, the largest first: `12 avoided, 3 circuit open`. */
export function describeSkips(
  counts: SkipCounts,
  format: (count: number) => string = String,
): string {
  return Object.entries(counts)
    .sort(([, one], [, other]) => other - one)
    .map(([reason, count]) => `${format(count)} ${reason.replaceAll("_", " ")}`)
    .join(", ");
}

/** `devices (3 of gpu, 2 of pi)`, with the option that selects them. */
export function describeLeftOut(leftOut: LeftOut): string {
  const counts = Object.entries(leftOut);
  const [[first]] = counts;
  const devices = counts.map(([kind, count]) => `${count} of ${kind}`).join(", ");
  const option = `remoteKinds.${counts.length === 1 ? first : "KIND"}.all`;
  return `devices (${devices}): set ${option} to true to select them, or to false to end this notice`;
}
