import { isOver, NOT_STARTED, OFFLINE, VACANT_SEAT } from "../../coordination/agent-state.ts";
import { foldCluster, foldSector } from "../../coordination/aggregate.ts";
import { RouteMark } from "../../coordination/routes.ts";
import { decodeShort, encodeShort } from "../../coordination/short-float.ts";
import { sectorOf, type Topology } from "../../coordination/topology.ts";
import { boundsAcrossNodes } from "../../mailbox/overflow.ts";
import type { MeshPlan, ThreadView } from "../plan/memory.ts";
import type { SectorMap } from "./sector-map.ts";

/**
 * Bytes of one agent in {@link SectorRows}: its place, state, flags, six figures, why no traffic is led to it, whom
 * it waits for, how many messages it has handled, and four figures of three digits.
 */
const ROW_BYTES = 4 + 2 + 6 * 4 + 2 + 4 + 4 + 4 * 2;
const ROW_WORDS = ROW_BYTES / 4;
/** What the node that has an agent finds out of it: circuits, parts that are frozen, who joins or leaves. */
const TOLD_MARKS =
  RouteMark.CLUSTER_CIRCUIT |
  RouteMark.SECTOR_CIRCUIT |
  RouteMark.CLUSTER_SEALED |
  RouteMark.SECTOR_SEALED |
  RouteMark.FROZEN |
  RouteMark.OUTSIDE;

/** What a node tells of agents of one of its sectors, twice a second: fixed binary. */
export type SectorRows = Uint8Array;

/** Whether all agents of a sector are in it. */
export function isWholeSector({ agentsPerSector }: Topology, rows: SectorRows): boolean {
  return rows.length === agentsPerSector * ROW_BYTES;
}

/** Takes down the rows of a sector of this node. */
export function readRows({ registry, topology, routes }: ThreadView, sector: number): SectorRows {
  const { agentsPerSector } = topology;
  const from = sector * agentsPerSector;
  const bytes = new Uint8Array(agentsPerSector * ROW_BYTES);
  const view = new DataView(bytes.buffer);
  for (let i = 0; i < agentsPerSector; i++) {
    const row = from + i;
    const at = i * ROW_BYTES;
    view.setUint32(at, i);
    bytes[at + 4] = registry.state[row];
    bytes[at + 5] = registry.flags[row];
    view.setFloat32(at + 6, registry.latencyMs[row]);
    view.setFloat32(at + 10, registry.processingMs[row]);
    view.setFloat32(at + 14, registry.score[row]);
    view.setFloat32(at + 18, registry.reliability[row]);
    view.setUint32(at + 22, registry.capabilitiesLow[row]);
    view.setUint32(at + 26, registry.capabilitiesHigh[row]);
    view.setUint16(at + 30, routes.marks[row] & TOLD_MARKS);
    const waitsOn = registry.waitsOn[row];
    // A child has another place on each node.
    view.setInt32(at + 32, waitsOn < topology.spawnBase ? waitsOn : -1);
    view.setUint32(at + 36, registry.handled[row]);
    view.setInt16(at + 40, encodeShort(registry.latencySpreadMs[row]));
    view.setInt16(at + 42, encodeShort(registry.processingSpreadMs[row]));
    view.setInt16(at + 44, encodeShort(registry.drift[row]));
    const queuedMs = registry.queueDepth[row] * registry.processingMs[row];
    view.setInt16(at + 46, encodeShort(registry.queuedWorkMs[row] || queuedMs));
  }
  return bytes;
}

/** Of the rows of a sector those that were not the same before. */
export function changedRows(before: SectorRows, now: SectorRows): SectorRows {
  const [old, words] = [before, now].map(({ buffer }) => new Int32Array(buffer));
  const changed = new Int32Array(words.length);
  let length = 0;
  for (let at = 0; at < words.length; at += ROW_WORDS) {
    let i = 0;
    while (i < ROW_WORDS && words[at + i] === old[at + i]) i++;
    if (i === ROW_WORDS) continue;
    changed.set(words.subarray(at, at + ROW_WORDS), length);
    length += ROW_WORDS;
  }
  return new Uint8Array(changed.buffer, 0, length * 4);
}

