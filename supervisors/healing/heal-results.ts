import type { HealResult } from "../../base/api/services/heal-api.ts";

/** Maximum findings, and maximum failures, listed in a result. */
export const MAX_LISTED = 1000;

/** Combines the results of the parts of `target`. Without any, it is healthy. */
export function healedTogether(
  target: string,
  all: readonly HealResult[],
  dryRun: boolean,
): HealResult {
  const sum = (of: "found" | "restarted" | "replaced"): number =>
    all.reduce((total, result) => total + result[of], 0);
  return {
    target,
    dryRun,
    plan: all.flatMap(({ plan }) => plan).slice(0, MAX_LISTED),
    found: sum("found"),
    restarted: sum("restarted"),
    replaced: sum("replaced"),
    workers: all.flatMap(({ workers }) => workers),
    contexts: all.flatMap(({ contexts }) => contexts),
    broughtHome: all.flatMap(({ broughtHome }) => broughtHome),
    // The global breaker is open on every node, so deduplicate.
    circuits: [...new Set(all.flatMap(({ circuits }) => circuits))],
    failed: all.flatMap(({ failed }) => failed).slice(0, MAX_LISTED),
    healthy: all.every(({ healthy }) => healthy),
    elapsedMs: all.reduce((most, { elapsedMs }) => Math.max(most, elapsedMs), 0),
  };
}
