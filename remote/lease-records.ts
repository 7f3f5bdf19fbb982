/**
 * What nodes write about themselves and about sectors into the bucket that they share. Every write names the
 * revision that it replaces, so that of two who write at once one fails: there is no other agreement between nodes.
 *
 *   node.NAME    { incarnation, beat, state, leaseMs }   by that node while it lives, by others to declare it dead
 *   sector.N     { node, incarnation, epoch, states }   who runs the sector; the epoch rises with each change of hands
 *   orchestrator { node, incarnation, epoch }     the same of the orchestrator's role
 *   orders       { number, mode, … }              what all nodes are to do (`order-book.ts`)
 */
import type { MeshOrders } from "../runtime/api/node-api.ts";

/** Word of a node about itself. `dead` is another's, or its own last. */
export interface NodeRecord {
  readonly incarnation: string;
  readonly beat: number;
  readonly state: "alive" | "draining" | "dead";
  /** How long its word holds: by that others wait, whatever their own leases are. */
  readonly leaseMs: number;
}

/** A node that holds a post. */
export interface PostHost {
  readonly node: string;
  readonly incarnation: string;
  readonly epoch: number;
}

/** Who holds a post. Without a node it was given up in good order. */
export interface PostRecord {
  readonly node?: string;
  readonly incarnation?: string;
  /** Higher with every holder, and with every bucket: what is said under a lower one no longer counts. */
  readonly epoch: number;
  /**
   * Where the states of the sector's agents are that count: in this log (`journal-copy.ts`), in the cut that the mesh
   * begins from (`cut-start.ts`), or in the parcel that was left under this epoch. Whoever takes the sector takes the
   * word over, and changes it before the agents begin.
   */
  readonly states?: string | number;
}

/** Whatever stands in the bucket. */
export type BucketRecord = NodeRecord | PostRecord | MeshOrders;

/** How long a node may be silent before it is given up, unless its options say otherwise, ms. */
export const DEFAULT_LEASE_MS = 2_000;

/** Renewals in a lease, and how much longer than it others wait. */
export const RENEWALS = 4;
export const MARGIN = 1.25;

/** Of a sector that is as a cut has it, which whoever takes it has to have. */
export function cutWord(cut: string): string {
  return `cut ${cut}`;
}

export function isCutWord(states: PostRecord["states"]): boolean {
  return typeof states === "string" && states.startsWith("cut ");
}

/** Whether nobody has ever run a sector of this mesh. */
export function isFresh(record: PostRecord | undefined): boolean {
  return record === undefined || isCutWord(record.states);
}

/** A write that holds only where the key still has `revision`; 0 where there is none yet. */
export interface LeaseWrite {
  readonly key: string;
  readonly value: NodeRecord | PostRecord;
  readonly revision: number;
}

/** The same of any record. */
export interface BucketWrite extends Omit<LeaseWrite, "value"> {
  readonly value: BucketRecord;
}

/** What became of a write. `unknown`: no answer came, it may or may not hold. */
export type LeaseWritten =
  | { readonly ok: true; readonly revision: number }
  | { readonly ok: false; readonly why: "conflict" | "unknown" };

/** The post of the orchestrator's role; sectors are posts 0, 1, … of their own. */
export const ORCHESTRATOR = "orchestrator";
/** Key of the orders. */
export const ORDERS = "orders";

const NODE = "node.";
const SECTOR = "sector.";

export function nodeKey(name: string): string {
  return NODE + name;
}

/** By which links know a node in one incarnation. */
export function keyOf({ node, incarnation }: Pick<PostHost, "node" | "incarnation">): string {
  return `${nodeKey(node)} ${incarnation}`;
}

/** The name of the node that a key is about; undefined for any other key. */
export function nodeOf(key: string): string | undefined {
  return key.startsWith(NODE) ? key.slice(NODE.length) : undefined;
}

/** Key of a post of a mesh of so many sectors: the one after the last sector is the orchestrator's. */
export function postKey(post: number, sectors: number): string {
  return post === sectors ? ORCHESTRATOR : SECTOR + (post + 1);
}

/** The post that a key is about; −1 for any other key. */
export function postOf(key: string, sectors: number): number {
  if (key === ORCHESTRATOR) return sectors;
  if (!key.startsWith(SECTOR)) return -1;
  const sector = Number(key.slice(SECTOR.length));
  return Number.isInteger(sector) && sector >= 1 && sector <= sectors ? sector - 1 : -1;
}

/** The same word with the states elsewhere, or nowhere. */
export function recordOf(
  { states: _, ...record }: PostRecord,
  states: PostRecord["states"],
): PostRecord {
  return states === undefined ? record : { ...record, states };
}
