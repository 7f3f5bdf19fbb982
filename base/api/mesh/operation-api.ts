/** Options and results of multi-agent operations: `mesh.scatterGather`, `mesh.cascade` and related methods. */

import type { ArrivalTime } from "../../coordination/planning/arrival-time.ts";
import type { QuorumDecision, QuorumOf } from "../../coordination/planning/quorum.ts";
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { Priority } from "../actor/context.ts";
import type { MeshMessage, Verb } from "../actor/message.ts";
import type { RefusalReason } from "../actor/refusal.ts";
import type { Answer, ConflictDetail, Trinary } from "../actor/result.ts";
import type {
  ActingSummary,
  AgentPlan,
  ErrorSummary,
  LeftOut,
  SkipCounts,
  SkipReason,
} from "../operation/prediction.ts";

export type * from "../actor/delegation.ts";
export type * from "../operation/prediction.ts";
export type * from "./open-operations-api.ts";

/**
 * `all`, an address, a role or group of the tree, a role within a cluster or group (`feeder-2/charger`), an impedance class
 * or a capability. A list selects the agents that any of its entries selects. To keep a list in a variable of an option type,
 * write `GatherOptions<AgentSelection>`.
 */
export type AgentSelection = string | readonly string[];

/** One coordinated action of many agents. */
export interface Operation<Payload = unknown> {
  /**
   * Becomes the `operationId`: 1 to 128 characters, without spaces or control characters. Default: a generated id.
   *
   * A call with the id of an operation that waits or runs joins it and gets its result, also after a restart. The `signal` of
   * any caller cancels it. Another payload, verb, date, selection or option is refused with MESH_OPERATION_EXISTS; a delay such
   * as "in 10m" is not compared. An id is remembered with its date until 24 hours after T: repeating the call then rejects with
   * MESH_NOBODY_IN_TIME, or after `operations.cancel` with MESH_CANCELLED.
   */
  readonly id?: string;
  readonly payload: Payload;
  /** What the message asks the agents to do. Default "sync". */
  readonly verb?: Verb;
  /**
   * T, the moment by which the agents should be READY. Default "earliest-quorum".
   *
   * An agent that would have had to be sent to before the operation started is skipped, unless it has been measured
   * fewer than three times and is not a person. The operation rejects with MESH_NOBODY_IN_TIME when all are skipped or
   * T has passed, and with MESH_NOBODY when no agent can be reached.
   */
  readonly at?: ArrivalTime;
  /** Probability with which each agent should be READY by T, 0.5 to 0.999. Default 0.95. */
  readonly readyBy?: number;
  /**
   * Whether agents that are READY early hold their result and act exactly at T (their behavior's `act`). Agents that
   * are READY after T act immediately. Default: true unless `at` is "now".
   *
   * A holding agent handles other messages meanwhile. `act` runs as a priority-3 turn; if it throws the agent has
   * failed, and if it returns CONFLICT so is the outcome. There are at least 100 ms to act, however short the window.
   * After a crash of the process, a READY agent without `snapshot` receives the message again, and repeats that turn's
   * durable sends.
   */
  readonly hold?: boolean;
  /**
   * Runs the acts this long before T, ms: 0 to 5,000. Their tells and events wait at their receivers, and are delivered at T.
   * Everything else that an act does happens early, so a cancellation or a freeze must come before the acts. Default 0.
   *
   * It requires a T and `hold`. A selection with named agents, devices or adapters is refused with MESH_UNSUPPORTED.
   */
  readonly aheadMs?: number;
  /** The message's priority, from 0 (background) to 3 (critical). Default 1. */
  readonly priority?: Priority;
  /**
   * No turn begins later than this after the start of the operation, ms. If T is later than that, nothing is sent
   * (`MESH_NOBODY_IN_TIME`). Default: the deadline.
   */
  readonly ttlMs?: number;
  /** Complexity of the payload relative to a typical one. Default 1. */
  readonly payloadWeight?: number;
  /**
   * Only agents with all of these are addressed; an agent that lacks one answers CAPABILITY_MISMATCH.
   *
   * Checked at selection and again by the sector, so an agent that has lost one in between is in CONFLICT.
   */
  readonly requiresCapabilities?: readonly string[];
  /** An id that groups related messages. Default: the message's own id. */
  readonly correlationId?: string;
  readonly causationId?: string;
  /** The outcome that the sender expects, as shown in the message. Default 1 (READY). */
  readonly trinaryExpectation?: Trinary;
  /**
   * Whether a second attempt may run while the first is in progress (hedging). Default: depends on the verb.
   *
   * After T, an idle agent of the same cluster and class that was READY tries once for each straggler, and the first
   * answer counts. With `hold` it also runs `act` for the straggler, so both may act. Its conflict or failure is not
   * held against the straggler.
   */
  readonly idempotent?: boolean;
}

