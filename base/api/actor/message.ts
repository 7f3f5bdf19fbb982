/**
 * The external representation of mesh messages, for users and other systems. Threads exchange binary frames
 * (`mailbox/frame.ts`), and these objects are built from them on demand. Times are ISO 8601.
 */
import type { AgentImpedance } from "../../coordination/registry/agent-impedance.ts";
import type { Priority } from "./context.ts";
import type { ConflictDetail, Trinary } from "./result.ts";

/**
 * What a message asks an agent to do. `observe` and `orient` are read-only and safe to repeat. `decide`, `act`,
 * `record` and `sync` have side effects, which happen once per operation id.
 */
export type Verb = "observe" | "orient" | "decide" | "act" | "record" | "sync";

export const VERBS: readonly Verb[] = Object.freeze([
  "observe",
  "orient",
  "decide",
  "act",
  "record",
  "sync",
]);

/** How a message is routed to its targets. */
export type RoutingStrategy = "direct" | "broadcast" | "scatter-gather" | "pipeline";

export const ROUTING_STRATEGIES: readonly RoutingStrategy[] = Object.freeze([
  "direct",
  "broadcast",
  "scatter-gather",
  "pipeline",
]);

/** How a message's send time was adjusted for one target. */
export interface Compensation {
  /** How long before the target arrival time it was sent, ms. */
  readonly leadTimeMs: number;
  /** How long its target is expected to work on it, ms. */
  readonly expectedProcessingMs: number;
  /** Probability, 0 to 1, that the target is READY in time. */
  readonly confidence: number;
}

/** A message with its coordination data. */
export interface MeshMessage<Payload = unknown> {
  /** Unique; starts with the creation time. */
  readonly messageId: string;
  /** Groups related messages. */
  readonly correlationId: string;
  /** Id of the message that caused this one; its own id if there was none. */
  readonly causationId: string;
  readonly sourceAgentId: string;
  readonly targetAgentIds: readonly string[];
  readonly routingStrategy: RoutingStrategy;
  readonly createdAt: string;
  /** When its targets should be READY; absent means as soon as possible. */
  readonly targetArrivalTime?: string;
  readonly ttlMs: number;
  readonly priority: Priority;
  /** Complexity of the payload relative to a typical one, which weighs 1. */
  readonly payloadWeight: number;
  readonly requiresCapabilities: readonly string[];
  /**
   * How the send time was adjusted, by target address. A target sees only its own entry; the operation's result has
   * all.
   */
  readonly compensationApplied: Readonly<Record<string, Compensation>>;
  readonly verb: Verb;
  readonly payload: Payload;
  /** SHA-256 of the encoded payload, hexadecimal. */
  readonly payloadHash: string;
  readonly trinaryExpectation: Trinary;
}

export interface HeartbeatMessage {
  readonly type: "HEARTBEAT";
  readonly agentId: string;
  readonly timestamp: string;
  readonly impedance: AgentImpedance;
}

/** One message for many agents: each sector, cluster and agent reads its own part. */
export interface CoordinationMessage<Payload = unknown> {
  readonly type: "COORDINATE";
  readonly messageId: string;
  readonly targetArrivalTime: string;
  /** Lead time by agent, ms. */
  readonly compensation: Readonly<Record<string, number>>;
  readonly verb: Verb;
  readonly payload: Payload;
}

export interface AcknowledgeMessage {
  readonly type: "ACK";
  readonly messageId: string;
  readonly agentId: string;
  readonly trinaryState: Trinary;
  readonly actualArrivalTime: string;
  readonly processingTimeMs: number;
  readonly conflictDetail?: ConflictDetail;
}

export interface CircuitBreakerMessage {
  readonly type: "CIRCUIT";
  readonly action: "OPEN" | "HALF_OPEN" | "CLOSE";
  readonly scope: "cluster" | "sector" | "global";
  readonly targetId: string;
  readonly reason: string;
}

export interface FreezeMessage {
  readonly type: "FREEZE";
  readonly scope: "cluster" | "sector" | "global";
  readonly targetId?: string;
  readonly preserveStateTo: string;
}

/** Ends a FREEZE. */
export interface ThawMessage {
  readonly type: "THAW";
  readonly scope: "cluster" | "sector" | "global";
  readonly targetId?: string;
}

export interface AskMessage<Payload = unknown> {
  readonly type: "ASK";
  readonly messageId: string;
  readonly payload: Payload;
  /** The caller stops waiting for an answer at this time. */
  readonly deadline: string;
}

export interface DelegateMessage<Payload = unknown> {
  readonly type: "DELEGATE";
  readonly messageId: string;
  readonly requiresCapabilities: readonly string[];
  readonly payload: Payload;
  readonly deadline: string;
}

export interface AnswerMessage<Value = unknown> {
  readonly type: "ANSWER";
  /** Id of the ASK or DELEGATE message. */
  readonly messageId: string;
  readonly agentId: string;
  readonly trinaryState: Trinary;
  readonly value?: Value;
  readonly conflictDetail?: ConflictDetail;
}

/** Any message of the protocol. */
export type ProtocolMessage =
  | HeartbeatMessage
  | CoordinationMessage
  | AcknowledgeMessage
  | CircuitBreakerMessage
  | FreezeMessage
  | ThawMessage
  | AskMessage
  | DelegateMessage
  | AnswerMessage;