/**
 * The rows of agents that other nodes have, of which main is the writer here: what their nodes tell of them, and how
 * much is held for them.
 */
export class AwayRows {
  readonly #view: ThreadView;
  readonly #maxMessages: number;
  readonly #map: SectorMap;
  /** Agents of other nodes have joined the mesh, or left it. */
  readonly #onPopulation: () => void;
  /** Sectors whose threads still empty their mailboxes. */
  readonly #leaving = new Set<number>();
  /** Sectors of which other nodes have told. */
  readonly #known = new Set<number>();
  /** Sectors of which this node knows who was there last: it has had them, or heard from whoever has them. */
  readonly #heardOf = new Set<number>();
  /** Sectors of which nothing is known by now. */
  readonly vacated: Set<number> = new Set();
  #isFull = false;

  constructor(plan: MeshPlan, view: ThreadView, map: SectorMap, onPopulation: () => void) {
    this.#onPopulation = onPopulation;
    this.#view = view;
    this.#maxMessages = boundsAcrossNodes(plan.bounds).maxMessages;
    this.#map = map;
    // The same at all nodes, and so not told; a worker writes it only of the agents that it starts.
    view.registry.class.set(view.topology.classOf);
  }

  /** The thread of this node still writes the rows of a sector that has left it, or has stopped to. */
  setLeaving(sector: number, leaving: boolean): void {
    if (leaving) this.#leaving.add(sector);
    else this.#leaving.delete(sector);
  }

  /** Whether any sector is on its way from this node to another. */
  get areLeaving(): boolean {
    return this.#leaving.size > 0;
  }

  /** Whether anything is known of a sector's agents. */
  isKnown(sector: number): boolean {
    return this.#isOurs(sector) || this.#known.has(sector);
  }

  isHeardOf(sector: number): boolean {
    return this.#heardOf.has(sector);
  }

  /** Another node has a sector, and may change who is there. */
  leaveTo(sector: number): void {
    this.#heardOf.delete(sector);
  }

