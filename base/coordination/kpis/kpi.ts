/** Key performance indicators: their names, their targets, and whether they are met. */

/** One key performance indicator of a period or of one operation. */
export interface Kpi {
  /** In snake case, such as `conflict_rate`. */
  readonly name: string;
  /** A share from 0 to 1, or ms; undefined while nothing has been measured. */
  readonly value: number | undefined;
  readonly target: number;
  /** Whether the target is a floor ("at-least") or a ceiling. */
  readonly sense: "at-least" | "at-most";
  readonly unit: "share" | "ms";
  /** Number of operations, agents, answers or incidents measured; for availability, the measured time in ms. */
  readonly count: number;
  /** Undefined while nothing has been measured. */
  readonly met: boolean | undefined;
  /**
   * For a rate over operations or agents: the share, 0 to 1, of the selected agents that those operations skipped. The
   * rate says nothing about them. Absent while nothing has been measured.
   */
  readonly skippedShare?: number;
}

/** The scope of a recovery. */
export type RecoveryScope = "agent" | "cluster" | "sector" | "worker";

/**
 * Target recovery time by scope, ms. An agent has the same target as its cluster, and a worker the same as the sectors
 * it runs.
 */
export const RECOVERY_TARGETS_MS: Readonly<Record<RecoveryScope, number>> = Object.freeze({
  agent: 300_000,
  cluster: 300_000,
  sector: 900_000,
  worker: 900_000,
});

/** Nodes exchange recoveries in this order. */
export const RECOVERY_SCOPES = Object.keys(RECOVERY_TARGETS_MS) as readonly RecoveryScope[];

/** Share of the agents that must be active for the mesh to count as available. */
export const AVAILABLE_SHARE = 0.95;

/** An indicator for which higher is better, with the value `part` / `whole`. */
export function shareAtLeast(name: string, target: number, part: number, whole: number): Kpi {
  const value = whole > 0 ? part / whole : undefined;
  const met = value === undefined ? undefined : value >= target;
  return { name, value, target, sense: "at-least", unit: "share", count: whole, met };
}

/** An indicator for which lower is better, with the value `part` / `whole`. */
export function shareAtMost(name: string, target: number, part: number, whole: number): Kpi {
  const value = whole > 0 ? part / whole : undefined;
  const met = value === undefined ? undefined : value <= target;
  return { name, value, target, sense: "at-most", unit: "share", count: whole, met };
}

/** The rate with the share of `selected` agents that were `skipped`. */
export function withSkipped(rate: Kpi, skipped: number, selected: number): Kpi {
  return selected > 0 ? { ...rate, skippedShare: skipped / selected } : rate;
}

/** An indicator for a time in ms, for which lower is better. It has no value if `count` is 0. */
export function timeAtMost(name: string, target: number, valueMs: number, count: number): Kpi {
  const value = count > 0 ? valueMs : undefined;
  const met = value === undefined ? undefined : value <= target;
  return { name, value, target, sense: "at-most", unit: "ms", count, met };
}
