import type { ActorResource } from "../../../mailbox/actor-resource.ts";
import type { OriginId } from "../../../mailbox/origin-id.ts";
import type { Shape } from "../../../mailbox/values/shapes.ts";
import type { OperationKind } from "../../coordination/kpis/operation-record.ts";
import type { Arrival } from "../../coordination/planning/arrival-time.ts";
import type { ArrivalShare } from "../../coordination/prediction/arrival-move.ts";
import type { OperatingMode } from "../../coordination/safeguards/operating-mode.ts";
import type { MemberRecords } from "../../coordination/topology/member-record.ts";
import {
  createTopology,
  type Topology,
  type TopologyOptions,
  type TopologySize,
} from "../../coordination/topology/topology.ts";
import { isLiveCluster, isLiveRow } from "../../coordination/topology/tree.ts";
import { MeshError } from "../actor/errors.ts";
import type { Threat } from "../services/threat-api.ts";
import type { DeadLetterReason } from "./dead-letter-api.ts";
import type { AvoidedRoute } from "./operation-api.ts";

/**
 * A consistent snapshot of a whole mesh, as plain data. It holds what replacement workers would recover if all workers
 * died between two cycles at once, plus the agents' timers, spawned children and death watches. An unfinished turn
 * counts as not started, so its message is still waiting. A mesh can start from it, with any number of workers.
 *
 * When a mesh starts from one:
 * - Messages are delivered in order, as `redelivered`, with their remaining TTL. States and durable messages are
 *   journaled before the first agent starts; if that fails, so does the start.
 * - The events that a listener had not finished are repeated, as `redelivered`.
 * - Timers, children and watches that an unfinished turn began are not restored, because the turn is repeated.
 * - Operations continue under their ids once all agents are up. Agents that were done are not asked again, and READY
 *   ones act at the shifted T. Earlier answers, `signal` and `onProgress` are gone; `mesh.live`, the KPIs and the log
 *   have the result. Delegations, pipelines and samples count as asks.
 * - Breakers keep the time left until their next probe, and a trial starts over. A mode set by an operator, open
 *   threats and suspensions remain, but the mesh runs even if it was frozen for a threat.
 * - With several nodes, spawned children and death watches are dropped and the counts start again. A node without the
 *   file is refused with MESH_CUT_WANTED until all sectors have started, and a start beside a running mesh with
 *   MESH_NOT_THAWED.
 */
export interface Cut {
  readonly version: typeof CUT_VERSION;
  /** When it was taken, ms since the epoch. */
  readonly takenMs: number;
  /** Add this to a time of the mesh clock in the snapshot to get its date, ms. Absent if it is 0. */
  readonly wallOffsetMs?: number;
  readonly topology: TopologySize & Pick<TopologyOptions, "classes">;
  /**
   * Highest epoch of any thread. A mesh that starts from the mesh snapshot continues from it, so that ids stay unique.
   */
  readonly epoch: number;
  /** The lists of object keys that the payloads in this snapshot refer to by number (`mailbox/values/shapes.ts`). */
  readonly shapes: readonly Shape[];
  /** States of the agents that save them, by index. */
  readonly snapshots: readonly CutSnapshot[];
  /** The agents and clusters that `mesh.add` has added; absent without any. */
  readonly members?: MemberRecords | undefined;
  /**
   * The named agents in the store, in opaque chunks; absent without `kinds`. If an agent is also in `snapshots`, that
   * state is the newer one.
   */
  readonly stored?: readonly Uint8Array[];
  /** Accepted, unfinished messages, in delivery order for each target. */
  readonly messages: readonly CutMessage[];
  /** Durable messages that became dead letters, oldest first; none if absent. */
  readonly deadLetters?: readonly CutDeadLetter[];
  /** The events of `ctx.emit` that a listener has not finished, in each agent's order; none if absent. */
  readonly events?: readonly CutEvent[];
  /** The agents' timers, children, watches and open sends, in creation order; a child comes after its parent. */
  readonly belongings: readonly ActorResource[];
  /** Each sector's part of the running operations. */
  readonly operations: readonly CutOperation[];
  /** The orchestrator's state of running operations. A mesh that starts from the mesh snapshot resumes them. */
  readonly gathers: readonly CutGather[];
  /** The operations that wait for their T or are remembered, and how far the schedules have come. Each is encoded, in base64. */
  readonly agenda?: readonly string[];
  /** The registry's rows. */
  readonly registry: CutRegistry;
  /** The learned arrival predictions. */
  readonly arrivals: CutArrivals;
  /** Targets that traffic is routed around. */
  readonly routes: readonly AvoidedRoute[];
  /** Isolations, restrictions and suspensions; absent in a mesh snapshot recovered from a crash. */
  readonly guards?: CutGuards;
  readonly counts: CutCounts;
}