  #isOurs(sector: number): boolean {
    return this.#map.isHere(sector) || this.#leaving.has(sector);
  }

  /** Counts a message that is held for an agent (`sign` 1), or no more (−1); false when its row is not main's. */
  count(agent: number, bytes: number, sign: number): boolean {
    const { registry, topology } = this.#view;
    if (this.#isOurs(sectorOf(topology, agent))) return false;
    registry.queueDepth[agent] = Math.max(0, registry.queueDepth[agent] + sign);
    registry.queueBytes[agent] = Math.max(0, registry.queueBytes[agent] + sign * bytes);
    return true;
  }

  /** To all that send to them these agents have no room, or have it again. */
  setFull(full: boolean): void {
    if (this.#isFull === full) return;
    this.#isFull = full;
    const { topology, registry } = this.#view;
    const { agentsPerSector, sectors } = topology;
    const change = full ? this.#maxMessages : -this.#maxMessages;
    for (let sector = 0; sector < sectors; sector++) {
      if (this.#isOurs(sector)) continue;
      const from = sector * agentsPerSector;
      for (let agent = from; agent < from + agentsPerSector; agent++)
        registry.queueDepth[agent] = Math.max(0, registry.queueDepth[agent] + change);
    }
  }

  /** What is known of a sector's agents is void: nobody has them yet, or whoever had them is gone. */
  vacate(sector: number): void {
    this.vacated.add(sector);
    this.#known.delete(sector);
    const { topology, registry } = this.#view;
    const { agentsPerSector } = topology;
    const from = sector * agentsPerSector;
    for (let agent = from; agent < from + agentsPerSector; agent++) {
      registry.queueDepth[agent] = 0;
      registry.queueBytes[agent] = 0;
      registry.currentSinceMs[agent] = 0;
      registry.waitsOn[agent] = -1;
      if (isOver(registry.state[agent])) continue;
      registry.state[agent] = registry.state[agent] === NOT_STARTED ? NOT_STARTED : OFFLINE;
    }
  }

  /** A sector of this node is about to be started; as the cut has it, whoever had ended there stays so. */
  prepare(sector: number, isOfCut: boolean): void {
    this.vacated.delete(sector);
    this.#heardOf.add(sector);
    const { topology, registry, routes } = this.#view;
    const { agentsPerSector } = topology;
    const from = sector * agentsPerSector;
    registry.queueDepth.fill(0, from, from + agentsPerSector);
    registry.queueBytes.fill(0, from, from + agentsPerSector);
    registry.queuedWorkMs.fill(0, from, from + agentsPerSector);
    registry.flags.fill(0, from, from + agentsPerSector);
    registry.waitsOn.fill(-1, from, from + agentsPerSector);
    for (let agent = from; agent < from + agentsPerSector; agent++) {
      const state = registry.state[agent];
      if (state !== VACANT_SEAT && !(isOfCut && isOver(state))) registry.state[agent] = NOT_STARTED;
      // Its circuits and its standstill were those of the node that had it.
      this.#mark(agent, routes.marks[agent] & RouteMark.OUTSIDE);
    }
  }

  #mark(row: number, told: number): void {
    const { routes } = this.#view;
    const marks = routes.marks[row];
    if ((marks & TOLD_MARKS) === told) return;
    routes.noteAvoiding();
    Atomics.store(routes.marks, row, (marks & ~TOLD_MARKS) | told);
  }

  /**
   * Takes over what another node tells of agents of a sector, whose messages need `latencyMs` to get there; the others
   * are as they were. False when it cannot: a thread of this node has them, or nothing is known of the others.
   */
  adopt(sector: number, rows: SectorRows, latencyMs: number, nowMs: number): boolean {
    const { topology, registry, clusters, sectors } = this.#view;
    const { agentsPerSector, agentsPerCluster, clustersPerSector } = topology;
    if (this.#isOurs(sector)) return false;
    if (!this.#known.has(sector) && !isWholeSector(topology, rows)) return false;
    this.vacated.delete(sector);
    const from = sector * agentsPerSector;
    const view = new DataView(rows.buffer, rows.byteOffset, rows.byteLength);
    const changed = new Set<number>();
    let isAnother = false;
    for (let at = 0; at < rows.length; at += ROW_BYTES) {
      const place = view.getUint32(at);
      const row = from + place;
      changed.add(Math.floor(row / agentsPerCluster));
      const state = rows[at + 4] & 7;
      isAnother ||= (registry.state[row] === VACANT_SEAT) !== (state === VACANT_SEAT);
      registry.state[row] = state;
      this.#mark(row, view.getUint16(at + 30));
      registry.flags[row] = rows[at + 5];
      registry.latencyMs[row] = view.getFloat32(at + 6) + latencyMs;
      registry.processingMs[row] = view.getFloat32(at + 10);
      registry.score[row] = Math.min(1000, view.getFloat32(at + 14) + latencyMs);
      registry.reliability[row] = view.getFloat32(at + 18);
      registry.capabilitiesLow[row] = view.getUint32(at + 22);
      registry.capabilitiesHigh[row] = view.getUint32(at + 26);
      registry.waitsOn[row] = view.getInt32(at + 32);
      registry.handled[row] = view.getUint32(at + 36);
      registry.latencySpreadMs[row] = decodeShort(view.getInt16(at + 40));
      registry.processingSpreadMs[row] = decodeShort(view.getInt16(at + 42));
      registry.drift[row] = decodeShort(view.getInt16(at + 44));
      // Its depth here is of what this node holds for it.
      registry.queuedWorkMs[row] = decodeShort(view.getInt16(at + 46));
    }
    this.#known.add(sector);
    this.#heardOf.add(sector);
    if (isAnother) this.#onPopulation();
    registry.lastHeartbeatMs.fill(nowMs, from, from + agentsPerSector);
    const cluster = sector * clustersPerSector;
    clusters.lastUpdatedMs.fill(nowMs, cluster, cluster + clustersPerSector);
    for (const each of changed) foldCluster(registry, topology, clusters, each, nowMs);
    foldSector(clusters, topology, sectors, sector, nowMs);
    return true;
  }
}
