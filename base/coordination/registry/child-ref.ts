/**
 * Refs of spawned children. A child's row is reused after it ends, so its ref also carries a tag that the row's other
 * children do not have. The ref is still one number, and does not depend on the mesh's `spawnCapacity`:
 *
 *     ref = 2³² + tag × 2²⁵ + (row − spawnBase)
 *
 * Tag 0 is the bare row: the ref of every other actor, and of a child that was stored without a tag. In a changed tree, a table
 * translates those: see `tree-refs.ts`.
 */

import { fence } from "../../../mailbox/fence.ts";
import { NO_MEMBER_REF } from "../topology/member-record.ts";
import { MAX_SPAWN_CAPACITY, type Topology } from "../topology/topology.ts";
import { isLiveRow } from "../topology/tree.ts";
import {
  fromUserRef,
  isHandle,
  memberRefIn,
  rowOfHandle,
  toUserRef,
} from "../topology/tree-refs.ts";
import type { Registry } from "./registry.ts";

/** Refs with a tag start here, above every row. */
const TAGGED = 2 ** 32;
const SLOTS = MAX_SPAWN_CAPACITY;
/** No child is given this tag, so a ref with it reaches none. */
const ENDED_TAG = 1;
const FIRST_TAG = 2;
/** The end of the tags that fit into a safe integer: about 2²⁸ for each row. */
const TAGS_END = (2 ** 53 - TAGGED) / SLOTS;

/**
 * The tag for the first child of a row, given by the clock (ms) and by `random` (0 to 1). It differs between processes,
 * so that a stored ref does not reach a child of a later one.
 */
export function firstTag(nowMs: number, random: number): number {
  const count = TAGS_END - FIRST_TAG;
  return FIRST_TAG + ((Math.floor(nowMs * 1000) + Math.floor(random * count)) % count);
}

/** The tag for the child that follows the one with `tag` in a row. */
export function nextTag(tag: number): number {
  return tag + 1 < TAGS_END ? tag + 1 : FIRST_TAG;
}

/** The ref of the child with `tag` in a row of the spawn range. */
export function refWithTag({ spawnBase }: Topology, row: number, tag: number): number {
  return tag === 0 ? row : TAGGED + tag * SLOTS + (row - spawnBase);
}

/** The ref of the actor that is in a row now, or was last. */
export function refOf(topology: Topology, registry: Registry, row: number): number {
  const ref = row < topology.spawnBase ? row : refWithTag(topology, row, registry.childTag[row]);
  return toUserRef(topology, ref);
}

/** The ref of the actor in `row` that sent the message numbered `sequence`, even if the row has been reused since. */
export function senderRefOf(
  topology: Topology,
  registry: Registry,
  row: number,
  sequence: number,
): number {
  const isChild = row >= topology.spawnBase;
  if (!isChild && !isLiveRow(topology.tree, row)) return toUserRef(topology, row);
  const ref = refOf(topology, registry, row);
  // A row gets `bornAfter` and then its new ref, so read them in reverse. Otherwise a later owner could pass as the sender.
  fence();
  if (sequence > registry.bornAfter[row]) return ref;
  return isChild ? refWithTag(topology, row, ENDED_TAG) : NO_MEMBER_REF;
}

/** A ref for a child of another node. What is sent to it becomes a dead letter, as for a child that has ended. */
export function unreachableChildRef(topology: Topology): number {
  return refWithTag(topology, topology.spawnBase, ENDED_TAG);
}

/** The row of a ref, as {@link refOf} gives it. For any other number, it need not be a row. */
export function rowOfRef(topology: Topology, ref: number): number {
  return withoutTag(topology, fromUserRef(topology, ref));
}

/** The row of a child's ref, or of a member's handle. An untagged or invalid number is returned unchanged. */
export function withoutTag(topology: Topology, ref: number): number {
  if (isHandle(ref)) return rowOfHandle(topology, ref);
  const { spawnBase, spawnCapacity } = topology;
  if (ref < TAGGED || !Number.isSafeInteger(ref) || spawnCapacity === 0) return ref;
  const slot = ref & (SLOTS - 1);
  // A ref that a larger mesh stored is that of a child that has ended: any row with another tag will do.
  return spawnBase + (slot < spawnCapacity ? slot : slot % spawnCapacity);
}

/** The tag of a child's ref, or a member's stamp; undefined for an address, which names whichever actor is in the row. */
export function tagOf({ spawnCapacity }: Topology, target: number | string): number | undefined {
  if (typeof target !== "number") return undefined;
  if (target < TAGGED) return memberRefIn(target) + 1;
  return (target & (SLOTS - 1)) < spawnCapacity ? Math.floor((target - TAGGED) / SLOTS) : ENDED_TAG;
}
