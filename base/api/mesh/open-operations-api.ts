/** `mesh.operations`: the cascades and other operations that wait for their T, or run. */

import type { Verb } from "../actor/message.ts";

/** An operation that waits or runs. Its counts are as of the sectors' latest reports. */
export interface OpenOperation {
  /** Its `operationId`. */
  readonly id: string;
  /** The schedule of which it is an occurrence. */
  readonly schedule?: string;
  readonly kind: "cascade" | "scatter-gather";
  readonly verb: Verb;
  /** What it calls, if it is a call of `mesh.all` or `mesh.every`. */
  readonly call?: { readonly kind: string; readonly action: string };
  /**
   * Its selection, in at most 120 characters. Absent for one that a restart has resumed after it had begun. This and `message` are also
   * absent after the first 100 operations of another node.
   */
  readonly select?: string;
  /** Its message, or a call's arguments, printed in at most 120 characters. Absent until a schedule's function has made it. */
  readonly message?: string;
  /** T, ms since the epoch; undefined if it has none. */
  readonly arrivalMs: number | undefined;
  /** How long before T its acts run, ms; absent if they run at T. */
  readonly aheadMs?: number;
  /** "waiting" until its acts begin. */
  readonly state: "waiting" | "running";
  /** For a call of `mesh.all`, 0 until it has selected its agents, about a minute before T. */
  readonly selected: number;
  readonly ready: number;
  readonly conflict: number;
  readonly skipped: number;
  readonly acted: number;
  /** With `catchUp`, after the first pass: the agents that have yet to catch up. */
  readonly missing?: number;
  /** Whether it continues after a restart. That requires a data directory, and a verb that changes something. */
  readonly isStored: boolean;
  /** On several nodes: the name of the node that coordinates it. */
  readonly node?: string;
}

/** How an occurrence of a schedule has ended. */
export interface ScheduleOutcome {
  /** Its `operationId`. */
  readonly id: string;
  /** T, ms since the epoch. */
  readonly arrivalMs: number;
  /** The counts of its result, without the agents that caught up later. Absent if it has no result. */
  readonly result?: { readonly status: string; readonly ready: number; readonly selected: number };
  /** Why it did not run, or was cut off. Absent unless it is a miss. */
  readonly miss?: string;
}

/** What the mesh has stored of a declared schedule. */
export interface ScheduleStatus {
  readonly name: string;
  /** Its latest occurrence that has ended and was not cancelled; absent before the first. */
  readonly last?: ScheduleOutcome;
  /** Set while the schedule has run more than a day ahead of the clock. Nothing runs until this date, ms since the epoch. */
  readonly silentUntilMs?: number;
}

/** A confirmed cancellation. */
export interface CancelResult {
  readonly id: string;
  /** Agents for which it came too late: their `act` had begun, or they have none and had answered READY. */
  readonly acted: number;
}

/** The operations of `cascade`, `scatterGather` and `all` that have not ended, including those that a restart has resumed. */
export interface Operations {
  /** In the order of their T; those without one come first. */
  list(): readonly OpenOperation[];
  /**
   * Cancels an operation, whose callers reject with MESH_CANCELLED. Resolves once the cancellation is on disk. No `act` of
   * the operation begins after that, also after a restart.
   *
   * Rejects with MESH_UNKNOWN_OPERATION if no operation with this id waits or runs, and with the disk's error if the
   * cancellation cannot be stored. The operation has then ended in this process, but a restart may resume it. On several nodes,
   * rejects with MESH_NODES_APART if a node or the shared store cannot confirm it.
   */
  cancel(id: string): Promise<CancelResult>;
  /** The declared schedules, in the order of the option `schedules`. */
  schedules(): readonly ScheduleStatus[];
  /**
   * Continues a schedule from now, after a wrong clock has let it run ahead. The occurrences from now on run, even if they ran under
   * that clock. Resolves once that is stored.
   *
   * Rejects with InvalidOptionError if no schedule has this name, or if it has not run ahead of the clock. On several nodes, rejects
   * with MESH_NODES_APART if the orchestrator's node or the shared store cannot confirm it.
   */
  resetSchedule(name: string): Promise<void>;
}
