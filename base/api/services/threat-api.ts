import type {
  Enrolment,
  NearAlarm,
  Operator,
  OperatorAct,
  OperatorRule,
  OperatorSign,
} from "./trust-types.ts";

export type { ActKind } from "./trust-types.ts";
export type { Enrolment, NearAlarm, Operator, OperatorAct, OperatorRule, OperatorSign };

/** The types of threat that the mesh detects. */
export type ThreatKind =
  | "rogue_agent"
  | "cluster_compromise"
  | "sector_compromise"
  | "orchestrator_compromise"
  | "denial_of_service"
  | "timing_attack";

/** A detected threat and the responses to it. */
export interface Threat {
  /** The threat's id, such as `threat-1`. */
  readonly id: string;
  readonly kind: ThreatKind;
  /** The source: an address, an operator and their location, or `mesh`. */
  readonly subject: string;
  /** For an operator: the rule that was broken. */
  readonly rule?: OperatorRule;
  /** When it was detected, ms since the epoch. */
  readonly detectedMs: number;
  /** When all responses were in force; absent until then. */
  readonly answeredMs?: number;
  /** Human-readable evidence, oldest first; bounded. */
  readonly evidence: readonly string[];
  /** What was done, in order; bounded. */
  readonly responses: readonly string[];
  /** `open` until an operator lifts it; `over` if it ended automatically, as a flood does. */
  readonly state: "open" | "lifted" | "over";
  readonly liftedMs?: number;
  readonly liftedBy?: string;
  readonly reason?: string;
}

/** What is in force because of threats. */
export interface ThreatStatus {
  /** Threats that are open. */
  readonly open: number;
  /** Threats detected since the mesh started, by kind. */
  readonly found: Readonly<Record<ThreatKind, number>>;
  /** Agents' self-reported timings are ignored, and the per-class estimates are not updated. */
  readonly weightsLocked: boolean;
  /** The mesh was frozen for a threat, and cannot be thawed until an operator lifts it. */
  readonly held: boolean;
  /** Operators who are restricted to read-only access. */
  readonly suspended: readonly string[];
}

/** Who lifts a threat, and why. */
export interface LiftOptions {
  /** The operator's name. */
  readonly by: string;
  readonly reason?: string;
}

/**
 * Security threats. The mesh detects, contains and reports them, and an operator lifts them.
 *
 * - An isolated cluster or sector still gets main's priority-3 messages and what was sent before, and can answer both.
 *   Death watch signals, conflicts, logs and questions to people also pass. Children are isolated with their parents.
 * - Crashes, silence and slowness never make an agent rogue. A worker is rogue after three forged, damaged or replayed
 *   batches in a minute, and is replaced at most once a minute.
 * - A suspended operator can only read, freeze the whole mesh and stop it (else MESH_SUSPENDED). Until the threat is
 *   lifted, `thaw`, invitations and the removal of other operators reject with MESH_HELD.
 * - A timing attack can be found only after 8 reports of an agent and 2,000 of the mesh. The mesh's own measurements
 *   still count while the weights are locked.
 */
export interface Threats {
  status(): ThreatStatus;
  /** Newest first, at most 256. */
  list(): readonly Threat[];
  /** Undefined if the id is unknown or the threat is no longer kept. */
  show(id: string): Threat | undefined;
  /**
   * Lifts a threat: unlocks the weights, ends an operator's suspension, closes the breakers that were opened for it,
   * and allows a mesh that was frozen for it to be thawed. MESH_NO_THREAT if no open threat has this id.
   */
  lift(id: string, options: LiftOptions): Promise<Threat>;
  /**
   * Checks an operator's action against the rules. Call it before executing any command. MeshError MESH_SUSPENDED if
   * the operator is suspended, for this action or an earlier one.
   */
  act(act: OperatorAct): void;
  /** The limit that this action, or a few more like it, would exceed; undefined if none is near. Counts nothing. */
  nearAlarm(act: OperatorAct): NearAlarm | undefined;
  /** Records an observation from the code that checks credentials. */
  sign(sign: OperatorSign): void;
  /** Registers where and when an operator usually works. RangeError if the hours are invalid. */
  enrol(operator: string, enrolment: Enrolment): void;
}
