/** How often a failure class has occurred since the start. */
export interface FailureCount extends FailureClassEntry {
  readonly count: number;
  /** How often it exceeded what the class's automatic recovery handles. */
  readonly escalated: number;
  /** The last occurrence, ms since the epoch; absent if there was none. */
  readonly lastMs?: number;
}

/** Failure statistics of the mesh. */
export interface FailureReport {
  /** All six classes, always in the same order. */
  classes(): readonly FailureCount[];
}

/** The name of a failure class. */
export type FailureClass =
  | "TRANSIENT_NETWORK"
  | "AGENT_CRASH"
  | "IMPEDANCE_SPIKE"
  | "CONTEXT_CORRUPTION"
  | "BYZANTINE_BEHAVIOR"
  | "CASCADE_FAILURE";

/** A failure class with its detection, recovery and escalation rules. */
export interface FailureClassEntry {
  readonly class: FailureClass;
  readonly description: string;
  readonly detection: string;
  readonly recovery: string;
  readonly escalation: string;
  /** Number of occurrences at which the failure is escalated; 1 means immediately. */
  readonly escalateAt: number;
}