export interface GatherOptions<Select extends AgentSelection = string> {
  /**
   * Default: all. With a T that is a date or a delay, the agents are selected shortly before T, and the routes and states at each
   * agent's send decide whether it is skipped. A selection with devices or services is made at the call.
   */
  readonly select?: Select;
  /**
   * A skipped agent acts as soon as it is available, if the window is still open: once, and in the order of T. It requires a T that
   * is a date or a delay. With an `id`, that date may have passed. The result comes after the first pass, and its `resume` is
   * refused. Default false.
   */
  readonly catchUp?: boolean;
  /**
   * An agent counts if it is READY within this time of T, ms. Default 500. Devices get an extra 1 ms per eight devices
   * to report.
   */
  readonly windowMs?: number;
  /** Share of the agents that must be READY, 0 to 1. Default 0.95. */
  readonly quorum?: number;
  /**
   * The agents that `quorum` is a share of. By default, "expected", agents that are down or behind a breaker count against it, and
   * those that an operator has set aside or that are too slow for T do not. With "addressed", no skipped agent does. With
   * "selected", all do, and "earliest-quorum" leaves time for the slowest agent.
   */
  readonly quorumOf?: QuorumOf;
  /** Maximum share of the agents that may be in CONFLICT, 0 to 1. Default 0.05. */
  readonly maxConflictRate?: number;
  /**
   * Maximum share of the agents in TRANSIT for which the quorum decision is RETRY. Above it, it is WAIT. Default 0.1.
   */
  readonly maxTransitRate?: number;
  /**
   * Timeout, ms from now; for priority-first, per class from the start of its phase. Default: until T plus the window,
   * or 5,000 without a T. If T is after the timeout, nothing is sent (`MESH_NOBODY_IN_TIME`).
   */
  readonly timeoutMs?: number;
  /**
   * Cancels the operation, and the call rejects once that is on disk. Unsent copies are not sent and holding agents do not
   * act; turns that have begun or already wait in a mailbox still run.
   */
  readonly signal?: AbortSignal;
  /**
   * Gathers the agents' answer values as well as their states. Default false.
   *
   * Answers and conflict details are dropped while 64 MiB of answers wait on a worker; the counts stay exact.
   */
  readonly answers?: boolean;
  /**
   * The question has one right answer. An agent is quarantined (BYZANTINE_BEHAVIOR) if it contradicts a majority of at
   * least three peers and two thirds of those that answered. Default false. Implies `answers`.
   *
   * Answers are compared by value, whatever the order of their keys. One nested over 200 levels deep is not compared.
   */
  readonly oneTruth?: boolean;
  /**
   * Called as the operation progresses. If it throws, the operation still runs to its end and then rejects with that
   * error.
   */
  readonly onProgress?: (progress: OperationProgress) => void;
}

export interface OperationProgress {
  readonly tier: "sectors" | "agents";
  /** Sectors that have sent their final report. */
  readonly sectors: number;
  readonly ready: number;
  readonly conflict: number;
  readonly failed: number;
  readonly skipped: number;
  readonly addressed: number;
}

/** The outcome of an operation at one agent. Times are relative to T, ms; negative is early. */
export interface AgentOutcome {
  readonly address: string;
  /** `kind:key`, for a named agent that is still in memory on this node. */
  readonly name?: string;
  readonly state: Trinary;
  readonly skipped: boolean;
  /** Why it was skipped; absent when it was not. */
  readonly reason?: SkipReason;
  readonly readyErrorMs?: number;
  readonly actErrorMs?: number;
  /** The handler threw. */
  readonly failed: boolean;
  /** The handler called `refuse`; the state is 0. */
  readonly refusal?: RefusalReason;
  /** The agent's answer; only with `answers: true`. */
  readonly value?: unknown;
}

/** An agent that refused an operation, and why. */
export interface RefusalReport extends RefusalReason {
  readonly address: string;
}

export interface ConflictReport {
  readonly address: string;
  /** `kind:key`, for a named agent that is still in memory on this node. */
  readonly name?: string;
  readonly detail: ConflictDetail;
}