/** A snapshot of a running mesh, and how long the mesh paused for it, ms: 0 if the mesh stays frozen. */
export interface LiveCut {
  readonly cut: Cut;
  readonly stoodMs: number;
  /** With several nodes: the sectors that each contributed, from 0. */
  readonly sectorsByNode?: SectorsByNode;
}

/** The sectors that each node contributed to a mesh snapshot, by node name. */
export type SectorsByNode = Readonly<Record<string, readonly number[]>>;

/** Throws CutError unless each sector of the mesh snapshot comes from exactly one node. */
export function checkCoverage({ topology }: Cut, sectorsByNode: SectorsByNode): void {
  const nodes = Array.from({ length: topology.sectors }, (): string[] => []);
  for (const [node, sectors] of Object.entries(sectorsByNode))
    for (const sector of sectors) nodes[sector]?.push(node);
  const sector = nodes.findIndex(({ length }) => length !== 1);
  if (sector < 0) return;
  const found = nodes[sector].join(" and ") || "no node";
  throw new CutError("sectors", `expected sector-${sector + 1} on one node, found it on ${found}`);
}

export const CUT_VERSION = 2;

/** The encoded snapshot of one agent. */
export interface CutSnapshot {
  readonly agent: number;
  readonly bytes: Uint8Array;
}

export type CutMessageKind = "tell" | "ask" | "signal";

/** A message that waits for its turn. Only the request of an ask is kept: its caller is gone. */
export interface CutMessage {
  readonly kind: CutMessageKind;
  readonly target: number;
  /** Index of the sender; −1 when it came from outside. */
  readonly sender: number;
  /** The message's priority, 0 to 3. */
  readonly priority: number;
  /** The sender's sequence number. Together with `sender` it identifies the message. */
  readonly sequence: number;
  readonly createdMs: number;
  /** TTL that was left when the mesh snapshot was taken, ms; Infinity if there is none. */
  readonly leftMs: number;
  /** For a durable message from an act that ran ahead: the time that was left until its T, ms. Files do not keep it. */
  readonly heldMs?: number;
  /** Encoded bytes, a number, or no payload. */
  readonly payload: { readonly bytes: Uint8Array } | { readonly number: number } | undefined;
  /** For a member: its ref plus 1. Without it, the message is for the present agent of the row. Files keep it only for a dead letter. */
  readonly stamp?: number;
  /** The message was held by a worker that died, so it may already have been handled in part. */
  readonly redelivered: boolean;
  /** Number of workers that died while handling this message. */
  readonly deaths: number;
  /** The message's origin id, if it was created on another node: see `mailbox/origin-id.ts`. */
  readonly firstName?: OriginId;
  /** For a durable message: its origin (`mailbox/journal-entry.ts`), under which it is journaled. */
  readonly origin?: number;
}

/** A durable message that became a dead letter. */
export interface CutDeadLetter
  extends Pick<CutMessage, "target" | "sender" | "priority" | "sequence" | "payload" | "stamp"> {
  /** Together with `sequence`, identifies the dead letter in the journal. */
  readonly origin: number;
  readonly reason: DeadLetterReason;
  /** When it was dead-lettered, ms since the epoch. */
  readonly atMs: number;
}

/** An event of `ctx.emit` that a listener has not finished. */
export interface CutEvent {
  /** The encoded event. */
  readonly bytes: Uint8Array;
  /** Its agent's sector, from 0; −1 if it does not move with a sector. */
  readonly sector: number;
  /** The time since it was emitted, ms. */
  readonly ageMs: number;
  /** If an act has emitted it ahead of T: the time that is left until T, ms. Otherwise 0. */
  readonly heldMs: number;
  /** The number of listeners that the app had when it was emitted. */
  readonly listeners: number;
}

