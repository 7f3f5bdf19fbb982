/** Types of `mesh.live`, the data for visualizations. Everything is read from shared memory on demand. */

import type { ArrivalErrorCounts } from "../../coordination/kpis/kpis.ts";
import type { OperationKind } from "../../coordination/kpis/operation-record.ts";
import type { Verb } from "../actor/message.ts";
import type { ActorRef } from "../actor/ref.ts";
import type { CircuitEvent } from "./circuit-api.ts";
import type { Frozen, ThawResult } from "./freeze-api.ts";
import type { ModeEvent } from "./mode-api.ts";

/** What a cell shows of its agent, as a byte: see {@link Live.cells}. */
export type CellColumn = "impedance" | "state" | "class" | "operation";

/** Data for charts and gauges, computed only on demand. */
export interface Live {
  /**
   * Writes one byte per agent, in index order. Throws RangeError if `into` is too short.
   *
   * - `impedance`: the score ÷ 4, 0 to 250; 254 for a vacant place; 255 for an agent that is not up.
   * - `state`: the state code, 0 to 7; 4 also for a slow agent.
   * - `class`: 0 to 5.
   * - `operation`: the {@link OperationMark} for agents of the first of {@link operations}, else 0. While all of those
   *   wait, it is of the operation that ran last.
   */
  cells(column: CellColumn, into: Uint8Array): void;
  /** At most eight open operations: first those that run, the nearest to its T or start first, then the others by T. */
  operations(): readonly LiveOperation[];
  /** Running operations that involve any of these agents. With several nodes, only those known to this node. */
  operationsOf(agents: readonly ActorRef[]): AgentOperations;
  /**
   * For each agent, the latest operation that has selected it, even if it was skipped. One that waits and has no answer
   * yet counts only if its T is within `withinMs` from now. With several nodes, an operation of
   * another node counts only for this node's agents.
   */
  latestOperationsOf(
    agents: readonly ActorRef[],
    withinMs?: number,
  ): readonly (LatestOperation | undefined)[];
  /** The time since the last cascade of this node in which any of these agents was READY, ms; undefined if there was none. */
  sinceCascadeMs(agents: readonly ActorRef[]): number | undefined;
  /** The last 60 ended operations, oldest first. */
  endedOperations(): readonly EndedOperation[];
  /**
   * The operation that has ended last, with the figures of its result: those of all its phases together. One that was cancelled
   * while it waited does not count. It is the same object until another operation has ended, or this one has its result.
   */
  lastOperation(): LastOperation | undefined;
  /** Grows by one with each operation that ends. */
  readonly endedCount: number;
  /** The load of each cluster or sector, vacant ones included, in address order. */
  loads(level: GroupLevel): readonly GroupLoad[];
  /** The load of each role in each group, in the tree's order; empty without a tree. */
  roleLoads(): readonly RoleLoad[];
  /** What has become of each schedule's occurrences, in the order of `schedules`. */
  scheduleCounts(): readonly ScheduleCounts[];
  /** The last 50 events of each name, oldest first. Incidents are not among them, because `mesh.incidents` has those. */
  recentEvents(): readonly LiveEvent[];
  /**
   * Calls `listener` with each later event, and returns the function that removes it. Unlike a listener of `mesh.on`, it
   * does not take the `operationEnded` events that wait for the app's first listener.
   */
  watchEvents(listener: (event: LiveEvent) => void): () => void;
  /** For each of the ascending `boundsMs`, how many arrivals since the start were less than that from T. */
  arrivalErrorsBelow(boundsMs: readonly number[]): ArrivalErrorCounts;
}

/** The level at which agents are aggregated. */
export type GroupLevel = "cluster" | "sector";

/** How many agents are in which state. */
export interface AgentCounts {
  readonly total: number;
  readonly active: number;
  readonly degraded: number;
  readonly offline: number;
  readonly quarantined: number;
}

/** The total load of the agents of a cluster or a sector. */
export interface GroupLoad {
  readonly address: string;
  readonly agents: AgentCounts;
  /** Agents that are handling a message or have one waiting. */
  readonly busy: number;
  /** Messages and bytes that wait in mailboxes. */
  readonly messages: number;
  readonly bytes: number;
  /**
   * Messages handled per second since this level's loads were last read. Null if the last read was over ten seconds
   * ago, and for agents on another node.
   */
  readonly handledPerS: number | null;
  readonly meanImpedance: number;
  /** Mean of latency, queued work and processing over measured agents that are up, in ms; null without any. */
  readonly meanDelayMs: number | null;
}

/** The total load of a role's agents in one group. With several nodes, it covers those that run on this node. */
export interface RoleLoad {
  readonly group: string;
  readonly role: string;
  readonly agents: number;
  readonly active: number;
  /** Messages that wait in mailboxes. */
  readonly messages: number;
  /** Restarts in this process, including those of spawned children. */
  readonly restarts: number;
}