/** The result of a scatter-gather. */
export interface GatherResult {
  readonly status: "SUCCESS" | "PARTIAL";
  readonly operationId: string;
  /** The message as sent, with the whole plan in `compensationApplied` (built on access). */
  readonly message: MeshMessage;
  /** T, ms since the epoch by the wall clock; undefined when there was none (`at: "now"`). */
  readonly arrivalMs: number | undefined;
  /** Agents that match the selection and have the required capabilities. For `resume()`: those not yet done. */
  readonly selected: number;
  /** Selected agents that it was sent to. `addressed + skipped = selected`. */
  readonly addressed: number;
  readonly ready: number;
  readonly conflict: number;
  /** Addressed and neither READY nor in CONFLICT by the end; includes `failed` and `refused`. */
  readonly transit: number;
  readonly failed: number;
  /** Agents whose handler called `refuse`. */
  readonly refused: number;
  /** The agents that refused. After the first 10,000, their messages are omitted. */
  readonly refusals: readonly RefusalReport[];
  /** Number of agents that were selected but not sent to. */
  readonly skipped: number;
  /** Number of skipped agents by reason; `outcomes()` names the agents. */
  readonly skippedBy: SkipCounts;
  /** The devices that the selection left out; absent if there are none. */
  readonly leftOut?: LeftOut;
  /** Agents that are known to have acted ÷ selected, 0 to 1. Without `hold`, an agent has acted when it is READY. */
  readonly coverage: number;
  /** READY ÷ addressed. */
  readonly responseRate: number;
  /**
   * Whether the quorum was achieved, and if not, what to do. For priority-first: achieved if every class met its
   * quorum, else the decision for the first class that missed.
   */
  readonly quorum: QuorumDecision;
  /** How far from T the agents became READY. */
  readonly arrival: ErrorSummary;
  /** How far from T the agents acted, with `hold`. It lacks the sectors whose final report came too late; `coverage` has them. */
  readonly acting: ActingSummary;
  /** Actual − planned send time: the delay that the runtime adds. */
  readonly release: ErrorSummary;
  /** Mean time that agents were READY before T, ms. */
  readonly idleMs: number;
  readonly elapsedMs: number;
  /** From the start until the quorum was known to be READY (and T had come), ms; undefined when it never was. */
  readonly quorumMs: number | undefined;
  /** Quantiles of the time from sending to READY, ms. */
  readonly latency: { readonly p50: number; readonly p95: number; readonly p99: number };
  readonly conflicts: readonly ConflictReport[];
  /** The plan by agent, skipped ones included. */
  plan(): Iterable<AgentPlan>;
  outcomes(): Iterable<AgentOutcome>;
  /**
   * Retries, under the same id, the agents that were neither READY nor in CONFLICT. Agents that are done are not asked
   * twice. Agents that were READY but had no time to act now act. Agents that a later operation has reached are left out, unless
   * that one only observes.
   *
   * An agent that is still working on an earlier attempt, or has finished it since, is not asked again: its outcome
   * counts, without its answer. Each worker remembers this for its newest 10,000 sector parts, until it dies; it does
   * not follow a sector to another node. The operating mode and the routes apply as to a new scatter-gather.
   */
  resume(options?: ResumeOptions): Promise<GatherResult>;
}

