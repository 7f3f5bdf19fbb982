/**
 * Decides whether enough agents are READY to proceed: enough +1, few −1 and few 0. Rates are shares of the agents
 * that were expected to act, not of those that answered, so an agent that is silent or down counts against the quorum.
 */
import { share } from "../primitives/check.ts";

/** Outcomes of the addressed agents. Those neither READY nor in CONFLICT are in TRANSIT. */
export interface QuorumCounts {
  readonly addressed: number;
  readonly ready: number;
  readonly conflict: number;
  /** Of those in TRANSIT, the agents that failed or refused. It changes only the reason and the recommendation. Default 0. */
  readonly failed?: number;
  /** Agents that were selected and not addressed. Default 0. */
  readonly skipped?: number;
  /** Of those skipped, the agents that were expected to act: they were down, or behind a breaker. Default 0. */
  readonly unavailable?: number;
  /** The number of people skipped because T was too soon. It changes only the recommendation. Default 0. */
  readonly skippedPeople?: number;
}

/** The values of {@link QuorumOf}, the default first. */
export const QUORUM_BASES = ["expected", "addressed", "selected"] as const;
/**
 * The agents that a quorum is a share of. "selected": all of them. "expected": all but those that an operator has set aside or
 * removed, or that are too slow for T. "addressed": those that got the message.
 */
export type QuorumOf = (typeof QUORUM_BASES)[number];

/** Shares from 0 to 1. */
export interface QuorumThresholds {
  /** Minimum share READY. Default 0.95. */
  readonly requiredReadyRate?: number;
  /** Maximum share in CONFLICT. Default 0.05. */
  readonly maxConflictRate?: number;
  /** Share in TRANSIT above which the decision is to wait. Default 0.1. */
  readonly maxTransitRate?: number;
  /** The agents that `requiredReadyRate` is a share of. Default "expected". */
  readonly quorumOf?: QuorumOf;
}

interface Counted {
  readonly readyCount: number;
  readonly conflictCount: number;
  readonly transitCount: number;
  /** 0 to 1: the READY share minus half the CONFLICT share. */
  readonly confidence: number;
}

/** The decision, with a reason unless it is to proceed. */
export type QuorumDecision =
  | (Counted & { readonly achieved: true; readonly decision: "PROCEED" })
  | (Counted & {
      readonly achieved: false;
      readonly decision: "WAIT" | "RESOLVE_CONFLICTS" | "RETRY";
      readonly reason: string;
      readonly recommendation: string;
      /** Why the operation ran out of time, if it did. */
      readonly cause?: "workers" | "acts" | "disk" | "agents" | "freeze" | "node" | "lease";
      /** The time from the call to T that would have sufficed, ms. Absent if the operation has not shown it. */
      readonly wouldNeedMs?: number;
    });

/**
 * Decides an operation's quorum. Throws RangeError if no agent was addressed, there are more outcomes than agents, or a
 * threshold is outside 0 to 1.
 */
export function decideQuorum(
  counts: QuorumCounts,
  thresholds: QuorumThresholds = {},
): QuorumDecision {
  const { addressed, ready, conflict } = counts;
  const requiredReadyRate = share("requiredReadyRate", thresholds.requiredReadyRate ?? 0.95);
  const maxConflictRate = share("maxConflictRate", thresholds.maxConflictRate ?? 0.05);
  const maxTransitRate = share("maxTransitRate", thresholds.maxTransitRate ?? 0.1);
  if (!(addressed > 0)) throw new RangeError(`addressed: expected at least 1, got ${addressed}`);
  const transit = addressed - ready - conflict;
  if (!(ready >= 0 && conflict >= 0 && transit >= 0)) {
    throw new RangeError(
      `ready and conflict: expected 0 or more and at most ${addressed} together, got ${ready} and ${conflict}`,
    );
  }
  const skipped = skipsAgainstQuorum(counts, thresholds.quorumOf);
  const readyRate = ready / (addressed + skipped);
  const conflictRate = conflict / addressed;
  const counted: Counted = {
    readyCount: ready,
    conflictCount: conflict,
    transitCount: transit,
    confidence: Math.max(0, readyRate - conflictRate * 0.5),
  };
  const enough = readyRate >= requiredReadyRate;
  if (enough && conflictRate <= maxConflictRate)
    return { ...counted, achieved: true, decision: "PROCEED" };
  const missed = (
    decision: "WAIT" | "RESOLVE_CONFLICTS" | "RETRY",
    reason: string,
    recommendation: string,
  ): QuorumDecision => ({ ...counted, achieved: false, decision, reason, recommendation });
  const required = `${percent(requiredReadyRate)} are required`;
  if (!enough && skipped > 0 && skipped >= addressed - ready) {
    const reason = `${percent(readyRate)} of the ${thresholds.quorumOf ?? "expected"} agents are ready, ${required}; ${skipped} skipped`;
    const selected = addressed + skipped;
    const people = thresholds.quorumOf === "selected" ? (counts.skippedPeople ?? 0) : 0;
    const needsPeople = (selected - people) / selected < requiredReadyRate;
    const recommendation = needsPeople
      ? "the quorum needs people, who take minutes: ask them separately and leave them out of the selection, or count the quorum of the addressed agents"
      : "see why they were skipped, and retry with a later T or when they are back";
    return missed("RETRY", reason, recommendation);
  }
  const shouldWait = !enough && transit / addressed > maxTransitRate;
  if (!shouldWait && conflictRate > maxConflictRate) {
    const reason = `the conflict rate ${percent(conflictRate)} exceeds ${percent(maxConflictRate)}`;
    return missed("RESOLVE_CONFLICTS", reason, "run conflict resolution before proceeding");
  }
  const { failed = 0 } = counts;
  // Neither more time nor better timing would help these.
  if (2 * failed > addressed - ready) {
    const reason = `${percent(failed / addressed)} of the agents failed or refused`;
    return missed(shouldWait ? "WAIT" : "RETRY", reason, "fix the cause of their errors first");
  }
  if (shouldWait) {
    const reason = `${percent(transit / addressed)} of the agents are still in transit`;
    return missed("WAIT", reason, "extend the arrival window");
  }
  const reason = `${percent(readyRate)} of the agents are ready, ${required}`;
  return missed("RETRY", reason, "retry with adjusted impedance compensation");
}

/** The number of skipped agents that count against a quorum of this base. */
export function skipsAgainstQuorum(
  { skipped = 0, unavailable = 0 }: Pick<QuorumCounts, "skipped" | "unavailable">,
  quorumOf: QuorumOf = "expected",
): number {
  if (quorumOf === "addressed") return 0;
  return quorumOf === "selected" ? skipped : unavailable;
}

function percent(rate: number): string {
  return `${(rate * 100).toFixed(1)}%`;
}
