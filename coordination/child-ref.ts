/**
 * Refs of spawned children. A child's row is reused after it ends, so its ref also carries a tag that no other child
 * of that row has. The ref is still one number:
 *
 *     ref = 2³² + tag × spawnCapacity + (row − spawnBase)
 *
 * Tag 0 is the bare row: the ref of every other actor, and of a child stored by 0.1.0.
 */
import type { Registry } from "./registry.ts";
import type { Topology } from "./topology.ts";

/** Refs with a tag start here, above every row. */
const TAGGED = 2 ** 32;
/** No child is given this tag, so a ref with it reaches none. */
const ENDED_TAG = 1;
const FIRST_TAG = 2;

/** Tags that fit into a safe integer: 2⁴¹ with the default capacity, 2³³ with the largest. */
function tagCount({ spawnCapacity }: Topology): number {
  return Math.min(2 ** 44, Math.floor((Number.MAX_SAFE_INTEGER - TAGGED) / spawnCapacity));
}

/** Allocates the tags of one thread. */
export class ChildTags {
  readonly #count: number;
  #next: number;

  /**
   * Counts up from a point given by the clock (ms) and by `random` (0 to 1). Spawns are slower than the clock's
   * microseconds, so a thread's successor starts beyond its tags; other processes start somewhere else.
   */
  constructor(topology: Topology, nowMs: number, random: number) {
    this.#count = tagCount(topology) - FIRST_TAG;
    this.#next = (Math.floor(nowMs * 1000) + Math.floor(random * this.#count)) % this.#count;
  }

  take(): number {
    this.#next = (this.#next + 1) % this.#count;
    return FIRST_TAG + this.#next;
  }
}

/** The ref of the child with `tag` in a row of the spawn range. */
export function refWithTag(
  { spawnBase, spawnCapacity }: Topology,
  row: number,
  tag: number,
): number {
  return tag === 0 ? row : TAGGED + tag * spawnCapacity + (row - spawnBase);
}

/** The ref of the actor that is in a row now, or was last. */
export function refOf(topology: Topology, registry: Registry, row: number): number {
  return row < topology.spawnBase ? row : refWithTag(topology, row, registry.childTag[row]);
}

/** The ref of the actor in `row` that sent the message numbered `sequence`, even if the row has been reused since. */
export function senderRefOf(
  topology: Topology,
  registry: Registry,
  row: number,
  sequence: number,
): number {
  // Read before `bornAfter`, which a spawn writes first.
  const ref = refOf(topology, registry, row);
  return sequence > registry.bornAfter[row] || row < topology.spawnBase
    ? ref
    : refWithTag(topology, row, ENDED_TAG);
}

/** The row of a ref. An untagged or invalid number is returned unchanged. */
export function rowOfRef({ spawnBase, spawnCapacity }: Topology, ref: number): number {
  if (ref < TAGGED || !Number.isSafeInteger(ref) || spawnCapacity === 0) return ref;
  return spawnBase + ((ref - TAGGED) % spawnCapacity);
}

/** The tag of a ref; undefined for an address, which names whichever child is in the row. */
export function tagOf({ spawnCapacity }: Topology, target: number | string): number | undefined {
  if (typeof target !== "number") return undefined;
  if (target < TAGGED) return 0;
  const offset = target - TAGGED;
  return (offset - (offset % spawnCapacity)) / spawnCapacity;
}