export interface ResumeOptions {
  readonly at?: ArrivalTime;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

export type CascadeStrategy = "wave" | "parallel" | "priority-first";

export interface CascadeOptions<Select extends AgentSelection = string>
  extends Omit<GatherOptions<Select>, "quorum"> {
  /**
   * Default "wave".
   *
   * - `wave`: 98% of the sectors must confirm in time, or it ends as FAILED_AT_SECTOR and no agent receives it. The
   *   limit is 200 ms, and longer while the workers are cold or short of processor time.
   * - `parallel`: no confirmation.
   * - `priority-first`: classes D, C, B, A and E in turn, with quorums of .99, .98, .95, .90 and .85. A class that
   *   misses is degraded, and the next still runs. The first acts at T, and each later one as soon as its quorum can,
   *   under the routes and mode of that moment. People are skipped. Agents that only the default class mix labels
   *   CLASS_F_HUMAN are timed like class C and come last, with .85.
   */
  readonly strategy?: CascadeStrategy;
  /**
   * Share of the agents that must be READY. Default 0.95 for wave and 0.90 for parallel. For priority-first it applies
   * to each class, and defaults to that class's own quorum.
   */
  readonly quorum?: number;
  /**
   * For priority-first: the time that selected people (class F) have to answer, ms. They are asked immediately and the
   * cascade does not wait for them: see `people` in the result. With this option there is a result even if no other
   * agent can be READY in time. Default: people are not asked.
   *
   * An agent of CLASS_F_HUMAN is a person only by choice: `topology.classes`, the `human` or `trace` kind, or a
   * separate module for that class. If only people are selected, the cascade rejects with MESH_NOBODY.
   */
  readonly peopleTimeoutMs?: number;
}

/** How many members of a tier were reached, and when the last one confirmed, ms after the start. */
export interface TierReceipt {
  readonly expected: number;
  readonly reached: number;
  readonly elapsedMs: number;
}

/** One phase of a priority-first cascade. */
export interface CascadePhase {
  readonly class: ImpedanceClass;
  readonly threshold: number;
  readonly result: GatherResult;
  readonly degraded: boolean;
}

export interface CascadeResult extends Omit<GatherResult, "status"> {
  readonly status: "SUCCESS" | "PARTIAL" | "FAILED_AT_SECTOR";
  readonly strategy: CascadeStrategy;
  readonly sectors: TierReceipt;
  readonly clusters: TierReceipt;
  readonly agents: TierReceipt;
  /** The phases of a priority-first cascade, in order; empty for other strategies. */
  readonly phases: readonly CascadePhase[];
  /** The result for the people who were asked, settled by their own deadline; undefined if none were asked. */
  readonly people: Promise<GatherResult> | undefined;
}

export interface ForecastOptions<Select extends AgentSelection = string> {
  readonly select?: Select;
  readonly quorum?: number;
  /** As in {@link GatherOptions}. */
  readonly quorumOf?: QuorumOf;
  /** READY within this time of T counts for the quorum, ms. Default 500. */
  readonly windowMs?: number;
  /** Maximum number of skipped agents that are listed. Default 100. */
  readonly limit?: number;
}

/** Selects a sample of agents to ask. */
export interface AskSelection<Select extends AgentSelection = string> {
  /** The agents to sample from. */
  readonly select?: Select;
  readonly capability?: string;
  /** Size of the random sample. Default 100. */
  readonly sample?: number;
  /**
   * The question has one right answer. An agent is quarantined (BYZANTINE_BEHAVIOR) if it contradicts a majority of at
   * least three peers and two thirds of those that answered. Default false.
   */
  readonly oneTruth?: boolean;
}

/** Answers grouped by value, the largest group first. */
export interface AskGroups<Value = unknown> {
  readonly asked: number;
  /** The devices that the selection left out; absent if there are none. */
  readonly leftOut?: LeftOut;
  /** The addresses or names of the agents that `oneTruth` quarantines; absent if there are none. */
  readonly quarantined?: readonly string[];
  readonly responses: number;
  readonly groups: readonly {
    readonly count: number;
    /** An error has a `code` when it is a refusal. */
    readonly outcome: Answer<Value> | { readonly error: string; readonly code?: string };
    /** Addresses of up to ten agents of the group. */
    readonly agents: readonly string[];
  }[];
}

/** A stage that calls an action with the previous stage's result as its argument, and passes on the action's result. */
export interface ActionStage {
  /** `kind:key`, which gets a direct call, or `kind:*` for the best of the kind's active agents. */
  readonly to: string;
  readonly action: string;
}

/** An action, or the address, class or capability of an agent that gets the previous answer as its message. */
export type PipelineStage = string | ActionStage;

export interface PipelineOptions {
  /**
   * Timeout of the whole pipeline, ms. Default 5,000.
   *
   * When it runs out the result is TRANSIT, with the stages that were completed.
   */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

export interface PipelineResult<Value = unknown> {
  readonly answer: Answer<Value>;
  readonly stages: readonly {
    readonly agent: string;
    readonly state: Trinary;
    readonly elapsedMs: number;
  }[];
  readonly elapsedMs: number;
}

/**
 * Which agents traffic is routed around. Those agents keep running.
 *
 * A `tell` or `ask` to an avoided agent's address is still delivered. A route lasts until it is allowed, also when its agent is
 * unloaded, and when a mesh with a data directory restarts or changes its tree. A child's route ends with the child or its
 * process, and avoiding a child that has ended does nothing.
 */
export interface Routes {
  /**
   * Excludes `target`, an address, a name or a class, from operations, delegations and samples. With `capability`,
   * which requires a class, excludes it for that capability only. InvalidOptionError for any other target.
   */
  avoid(target: string, options?: { readonly capability?: string; readonly reason?: string }): void;
  /** Undoes `avoid`; true if the target was avoided. */
  allow(target: string, options?: { readonly capability?: string }): boolean;
  list(): readonly AvoidedRoute[];
  /** Addresses of agents whose keys are revoked. They get no traffic until they have new keys. */
  revoked(): readonly string[];
}

export interface AvoidedRoute {
  readonly target: string;
  readonly capability?: string;
  readonly reason?: string;
  readonly sinceMs: number;
  /** The target is avoided as the source of this conflict until it is resolved; `allow` does not lift that. */
  readonly conflictId?: string;
}
