/**
 * The agents that traffic avoids, as marks in shared memory. Main writes all marks except NAME_FROZEN, and every
 * thread reads them before sending. A reader may see a change slightly late, but never a partial mark.
 *
 *   words:  ├ classes avoided ┼ capabilities avoided by class, low, high word each ┼ ever ┼ mode ┼ locked ┤
 *   then two bytes per agent, then one word per spawned-child slot: the index + 1 of the topology agent that it
 *   descends from, written by the thread that runs both
 */

import { ArgumentError } from "../primitives/check.ts";
import type { CircuitState } from "../safeguards/breaker.ts";
import type { CircuitPlace } from "../safeguards/breaker-tree.ts";
import {
  addressOf,
  agentsInScope,
  indexOfAddress,
  isTreeSelection,
  ownerOfName,
} from "../topology/address.ts";
import { IMPEDANCE_CLASSES } from "../topology/impedance-class.ts";
import { clusterOf, kindOf, sectorOf, type Topology } from "../topology/topology.ts";
import { rowsOfPart } from "../topology/tree.ts";

/** The bits of an agent's mark: the reasons to keep traffic away from it. */
export const RouteMark = {
  AGENT: 1,
  CLUSTER: 2,
  SECTOR: 4,
  /** Its turns are suspended: a part of the mesh is frozen. */
  FROZEN: 8,
  /** Its sector is unhealthy, and the operating mode sends operations only to healthy sectors. */
  UNHEALTHY: 256,
  CLUSTER_CIRCUIT: 16,
  SECTOR_CIRCUIT: 32,
  GLOBAL_CIRCUIT: 64,
  /** Its impedance has risen far above what is normal for it. */
  SPIKE: 128,
  /** It is not in the routing pool: it is about to join or to leave the mesh. */
  OUTSIDE: 512,
  /** Its keys are revoked: it receives no messages, and its own are rejected. */
  REVOKED: 1024,
  /**
   * Its cluster or sector is compromised: no agent's message crosses that boundary, in either direction or priority.
   */
  CLUSTER_SEALED: 2048,
  SECTOR_SEALED: 4096,
  /** Its turns are suspended: its name is frozen. The row's thread writes this mark, because rows are reused. */
  NAME_FROZEN: 8192,
  /** Its role or group is avoided. */
  ROLE: 16384,
} as const;

/** The marks of `route avoid`. */
export const AVOIDED_MARKS: number =
  RouteMark.AGENT | RouteMark.CLUSTER | RouteMark.SECTOR | RouteMark.ROLE;

/** The marks that suspend an agent's turns. */
export const FROZEN_MARKS: number = RouteMark.FROZEN | RouteMark.NAME_FROZEN;

/** The breaker marks. They keep operations and tasks away from an agent, but no tell or ask. */
export const CIRCUIT_MARKS: number =
  RouteMark.CLUSTER_CIRCUIT | RouteMark.SECTOR_CIRCUIT | RouteMark.GLOBAL_CIRCUIT;

/** The marks for which a sector skips an agent that was already scheduled. */
export const SKIP_MARKS: number = CIRCUIT_MARKS | RouteMark.REVOKED;

/** The marks of a region that is isolated because of a threat. */
export const SEAL_MARKS: number = RouteMark.CLUSTER_SEALED | RouteMark.SECTOR_SEALED;

const CLASSES = IMPEDANCE_CLASSES.length;
/** Word that is 1 once anything was avoided. */
const EVER = 1 + 2 * CLASSES;
/** Word that holds the operating mode, as an index in `MODES`. */
const MODE = EVER + 1;
/** Word that is 1 while agents' self-reported timing is ignored. */
const LOCKED = MODE + 1;
const MARKS_AT = (LOCKED + 1) * 4;

/** Bytes of shared memory for a mesh's routes. Zeroed memory means that no agent is avoided. */
export function routesBytes(topology: Topology): number {
  return homesAt(topology) + topology.spawnCapacity * 4;
}

function homesAt({ rows }: Topology): number {
  return MARKS_AT + Math.ceil(rows / 2) * 4;
}

/**
 * Whether a message from `source` to `target` would enter or leave a compromised region. A spawned child counts as being
 * where its parent is. Main's messages of priority 3 pass, so that an operator can examine the region.
 */
export function isSealed(
  routes: RouteMarks,
  topology: Topology,
  source: number,
  target: number,
  priority: number,
): boolean {
  const to = routes.homeOf(target);
  if (source < 0 || source === topology.orchestrator)
    return priority < 3 && (routes.marks[to] & SEAL_MARKS) !== 0;
  const from = routes.homeOf(source);
  const mark = routes.marks[from] | routes.marks[to];
  if ((mark & RouteMark.SECTOR_SEALED) !== 0 && sectorOf(topology, from) !== sectorOf(topology, to))
    return true;
  return (
    (mark & RouteMark.CLUSTER_SEALED) !== 0 && clusterOf(topology, from) !== clusterOf(topology, to)
  );
}

