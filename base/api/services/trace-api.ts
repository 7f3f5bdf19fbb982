import type { Verb } from "../actor/message.ts";
import type { RecordedOperation } from "./conflict-log.ts";
import type { EndedOperation, LiveOperation } from "./live-api.ts";

export type { RecordedOperation };

/** One message of a causal chain. */
export interface Hop {
  /** The sender and the sequence number from its thread: `sector-1/cluster-2/agent-3#4711`. */
  readonly messageId: string;
  /** Address of its sender, or `outside`. */
  readonly from: string;
  readonly to: string;
  /** When it was sent, ms since the epoch. */
  readonly sentMs: number;
  /** Time since the causing message was sent, ms: its transit, queueing and turn. 0 for the first hop. */
  readonly afterMs: number;
}

/** The causes and effects of a message. */
export interface Trace {
  /** The requested message id or address. */
  readonly target: string;
  /** From the first message of the chain to the requested one, or to the last one sent to the agent. */
  readonly hops: readonly Hop[];
  /** True if the first hop had no cause; false if its cause is no longer recorded. */
  readonly reachedOrigin: boolean;
  /** The earliest messages that its turn sent; bounded. */
  readonly effects: readonly Hop[];
  /** Time from the first hop to the last, excluding effects, ms. */
  readonly elapsedMs: number;
}

/**
 * An agent's outcome in an operation. `planned`: not yet sent to. `transit`: sent to, with no answer. `acted`: was
 * READY and has acted at T.
 */
export type PathOutcome =
  "planned" | "transit" | "ready" | "acted" | "conflict" | "failed" | "skipped";

/** An operation at one cluster's lead. Times are ms since the epoch, absent where they are not known. */
export interface ClusterHop {
  readonly address: string;
  /** Agents that were selected, and those that were READY. */
  readonly agents: number;
  readonly ready: number;
  /** When the first of its agents was sent to. */
  readonly sentMs?: number;
  /** When the last answer, READY or CONFLICT, was given. */
  readonly foldedMs?: number;
  /** When the last agent acted. */
  readonly actedMs?: number;
}

/** An operation at one sector's coordinator. */
export interface SectorHop extends ClusterHop {
  /** When it received the operation from the orchestrator. */
  readonly takenMs?: number;
  /** When its leads had their parts; for a wave, that is after the gate opened. */
  readonly plannedMs?: number;
  /** When it sent its final report; `arrivedMs` is when the orchestrator received that. */
  readonly reportedMs?: number;
  readonly arrivedMs?: number;
}

/** The path of an operation to one agent and back: orchestrator, sector, cluster, agent. */
export interface AgentPath {
  readonly address: string;
  /** `kind:key`, for a named agent that is still in memory on this node. */
  readonly name?: string;
  readonly outcome: PathOutcome;
  readonly sector: SectorHop;
  readonly cluster: ClusterHop;
  /** The planned send time; only for operations with a T. */
  readonly plannedMs?: number;
  readonly sentMs?: number;
  /** When it was READY, or in CONFLICT. */
  readonly readyMs?: number;
  readonly actedMs?: number;
}

/** The trace of an operation down the tree and back. Times are ms since the epoch. */
export interface OperationTrace {
  readonly operationId: string;
  /** The trace is partial, because the node that started the operation does not answer. */
  readonly isPart?: true;
  readonly verb: Verb;
  readonly strategy: LiveOperation["strategy"];
  /** `running`, or how it ended. */
  readonly state: "running" | EndedOperation["end"];
  readonly createdMs: number;
  /** T; absent means as soon as possible. */
  readonly arrivalMs?: number;
  /** When enough sectors of a wave had confirmed. */
  readonly gateMs?: number;
  readonly endedMs?: number;
  readonly selected: number;
  readonly ready: number;
  readonly sectors: number;
  readonly clusters: number;
  /**
   * Whether per-agent times are available. A sector sends them with its final report. A broadcast has none, and they
   * are the first data to be dropped for old operations.
   */
  readonly agentTimes: boolean;
  /** Total number of paths; `paths` lists only the slowest. */
  readonly total: number;
  /** Agents without an answer first, then the others from latest to earliest READY, then the skipped. */
  readonly paths: readonly AgentPath[];
}

/** Options of `mesh.traces.operation`. */
export interface OperationTraceOptions {
  /** Maximum number of agent paths, 1 to 10,000. Default 20. */
  readonly limit?: number;
  /** Only agents under this address. */
  readonly within?: string;
}

/**
 * Causal traces, based on the last 16,384 sends of each thread.
 *
 * Answers, and the messages of operations and broadcasts, are not in a message's chain.
 */
export interface Traces {
  /**
   * The causal chain, across nodes, of the message with this id or of the last message sent to this address. Reads
   * shared memory and involves no agent. UnknownActorError if `target` is neither an id nor an address, MESH_NOT_TRACED
   * if no record of it is left.
   */
  of(target: string): Promise<Trace>;
  /**
   * Traces a running operation or one of the last 60 that ended, by its `operationId`, or `last` for the newest. For a
   * retried operation, traces the latest attempt. MESH_NOT_TRACED if no record of it is left; UnknownActorError or
   * InvalidOptionError for invalid options.
   */
  operation(operationId: string, options?: OperationTraceOptions): Promise<OperationTrace>;
  /**
   * Up to `limit` operation results (1 to 10,000, default 50), newest first. With a `store`, covers all ended
   * operations of every node that shares it; otherwise the last 60 of each node. MESH_STORE if the store is
   * unreachable.
   */
  history(limit?: number): Promise<readonly RecordedOperation[]>;
}