/** The details of a {@link LiveEvent}, by its name. Most are those of `mesh.on`. */
export interface LiveEvents {
  restart: { readonly address: string; readonly restarted: number };
  workerBack: { readonly worker: string; readonly afterMs: number; readonly redelivered: number };
  circuit: CircuitEvent;
  quorumMissed: {
    readonly kind: string;
    readonly operationIds: readonly string[];
    readonly addressed: number;
    readonly ready: number;
    readonly reason: string;
  };
  mode: ModeEvent;
  frozen: Frozen;
  thawed: ThawResult;
  operationEnded: OperationEnd;
  /** An operation with `catchUp` was sent again, to `selected` agents that had missed it. */
  caughtUp: { readonly id: string; readonly ready: number; readonly selected: number };
  /** A message has become the dead letter `poison`. */
  poison: { readonly id: number; readonly target: string };
}

/** An event for a feed. It has no messages or answers. `atMs` is ms since the epoch. */
export type LiveEvent<Name extends keyof LiveEvents = keyof LiveEvents> = {
  [Each in Name]: { readonly name: Each; readonly atMs: number; readonly detail: LiveEvents[Each] };
}[Name];

/** What a feed shows of an `operationEnded`. */
export interface OperationEnd {
  readonly id: string;
  readonly schedule?: string;
  readonly result?: {
    readonly status: string;
    readonly ready: number;
    readonly selected: number;
    /** By reason. */
    readonly skippedBy?: Readonly<Partial<Record<string, number>>>;
  };
  readonly error?: Error;
}

/** The occurrences of a schedule that have ended in this process, without the cancelled ones. */
export interface ScheduleCounts {
  readonly schedule: string;
  readonly ended: number;
  /** Those that have missed their quorum, or have failed. */
  readonly missed: number;
}

/** An operation's agents, counted by status. */
export interface OperationCounts {
  readonly selected: number;
  /** Addressed, and not yet sent to. */
  readonly planned: number;
  /** TRANSIT: sent, with no answer yet. */
  readonly sent: number;
  /** READY, those that have acted included. */
  readonly ready: number;
  readonly acted: number;
  readonly conflict: number;
  readonly failed: number;
  readonly skipped: number;
}

/** A running operation. Times are ms since the epoch. */
export interface LiveOperation {
  readonly id: string;
  readonly verb: Verb;
  /** Present for an operation of `all` or `every`. */
  readonly call?: { readonly kind: string; readonly action: string };
  /** `wave` confirms by tiers; `broadcast` goes to all at once. */
  readonly strategy: "wave" | "broadcast" | "scatter-gather";
  readonly createdMs: number;
  /** T; undefined means as soon as possible. */
  readonly arrivalMs: number | undefined;
  readonly hold: boolean;
  /** T is over 10 s away, and no agent has answered or all have. Those without an outcome then count as `planned`. */
  readonly isWaiting?: true;
  readonly sectors: { readonly expected: number; readonly confirmed: number };
  readonly clusters: { readonly expected: number; readonly reached: number };
  readonly agents: OperationCounts;
}

/** The running operations that involve a set of agents. */
export interface AgentOperations {
  readonly count: number;
  /** At most eight of them, in the order of {@link Live.operations}. */
  readonly newest: readonly LiveOperation[];
}

/** The latest operation that has selected an agent. */
export interface LatestOperation {
  readonly id: string;
  /** Undefined if another node started it. */
  readonly kind: OperationKind | undefined;
  /** {@link Live.endedCount} just after its end; absent while it is open. */
  readonly endedCount?: number;
}

/** An operation that has ended. */
export interface EndedOperation extends LiveOperation {
  readonly endedMs: number;
  readonly end: "reported" | "timeout" | "gate-failed" | "aborted" | "mesh-stopped";
  /** Why an operation that has waited could not begin, such as a window that has ended. Absent if it was cancelled. */
  readonly failure?: string;
  /** Another node started the operation; this entry covers only this node's agents. */
  readonly isPart?: true;
  /** Undefined for an operation without a T. */
  readonly moments: OperationMoments | undefined;
}

/** The operation that has ended last. Its `agents.failed` includes those that have refused. */
export interface LastOperation extends EndedOperation {
  /** Absent until it has a result, and if it gets none. */
  readonly result?: {
    /** Why it has missed its quorum; absent if it has not. */
    readonly missedQuorum?: string;
    readonly refused: number;
    /** A cascade's strategy, as its caller named it. */
    readonly strategy?: string;
    /** The numbers of skipped agents with their reasons, as text; empty if none was skipped. */
    readonly skips: string;
    /** It was sent only to agents that had missed it. */
    readonly isCatchUp?: true;
  };
}

/**
 * Histograms of the times, relative to T, at which agents were sent to, were READY and acted. Bins are `binMs` wide and
 * start at `fromMs`. The first and last bins include everything out of range.
 */
export interface OperationMoments {
  readonly fromMs: number;
  readonly binMs: number;
  readonly released: readonly number[];
  readonly ready: readonly number[];
  readonly acted: readonly number[];
  /** Quantiles of |READY − T| and |acting − T|, ms; NaN without samples. */
  readonly readyError: MomentQuantiles;
  readonly actError: MomentQuantiles;
}

export interface MomentQuantiles {
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
}