/** One sector's part of an operation. */
export interface CutOperation {
  /** Number of the operation. */
  readonly operation: number;
  readonly sector: number;
  /** T, ms of the mesh clock; 0 means as soon as possible. */
  readonly arrivalMs: number;
  /** The operation's deadline, ms of the mesh clock; 0 for none. */
  readonly deadlineMs: number;
  readonly addressed: number;
  readonly done: number;
  /** Concatenated bitmaps, as 32-bit words, of the agents that are done, in CONFLICT, failed, skipped, have acted. */
  readonly progress: readonly number[];
}

/** A running operation. Times are ms of the mesh clock. */
export interface CutGather {
  readonly operation: number;
  /** For a retry: the number of the first attempt. */
  readonly root?: number;
  readonly kind: OperationKind;
  readonly createdMs: number;
  /** T; 0 means as soon as possible. */
  readonly arrivalMs: number;
  readonly closeMs: number;
  readonly deadlineMs: number;
  readonly windowMs: number;
  readonly readyBy: number;
  readonly priority: number;
  /** `OperationFlag`s (`mailbox/operation-frame.ts`). */
  readonly flags: number;
  /** Sectors that must confirm before any agent gets the message; 0 once they have. */
  readonly threshold: number;
  readonly thresholds: {
    readonly requiredReadyRate: number;
    readonly maxConflictRate: number;
    readonly maxTransitRate: number;
    /** Absent for a quorum of the expected agents. */
    readonly quorumOf?: "addressed" | "selected";
  };
  /** For a priority-first cascade: the remaining classes. */
  readonly next?: CutClasses;
  /** Number of agents that were selected but not addressed, by reason; absent when there are none. */
  readonly leftOut?: Readonly<Record<string, number>>;
  /** The encoded payload and its metadata. */
  readonly payload: Uint8Array;
  readonly shares: readonly CutShare[];
}

/** The remaining classes of a priority-first cascade. */
export interface CutClasses {
  /** Position of the first remaining class in the class order. */
  readonly from: number;
  readonly at: Arrival;
  readonly hold: boolean;
  /** When the cascade expires, ms of the mesh clock; null for never. */
  readonly expiresMs: number | null;
  readonly timeoutMs: number;
  /** The cascade's selection; null for the whole mesh. */
  readonly select: string | null;
  /** The selection, if it is a list. `select` then has its entries as one text. */
  readonly selections?: readonly string[];
  /** Share of each class that must be READY, if the caller set it. Default: the class's own quorum. */
  readonly quorum?: number;
  /** In a tree with members: the highest ref that one had when the cascade began. Later members are not selected. */
  readonly lastMember?: number;
}

/** What the orchestrator knows of one sector's part. */
export interface CutShare {
  readonly sector: number;
  /** The addressed agents, one bit for each agent of the sector. */
  readonly map: readonly number[];
  /** The same layout as {@link CutOperation.progress}. */
  readonly maps: readonly number[];
  /** The sector has sent its final report. */
  readonly final: boolean;
  /** The sector has been sent its part. */
  readonly sent: boolean;
}

/** Responses to failures and threats that are still in force. */
export interface CutGuards {
  /** Circuits that are not closed, in the order in which they opened. */
  readonly circuits: readonly CutCircuit[];
  /** The operating mode, if an operator set it. */
  readonly mode?: OperatingMode;
  /** Open threats, except floods, which are not preserved. */
  readonly threats: readonly Threat[];
  /** Suspended operators, who may only read and freeze, each with the threat that caused it. */
  readonly suspended: readonly (readonly [name: string, threat: string])[];
}

/** An OPEN or HALF_OPEN circuit breaker. */
export interface CutCircuit {
  /** Address of the cluster or sector, or the orchestrator's. */
  readonly target: string;
  readonly reason: string;
  /**
   * Time that was left until the breaker's next probe, ms. It is 0 for a HALF_OPEN breaker, whose trial starts over.
   */
  readonly probeInMs: number;
}

/** Columns of the registry (`base/coordination/registry/registry.ts`) by name, as their bytes, little-endian. */
export interface CutRegistry {
  readonly rows: number;
  readonly columns: Readonly<Record<string, Uint8Array>>;
}

/** The predictors' state, by the thread that owned it. */
export interface CutArrivals {
  readonly kind: string;
  readonly shares: readonly ArrivalShare[];
}