/** A thread's view of the route marks. `classes` is the registry's class column. */
export class RouteMarks {
  /** {@link RouteMark} by row. */
  readonly marks: Uint16Array;
  /** Bits of the classes avoided, then two words of capability bits for each class. */
  readonly words: Int32Array;
  readonly #classes: Uint8Array;
  readonly #homes: Int32Array;
  readonly #spawnBase: number;
  #isNameAvoided: ((row: number) => boolean) | undefined;

  /** RangeError when the buffer is shorter than {@link routesBytes}. */
  constructor(buffer: ArrayBufferLike, topology: Topology, classes: Uint8Array) {
    const needed = routesBytes(topology);
    if (buffer.byteLength < needed)
      throw new RangeError(`buffer: expected at least ${needed} bytes, got ${buffer.byteLength}`);
    this.words = new Int32Array(buffer, 0, LOCKED + 1);
    this.marks = new Uint16Array(buffer, MARKS_AT, topology.rows);
    this.#classes = classes;
    this.#homes = new Int32Array(buffer, homesAt(topology), topology.spawnCapacity);
    this.#spawnBase = topology.spawnBase;
  }

  /** The topology agent that a spawned child descends from; for any other actor, its own row. */
  homeOf(row: number): number {
    if (row < this.#spawnBase) return row;
    const home = this.#homes[row - this.#spawnBase];
    return home === 0 ? row : home - 1;
  }

  /** Records the parent of the child spawned in this row. Call on the thread that runs both. */
  setParent(child: number, parent: number): void {
    this.#homes[child - this.#spawnBase] = this.homeOf(parent) + 1;
  }

  /** True if no agent has ever been avoided, so that no row needs checking. */
  get isClear(): boolean {
    return this.words[EVER] === 0;
  }

  /** Records that agents may be avoided from now on. Main only. */
  noteAvoiding(): void {
    Atomics.store(this.words, EVER, 1);
  }

  /** Makes this thread's routing also avoid the rows for which `isAvoided` is true. Main only, as it chooses the agents. */
  avoidByName(isAvoided: ((row: number) => boolean) | undefined): void {
    this.#isNameAvoided = isAvoided;
    if (isAvoided !== undefined) this.noteAvoiding();
  }

  /** Whether the keys of this row's agent are revoked. */
  isRevoked(row: number): boolean {
    return (this.marks[row] & RouteMark.REVOKED) !== 0;
  }

  /** Marks a row as revoked or reinstated. Its earlier messages stay void after reinstatement. Main only. */
  setRevoked(row: number, on: boolean): void {
    this.noteAvoiding();
    setBits(this.marks, row, RouteMark.REVOKED, on);
  }

  /** Index of the operating mode in `MODES`; 0 is FULL. */
  get mode(): number {
    return this.words[MODE];
  }

  /** Whether agents' self-reported timing is ignored, in response to a timing attack. */
  get areWeightsLocked(): boolean {
    return this.words[LOCKED] !== 0;
  }

  /** Whether traffic is routed around this row's agent for a reason other than the `ignored` marks: by default, a breaker or revoked keys. */
  isAvoided(row: number, ignored: number = SKIP_MARKS): boolean {
    if (this.#isNameAvoided?.(row) === true) return true;
    return (this.marks[row] & ~ignored) !== 0 || (this.words[0] & (1 << this.#classes[row])) !== 0;
  }

  /** Whether traffic may go to this row or, given a capability bit (0–63), traffic for that capability. O(1). */
  isRoutable(row: number, capabilityBit = -1): boolean {
    if (this.marks[row] !== 0 || this.#isNameAvoided?.(row) === true) return false;
    if (row >= this.#spawnBase && (this.marks[this.homeOf(row)] & CIRCUIT_MARKS) !== 0)
      return false;
    const index = this.#classes[row];
    if ((this.words[0] & (1 << index)) !== 0) return false;
    if (capabilityBit < 0) return true;
    const word = this.words[1 + 2 * index + (capabilityBit >>> 5)];
    return (word & (1 << (capabilityBit & 31))) === 0;
  }
}

const CIRCUIT_OF = {
  cluster: RouteMark.CLUSTER_CIRCUIT,
  sector: RouteMark.SECTOR_CIRCUIT,
  global: RouteMark.GLOBAL_CIRCUIT,
} as const;

/** What is avoided, since when and why. */
export interface AvoidedTarget {
  readonly target: string;
  /** Avoided only for this capability bit, 0–63; for all traffic if undefined. */
  readonly capabilityBit: number | undefined;
  readonly reason: string | undefined;
  readonly sinceMs: number;
  /** The conflict for which it is held; undefined if an operator asked to avoid it. */
  readonly conflictId?: string;
}

/** The single writer of the routes, on main. Keeps one entry per combination of target, capability and conflict. */
export class RouteTable {
  readonly #marks: RouteMarks;
  readonly #topology: Topology;
  /** Each with the row of its target, which may have several names; −1 for a class, a role or a group. */
  readonly #avoided = new Map<string, { readonly entry: AvoidedTarget; readonly row: number }>();

  constructor(marks: RouteMarks, topology: Topology) {
    this.#marks = marks;
    this.#topology = topology;
  }

  /**
   * Routes traffic around an agent, cluster or sector (by address), a role, a group or a class. For a class, `capabilityBit` limits
   * this to one capability. Calling it again updates the reason. Throws RangeError for any other target.
   */
  avoid(
    target: string,
    nowMs: number,
    options: { readonly capabilityBit?: number; readonly reason?: string } = {},
  ): void {
    const { capabilityBit, reason } = options;
    this.#add({ target, capabilityBit, reason, sinceMs: nowMs });
  }

  /** Avoids a target for a conflict until {@link release}, independently of {@link avoid} and {@link allow}. */
  hold(target: string, conflictId: string, nowMs: number, reason: string): void {
    this.#add({ target, capabilityBit: undefined, reason, sinceMs: nowMs, conflictId });
  }

  /** Undoes {@link avoid}; true if the target was avoided. Other entries that cover the same agents remain. */
  allow(target: string, capabilityBit?: number): boolean {
    return this.#remove({ target, capabilityBit });
  }

  /** Undoes {@link hold}; true if the conflict held the target. */
  release(target: string, conflictId: string): boolean {
    return this.#remove({ target, capabilityBit: undefined, conflictId });
  }

  #add(entry: AvoidedTarget): void {
    const { target, capabilityBit } = entry;
    this.#set(target, capabilityBit, true);
    this.#marks.noteAvoiding();
    const row = indexOfAddress(this.#topology, target);
    const key = keyOf(entry, row);
    const sinceMs = this.#avoided.get(key)?.entry.sinceMs ?? entry.sinceMs;
    this.#avoided.set(key, { entry: { ...entry, sinceMs }, row });
  }

  #remove(entry: AvoidedKey): boolean {
    const { target, capabilityBit } = entry;
    const row = indexOfAddress(this.#topology, target);
    if (!this.#avoided.delete(keyOf(entry, row))) return false;
    // Entries for the same target share one mark, so keep it while another remains.
    for (const other of this.#avoided.values())
      if (
        other.row === row &&
        (row >= 0 || (other.entry.target === target && other.entry.capabilityBit === capabilityBit))
      )
        return true;
    this.#set(target, capabilityBit, false);
    return true;
  }

  /** Ends the routes and holds of the agents and clusters in these rows, and returns them. */
  forget(rows: ReadonlySet<number>): AvoidedTarget[] {
    const { agents, leadBase, agentsPerCluster } = this.#topology;
    const marked = new Set<number>();
    for (const row of rows) {
      const [from, count, mark] =
        row < agents
          ? [row, 1, RouteMark.AGENT]
          : [(row - leadBase) * agentsPerCluster, agentsPerCluster, RouteMark.CLUSTER];
      if ((this.#marks.marks[from] & mark) === 0) continue;
      marked.add(row);
      this.setMark(from, count, mark, false);
    }
    const ended = [...this.#avoided].filter(([, { entry, row }]) =>
      row < 0 ? rows.has(ownerOfName(this.#topology, entry.target)) : marked.has(row),
    );
    for (const [key] of ended) this.#avoided.delete(key);
    for (const [, { entry, row }] of ended) if (row < 0) this.#markRole(entry.target, false);
    return ended.map(([, { entry }]) => entry);
  }

  /** Whether a target is neither a class, an address nor a role, in a tree, which can lose names. */
  isLostName(target: string): boolean {
    if (this.#topology.tree === undefined || indexOfAddress(this.#topology, target) >= 0)
      return false;
    if (isTreeSelection(this.#topology, target)) return false;
    return !IMPEDANCE_CLASSES.some(({ name }) => name === target);
  }

  /**
   * Applies a breaker's state. CLOSED admits all operations and tasks, OPEN none, and HALF_OPEN those for one agent in
   * `stride` of each cluster. `attempt` rotates that choice, so that one broken agent does not fail every trial.
   */
  setCircuit(place: CircuitPlace, state: CircuitState, attempt: number, stride: number): void {
    const { agentsPerCluster } = this.#topology;
    const mark = CIRCUIT_OF[place.level];
    const size = this.#sizeOf(place);
    const from = place.index * size;
    this.setMark(from, size, mark, state !== "CLOSED");
    if (state !== "HALF_OPEN") return;
    const step = Math.min(stride, agentsPerCluster);
    for (let row = from; row < from + size; row++) {
      if (((row % agentsPerCluster) + attempt) % step === 0) this.setMark(row, 1, mark, false);
    }
  }

  /** Seals or unseals the boundary of a compromised cluster or sector, in both directions and for all priorities. */
  seal(place: CircuitPlace, on: boolean): void {
    const { CLUSTER_SEALED, SECTOR_SEALED } = RouteMark;
    const size = this.#sizeOf(place);
    const mark = place.level === "cluster" ? CLUSTER_SEALED : SECTOR_SEALED;
    this.setMark(place.index * size, size, mark, on);
  }

  #sizeOf({ level }: CircuitPlace): number {
    const { agentsPerCluster, agentsPerSector, agents } = this.#topology;
    return { cluster: agentsPerCluster, sector: agentsPerSector, global: agents }[level];
  }

  /** Sets or clears a mark on `count` rows starting at `from`. */
  setMark(from: number, count: number, mark: number, on: boolean): void {
    for (let row = from; row < from + count; row++) setBits(this.#marks.marks, row, mark, on);
    this.#marks.noteAvoiding();
  }

  /** Publishes the operating mode's index to every thread. */
  setMode(rank: number): void {
    Atomics.store(this.#marks.words, MODE, rank);
  }

  /** Tells every thread whether to ignore agents' self-reported timing. */
  lockWeights(on: boolean): void {
    Atomics.store(this.#marks.words, LOCKED, on ? 1 : 0);
  }

  /** The avoided targets, in the order in which they were first avoided. */
  list(): readonly AvoidedTarget[] {
    return Array.from(this.#avoided.values(), ({ entry }) => entry);
  }

  /** Addresses of the agents whose keys are revoked. */
  revoked(): readonly string[] {
    const revoked: string[] = [];
    for (let agent = 0; agent < this.#topology.agents; agent++)
      if (this.#marks.isRevoked(agent)) revoked.push(addressOf(this.#topology, agent));
    return revoked;
  }

  #set(target: string, bit: number | undefined, on: boolean): void {
    const index = IMPEDANCE_CLASSES.findIndex(({ name }) => name === target);
    if (index >= 0) {
      const { words } = this.#marks;
      if (bit === undefined) setBits(words, 0, 1 << index, on);
      else if (Number.isInteger(bit) && bit >= 0 && bit < 64)
        setBits(words, 1 + 2 * index + (bit >>> 5), 1 << (bit & 31), on);
      else throw new ArgumentError("capabilityBit", "0 to 63", bit);
      return;
    }
    if (bit !== undefined)
      throw new ArgumentError(
        "target",
        "an impedance class (only a class can be avoided for one capability)",
        target,
      );
    if (isTreeSelection(this.#topology, target)) this.#markRole(target, on);
    else this.#setMarks(target, on);
  }

  /** Marks the free places too, so that a later member is avoided. Roles and groups overlap, and share the mark. */
  #markRole(target: string, on: boolean): void {
    const rowsOf = (name: string): number[] =>
      (isTreeSelection(this.#topology, name) && rowsOfPart(this.#topology.tree, name)) || [];
    const others = on ? [] : this.list().flatMap((entry) => rowsOf(entry.target));
    const staying = new Set(others);
    for (const row of rowsOf(target)) this.setMark(row, 1, RouteMark.ROLE, on || staying.has(row));
  }

  #setMarks(target: string, on: boolean): void {
    const topology = this.#topology;
    const row = indexOfAddress(topology, target);
    const kind = row < 0 ? undefined : kindOf(topology, row);
    if (kind === undefined || kind === "orchestrator")
      throw new ArgumentError(
        "target",
        "the address of an agent, a cluster or a sector, a role, or a class",
        target,
      );
    const { from, to } = agentsInScope(topology, target) ?? { from: row, to: row + 1 };
    const groupMark = kind === "lead" ? RouteMark.CLUSTER : RouteMark.SECTOR;
    const isAgent = kind === "agent" || kind === "spawned";
    this.setMark(from, to - from, isAgent ? RouteMark.AGENT : groupMark, on);
  }
}

function setBits(words: Uint16Array | Int32Array, at: number, bits: number, on: boolean): void {
  if (on) Atomics.or(words, at, bits);
  else Atomics.and(words, at, ~bits);
}

type AvoidedKey = Pick<AvoidedTarget, "target" | "capabilityBit" | "conflictId">;

function keyOf({ target, capabilityBit, conflictId }: AvoidedKey, row: number): string {
  return `${row < 0 ? target : row} ${capabilityBit} ${conflictId}`;
}
