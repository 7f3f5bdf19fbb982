import type { FailureClass, FailureClassEntry } from "../../supervisors/failure-classes.ts";

export type { FailureClass };

/** How often a failure class has occurred since the start. */
export interface FailureCount extends FailureClassEntry {
  readonly count: number;
  /** How often it exceeded what the class's automatic recovery handles. */
  readonly escalated: number;
  /** The last occurrence, ms of the mesh clock; absent if there was none. */
  readonly lastMs?: number;
}

/** Failure statistics of the mesh. */
export interface FailureReport {
  /** All six classes, always in the same order. */
  classes(): readonly FailureCount[];
}