/** Counts since the mesh began. `inFlight` is what the mesh snapshot holds: messages and parts of operations. */
export interface CutCounts {
  readonly sent: number;
  readonly accepted: number;
  readonly handled: number;
  readonly expired: number;
  readonly deadLettered: number;
  readonly inFlight: number;
  readonly conflicts: number;
  readonly restarts: number;
  readonly redelivered: number;
  readonly heartbeats: number;
}

/** No mesh can start from this mesh snapshot. The message names the invalid part and the reason. */
export class CutError extends MeshError {
  constructor(part: string, text: string) {
    super("MESH_CUT", `${part}: ${text}`);
  }
}

/** Maximum delay or period of a timer in a mesh snapshot, and the most by which one may be overdue, ms. */
const MAX_TIMER_MS = 2 ** 41;
/** Module indices are 16 bits. */
const MAX_MODULES = 65_535;

/**
 * Throws CutError unless the mesh snapshot is consistent: every index is within its topology, and accepted = handled +
 * expired + deadLettered + the messages and operation parts in the mesh snapshot.
 */
export function checkCut(cut: Cut): void {
  if (cut.version !== CUT_VERSION)
    throw new CutError("version", `expected ${CUT_VERSION}, got ${cut.version}`);
  const topology = createTopology(cut.topology);
  const { rows, agents, sectors } = topology;
  within("epoch", "epoch", cut.epoch, 0, Number.MAX_SAFE_INTEGER);
  for (const { agent } of cut.snapshots) within("snapshots", "agent", agent, 0, rows - 1);
  for (const { agent } of cut.members?.records ?? [])
    if (!isLiveRow(topology.tree, agent) && !isLiveCluster(topology.tree, agent - agents))
      throw new CutError("members", `the tree has no place for a member in row ${agent}`);
  for (const message of cut.messages) {
    within("messages", "target", message.target, 0, rows - 1);
    within("messages", "sender", message.sender, -1, rows - 1);
    within("messages", "priority", message.priority, 0, 3);
  }
  for (const letter of cut.deadLetters ?? []) {
    within("deadLetters", "target", letter.target, 0, rows - 1);
    within("deadLetters", "sender", letter.sender, -1, rows - 1);
    within("deadLetters", "priority", letter.priority, 0, 3);
  }
  for (const resource of cut.belongings) checkResource(resource, topology);
  for (const { sector } of cut.operations) within("operations", "sector", sector, 0, sectors - 1);
  for (const { shares } of cut.gathers)
    for (const { sector } of shares) within("gathers", "sector", sector, 0, sectors - 1);
  within("registry", "rows", cut.registry.rows, rows, rows);
  for (const { from, to } of cut.arrivals.shares) {
    within("arrivals", "to", to, 0, agents);
    within("arrivals", "from", from, 0, to);
  }
  checkBalance(cut);
}

function checkResource(resource: ActorResource, { rows, spawnBase }: Topology): void {
  const part = "belongings";
  switch (resource.kind) {
    case "timer":
      within(part, "agent", resource.agent, 0, rows - 1);
      within(part, "leftMs", Math.floor(resource.leftMs), -MAX_TIMER_MS, MAX_TIMER_MS);
      within(part, "periodMs", Math.floor(resource.periodMs), 0, MAX_TIMER_MS);
      break;
    case "child":
      within(part, "child", resource.child, spawnBase, rows - 1);
      within(part, "parent", resource.parent, 0, rows - 1);
      within(part, "module", resource.module, 0, MAX_MODULES);
      break;
    case "watch":
      within(part, "watcher", resource.watcher, 0, rows - 1);
      within(part, "watched", resource.watched, 0, rows - 1);
      break;
    case "sent":
      within(part, "agent", resource.agent, 0, rows - 1);
      break;
    default:
      resource satisfies never;
  }
}

function within(part: string, field: string, value: number, least: number, most: number): void {
  if (Number.isInteger(value) && value >= least && value <= most) return;
  throw new CutError(part, `${field}: expected ${least} to ${most}, got ${value}`);
}

function checkBalance({ counts, messages, operations }: Cut): void {
  const { accepted, handled, expired, deadLettered, inFlight } = counts;
  const held = messages.length + operations.length;
  if (inFlight === held && accepted === handled + expired + deadLettered + held) return;
  throw new CutError(
    "counts",
    `accepted ${accepted} is not handled ${handled} + expired ${expired} + dead-lettered ${deadLettered} + ` +
      `in flight ${inFlight}, of which ${held} are present`,
  );
}
