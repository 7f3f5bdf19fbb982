/**
 * The records that nodes keep in their shared bucket. Every write is a compare-and-set on the revision, so one of two
 * concurrent writers fails. Nodes use no other form of consensus.
 *
 * - `node.NAME`: `{ incarnation, beat, state, leaseMs }`. Renewed by that node; others write it to declare it dead.
 * - `sector.N`: `{ node, incarnation, epoch, states }`. The sector's holder; the epoch rises with each new holder.
 * - `orchestrator`: `{ node, incarnation, epoch }`. The holder of the orchestrator role.
 * - `agenda.N`: `{ number, by, generation, key, item }`. An operation that waits (`shared-agenda.ts`).
 * - `config`: `{ number, mode, … }`. The shared configuration (`shared-config-store.ts`).
 */
import type { MessagingKind, SharedConfig } from "../../../../base/api/mesh/node-api.ts";

/**
 * The version of the protocol between nodes. A node works only with nodes of its own version, so raise it with every
 * change to their messages, their requests or what they store for each other.
 */
export const NODE_PROTOCOL = 14;

/** A node's heartbeat record. `dead` is written by another node, or by the node itself when it leaves. */
export interface NodeRecord {
  readonly incarnation: string;
  readonly beat: number;
  readonly state: "alive" | "draining" | "dead";
  /** This node's lease duration, ms. Other nodes use it instead of their own when judging this node. */
  readonly leaseMs: number;
  /** See {@link NODE_PROTOCOL}. */
  readonly protocol: number;
  /** Whether the node can exchange messages. Absent with JetStream. */
  readonly connected?: boolean;
  /** The server that carries the node's messages. Default: NATS. */
  readonly messaging?: MessagingKind;
  /** The node has newer code than another, and gets no sectors for balance yet; see `NodeOptions.upgradeDelayMs`. */
  readonly delaysUpgrade?: true;
}

/** The holder of a lease. There is one for each sector, and one for the orchestrator role. */
export interface LeaseHolder {
  readonly node: string;
  readonly incarnation: string;
  readonly epoch: number;
}

/** The record of a lease. Has no `node` if it was released gracefully. */
export interface LeaseRecord {
  readonly node?: string;
  readonly incarnation?: string;
  /** Fencing token. Rises with each new holder and each new bucket; messages with a lower epoch are void. */
  readonly epoch: number;
  /**
   * Where the authoritative states of the sector's agents are: the name of a log (`journal-replicator.ts`), the cut that the
   * mesh starts from (`cut-start.ts`), or the epoch of a handoff. A new holder keeps this value when it claims
   * the sector, and updates it before the agents start.
   */
  readonly states?: string | number;
  /** A code feature that a node should have to run this sector's agents. Set once some node has lacked it. */
  readonly needs?: string;
}

/** A place for one item of the agenda. It is free without a `key`, and if its generation is not that of the configuration. */
export interface AgendaSlot {
  /** Incremented by each write. */
  readonly number: number;
  /** The key of the node that wrote it. */
  readonly by: string;
  readonly generation: number;
  readonly key?: string;
  /** The encoded item, in base64. */
  readonly item?: string;
}

/** Any record in the bucket. */
export type BucketRecord = NodeRecord | LeaseRecord | SharedConfig | AgendaSlot;

/**
 * `RENEWALS` is how often a node renews its lease within one lease duration. Other nodes wait `MARGIN` times that
 * duration before they declare it dead.
 */
export const RENEWALS = 4;
export const MARGIN = 1.25;

/** The `states` value of a sector that starts from a cut. A node needs that cut to take the sector. */
export function cutMarker(cut: string): string {
  return `cut ${cut}`;
}

export function isCutMarker(states: LeaseRecord["states"]): boolean {
  return typeof states === "string" && states.startsWith("cut ");
}

/** Whether no node has ever run this sector. */
export function isFresh(record: LeaseRecord | undefined): boolean {
  return record === undefined || isCutMarker(record.states);
}

/** A write that succeeds only if the key is still at `revision`; 0 means that the key must not exist. */
export interface LeaseWrite {
  readonly key: string;
  readonly value: NodeRecord | LeaseRecord;
  readonly revision: number;
}

/** A compare-and-set write of any record. */
export interface BucketWrite extends Omit<LeaseWrite, "value"> {
  readonly value: BucketRecord;
}

/** The result of a write. `unknown`: there was no reply, so the write may or may not have been applied. */
export type LeaseWritten =
  | { readonly ok: true; readonly revision: number }
  | { readonly ok: false; readonly why: "conflict" | "unknown" };

/** Key of the orchestrator role's lease. Sectors have the lease ids 0, 1, and so on. */
export const ORCHESTRATOR = "orchestrator";
/** Key of the shared configuration. */
export const CONFIG_KEY = "orders";

const NODE = "node.";
const SECTOR = "sector.";
const AGENDA = "agenda.";

/** The key of a slot of the agenda. */
export function agendaKey(index: number): string {
  return AGENDA + index;
}

/** The index of the slot with this key; undefined for any other key. */
export function agendaIndexOf(key: string): number | undefined {
  return /^agenda\.\d{1,6}$/.test(key) ? Number(key.slice(AGENDA.length)) : undefined;
}

export function nodeKey(name: string): string {
  return NODE + name;
}

/** The key by which links identify one incarnation of a node. */
export function keyOf({ node, incarnation }: Pick<LeaseHolder, "node" | "incarnation">): string {
  return `${nodeKey(node)} ${incarnation}`;
}

/** The node name in a node record's key; undefined for any other key. */
export function nodeOf(key: string): string | undefined {
  return key.startsWith(NODE) ? key.slice(NODE.length) : undefined;
}

/** The key of a lease. The id after the last sector is the orchestrator role. */
export function leaseKey(leaseId: number, sectors: number): string {
  return leaseId === sectors ? ORCHESTRATOR : SECTOR + (leaseId + 1);
}

/** The lease id for a key; −1 if it is not a lease's key. */
export function leaseIdOf(key: string, sectors: number): number {
  if (key === ORCHESTRATOR) return sectors;
  if (!key.startsWith(SECTOR)) return -1;
  const sector = Number(key.slice(SECTOR.length));
  return Number.isInteger(sector) && sector >= 1 && sector <= sectors ? sector - 1 : -1;
}

/** A copy of the record with `states` replaced, or removed if undefined. */
export function recordOf(
  { states: _, ...record }: LeaseRecord,
  states: LeaseRecord["states"],
): LeaseRecord {
  return states === undefined ? record : { ...record, states };
}
