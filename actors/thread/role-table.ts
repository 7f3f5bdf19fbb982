import type { Topology } from "../../base/coordination/topology/topology.ts";

/** The current holder and term of a coordinator or lead role. */
export interface RoleHolder {
  /** For a coordinator, a thread. For a lead, an agent's position in its cluster. {@link VACANT} if there is none. */
  readonly holder: number;
  /** Number of times the role has been assigned: 1 for the first holder. */
  readonly term: number;
}

const HOLDER_BITS = 10;
/** Holder value meaning that no agent can lead, or no thread can coordinate. */
export const VACANT: number = 2 ** HOLDER_BITS - 1;
const HOLDER_MASK = VACANT;

/** Bytes of shared memory for a mesh's role table. */
export function roleTableBytes(topology: Topology): number {
  return (topology.sectors + 2 * topology.clusters) * 4;
}

/**
 * The role table: the holder of each coordinator and lead role ("seat"). It is in shared memory, so it outlives every
 * thread and a successor can read its predecessor's roles.
 *
 *   words:  ├ coordinators' seats, by sector ┼ leads' seats, by cluster ┼ adopting cluster + 1, by cluster ┤
 *           a seat: term << 10 | holder
 *
 * A role is assigned by one compare-and-swap that increments its term, so only one contender wins. The term is a
 * fencing token: it identifies decisions and reports from earlier holders as stale. It wraps after two million
 * promotions.
 */
export class RoleTable {
  readonly #words: Int32Array;
  readonly #sectors: number;
  readonly #clusters: number;

  /** RangeError when the buffer is shorter than {@link roleTableBytes}. */
  constructor(buffer: SharedArrayBuffer, topology: Topology) {
    const needed = roleTableBytes(topology);
    if (buffer.byteLength < needed)
      throw new RangeError(`buffer: expected at least ${needed} bytes, got ${buffer.byteLength}`);
    this.#words = new Int32Array(buffer);
    this.#sectors = topology.sectors;
    this.#clusters = topology.clusters;
  }

  /** Assigns the first holders: each sector's own thread and each cluster's first agent. Main calls this once. */
  begin(threadOfSector: (sector: number) => number): void {
    for (let sector = 0; sector < this.#sectors; sector++)
      Atomics.store(this.#words, sector, roleWord(threadOfSector(sector), 1));
    for (let cluster = 0; cluster < this.#clusters; cluster++)
      Atomics.store(this.#words, this.#sectors + cluster, roleWord(0, 1));
  }

  /** A sector's coordinator; the holder is a thread. */
  coordinator(sector: number): RoleHolder {
    return this.#read(sector);
  }

  /** A cluster's lead; the holder is an agent's position in the cluster. */
  lead(cluster: number): RoleHolder {
    return this.#read(this.#sectors + cluster);
  }

  /** Makes `thread` the sector's coordinator if the term is still `term`. Returns the new term, or 0 on a lost race. */
  promoteCoordinator(sector: number, term: number, thread: number): number {
    return this.#promote(sector, term, thread);
  }

  /** Makes the agent at `position` (or VACANT) the lead if the term is still `term`. Returns the new term, or 0. */
  promoteLead(cluster: number, term: number, position: number): number {
    return this.#promote(this.#sectors + cluster, term, position);
  }

  /** Mesh-wide index of the cluster whose lead has adopted this cluster's agents; −1 if they are not adopted. */
  adopterOf(cluster: number): number {
    return Atomics.load(this.#words, this.#sectors + this.#clusters + cluster) - 1;
  }

  /** Has cluster `by` adopt a cluster's agents; −1 ends the adoption. Only the sector's thread calls this. */
  adopt(cluster: number, by: number): void {
    Atomics.store(this.#words, this.#sectors + this.#clusters + cluster, by + 1);
  }

  #read(at: number): RoleHolder {
    const word = Atomics.load(this.#words, at);
    return { holder: word & HOLDER_MASK, term: word >>> HOLDER_BITS };
  }

  #promote(at: number, term: number, holder: number): number {
    const before = Atomics.load(this.#words, at);
    if (before >>> HOLDER_BITS !== term) return 0;
    const next = roleWord(holder, term + 1);
    if (Atomics.compareExchange(this.#words, at, before, next) !== before) return 0;
    return next >>> HOLDER_BITS;
  }
}

function roleWord(holder: number, term: number): number {
  return (term << HOLDER_BITS) | holder;
}
