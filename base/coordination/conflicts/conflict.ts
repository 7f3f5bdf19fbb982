/**
 * Conflicts: what an agent reports, and the priority, deadline and resolution strategy that follow from it. A conflict
 * is data to store and resolve, never an exception. This module knows nothing about storage.
 */

/** The five kinds of conflict, and TASK_FAILED, with which `delegate` reports an error. That one is never logged. */
export type ConflictType =
  | "CONTEXT_DIVERGENCE"
  | "DATA_CONTRADICTION"
  | "TEMPORAL_PARADOX"
  | "CAPABILITY_MISMATCH"
  | "HASH_MISMATCH"
  | "TASK_FAILED";

/** A timestamped event, for a TEMPORAL_PARADOX. */
export interface StampedEvent {
  /** Address of the agent whose clock gave `atMs`. */
  readonly agent: string;
  /** ms since the epoch by that clock. */
  readonly atMs: number;
  readonly lamport: number;
}

/** An agent's report of a conflict: data to store and resolve, never an exception. */
export interface ConflictDetail {
  readonly type: ConflictType;
  /**
   * DATA_CONTRADICTION: the fact that the values describe, such as `account 7, balance`. Other agents that hold a value
   * for the same fact count as sources. Without it, no other agent does.
   */
  readonly about?: string;
  /** The value that the agent held. CAPABILITY_MISMATCH: the capability, or capabilities, that were needed. */
  readonly expected?: unknown;
  /** The value that the agent received. */
  readonly received?: unknown;
  /** Hash of the agent's context at that moment, in whatever form the agent keeps it. */
  readonly contextHash?: string;
  /** CONTEXT_DIVERGENCE: how many steps ago the two contexts diverged; more than 10 is urgent. */
  readonly divergenceDepth?: number;
  /** DATA_CONTRADICTION: how many agents hold one of the values; more than 100 is urgent. */
  readonly affectsAgentCount?: number;
  /** The data to quarantine. Default: the message itself. */
  readonly conflictingData?: unknown;
  /** Lamport timestamp of the received data, if its own system has one. Default: the mesh's for this turn. */
  readonly lamport?: number;
  /** Id of the message that caused the conflict. Default: the message being handled. */
  readonly causationId?: string;
  /** Ids of the messages (`ctx.envelope.messageId`) that the expected value came from. */
  readonly expectedFrom?: readonly string[];
  /** Ids of the messages that the received value came from. Default: the message being handled. */
  readonly receivedFrom?: readonly string[];
  /** TEMPORAL_PARADOX: the events whose order is inconsistent, each with its timestamps. */
  readonly events?: readonly StampedEvent[];
}

/** 0 background, 1 low, 2 medium, 3 high, 4 critical. */
export type ConflictPriority = 0 | 1 | 2 | 3 | 4;

/** The sector's coordinator is notified at this priority and above. */
export const SECTOR_PRIORITY = 3;
/** The orchestrator is also notified at this priority and above. */
export const MESH_PRIORITY = 4;

/** Contexts that diverged more steps ago than this are urgent. */
const DEEP = 10;
/** A contradiction that touches more agents than this is urgent. */
const MANY_AGENTS = 100;

/** A conflict's priority. An unknown type is medium. */
export function conflictPriority(detail: ConflictDetail): ConflictPriority {
  switch (detail.type) {
    case "CONTEXT_DIVERGENCE":
      return (detail.divergenceDepth ?? 0) > DEEP ? 3 : 2;
    case "DATA_CONTRADICTION":
      return (detail.affectsAgentCount ?? 0) > MANY_AGENTS ? 3 : 2;
    case "CAPABILITY_MISMATCH":
      return 1;
    case "TEMPORAL_PARADOX":
    case "HASH_MISMATCH":
      return 4;
    default:
      return 2;
  }
}

/** How long a conflict of each priority may wait, ms. Background conflicts have no deadline. */
export const DUE_WITHIN_MS: readonly number[] = Object.freeze([
  Number.POSITIVE_INFINITY,
  3_600_000,
  600_000,
  60_000,
  0,
]);

/** The deadline of a conflict that occurred at `atMs`, in ms of the same clock. */
export function dueMs(priority: ConflictPriority, atMs: number): number {
  return atMs + DUE_WITHIN_MS[priority];
}

/** The methods of resolving a conflict. */
export type ResolutionMethod =
  | "BRANCH_AND_RECONCILE"
  | "PROVENANCE_TRACE"
  | "CLOCK_RECONCILIATION"
  | "REROUTE"
  | "HOLD_AND_REREQUEST"
  | "HUMAN_REVIEW";

/** A resolution method and its steps. */
export interface ResolutionStrategy {
  readonly method: ResolutionMethod;
  readonly steps: readonly string[];
}

/** The resolution strategies, with the names of their steps. */
export const STRATEGIES: Readonly<Record<ResolutionMethod, ResolutionStrategy>> = Object.freeze({
  BRANCH_AND_RECONCILE: strategy("BRANCH_AND_RECONCILE", [
    "Create parallel context branches",
    "Let both branches operate independently",
    "Identify convergence points",
    "Human review of irreconcilable differences",
  ]),
  PROVENANCE_TRACE: strategy("PROVENANCE_TRACE", [
    "Trace both values to origin",
    "Identify where divergence occurred",
    "Prefer value with stronger provenance",
    "Update weaker source",
  ]),
  CLOCK_RECONCILIATION: strategy("CLOCK_RECONCILIATION", [
    "Check Lamport timestamps",
    "Verify causal ordering",
    "Identify clock drift source",
    "Rebuild causal chain",
  ]),
  REROUTE: strategy("REROUTE", [
    "Remove the capability from the agent that lacks it",
    "Give the task to an agent that has it",
  ]),
  HOLD_AND_REREQUEST: strategy("HOLD_AND_REREQUEST", [
    "Route traffic around the source",
    "Request the payload again",
    "Compare its hash with the expected hash",
    "Release the source if the hashes match",
  ]),
  HUMAN_REVIEW: strategy("HUMAN_REVIEW", ["Escalate to a person"]),
});

export const RESOLUTION_METHODS = Object.keys(STRATEGIES) as readonly ResolutionMethod[];

const METHODS = new Map<ConflictType, ResolutionMethod>([
  ["CONTEXT_DIVERGENCE", "BRANCH_AND_RECONCILE"],
  ["DATA_CONTRADICTION", "PROVENANCE_TRACE"],
  ["TEMPORAL_PARADOX", "CLOCK_RECONCILIATION"],
  ["CAPABILITY_MISMATCH", "REROUTE"],
  ["HASH_MISMATCH", "HOLD_AND_REREQUEST"],
]);

export const CONFLICT_TYPES: readonly ConflictType[] = [...METHODS.keys()];

/** The resolution strategy for this conflict's type. */
export function suggestStrategy({ type }: ConflictDetail): ResolutionStrategy {
  return STRATEGIES[METHODS.get(type) ?? "HUMAN_REVIEW"];
}

function strategy(method: ResolutionMethod, steps: readonly string[]): ResolutionStrategy {
  return Object.freeze({ method, steps: Object.freeze(steps) });
}
