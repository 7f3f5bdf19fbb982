import { queueRowOf, takesCalls } from "../../../../actors/sending/call-targets.ts";
import type { MeshPlan, ThreadView } from "../../../../actors/thread/memory.ts";
import { hashOf } from "../../../../actors/thread/names.ts";
import { decodeShort, encodeShort } from "../../../../base/coordination/primitives/short-float.ts";
import {
  isOver,
  NOT_STARTED,
  OFFLINE,
  QUARANTINED,
  STOPPED,
  VACANT_SLOT,
} from "../../../../base/coordination/registry/agent-state.ts";
import { foldCluster, foldSector } from "../../../../base/coordination/registry/aggregate.ts";
import { queuedAt } from "../../../../base/coordination/registry/heartbeat.ts";
import { PRESENT } from "../../../../base/coordination/registry/presence.ts";
import { FROZEN_MARKS, RouteMark } from "../../../../base/coordination/routing/routes.ts";
import {
  coordinatorOf,
  isNamedRow,
  sectorOf,
  type Topology,
} from "../../../../base/coordination/topology/topology.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { boundsAcrossNodes } from "../../../../mailbox/overflow.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { peekName } from "../../../named/calls/calls.ts";
import type { SectorMap } from "./sector-map.ts";

/**
 * Bytes per agent in {@link SectorRows}: index, state and presence, flags, six 32-bit values, route marks, the agent that it waits
 * for, its handled count, and four 16-bit values with three significant digits.
 */
const ROW_BYTES = 4 + 2 + 6 * 4 + 2 + 4 + 4 + 4 * 2;
const ROW_WORDS = ROW_BYTES / 4;
/** Bits that an agent's state takes in its byte. The agent's presence is stored in the bits above them. */
const STATE_BITS = 3;
/** The route marks set by an agent's host: circuit breakers, partial freezes, and agents joining or leaving. */
const GOSSIPED_MARKS =
  RouteMark.CLUSTER_CIRCUIT |
  RouteMark.SECTOR_CIRCUIT |
  RouteMark.CLUSTER_SEALED |
  RouteMark.SECTOR_SEALED |
  FROZEN_MARKS |
  RouteMark.OUTSIDE;

/** The registry rows of one sector's agents in a fixed binary format, gossiped twice a second. */
export type SectorRows = Uint8Array;

/** The fixed agents of a sector that stay down until an operator restarts them, by row. */
export interface EndedRows {
  readonly quarantined: readonly number[];
  /** Stopped by their supervisor. */
  readonly stopped: readonly number[];
  /** Stopped by themselves. */
  readonly finished: readonly number[];
}

/** Whether the rows cover every agent of a sector. */
export function isFullSector({ agentsPerSector }: Topology, rows: SectorRows): boolean {
  return rows.length === agentsPerSector * ROW_BYTES;
}

/** Encodes the rows of a local sector. */
export function readRows({ registry, topology, routes }: ThreadView, sector: number): SectorRows {
  const { agentsPerSector } = topology;
  const from = sector * agentsPerSector;
  const bytes = new Uint8Array(agentsPerSector * ROW_BYTES);
  const view = new DataView(bytes.buffer);
  for (let i = 0; i < agentsPerSector; i++) {
    const row = from + i;
    const at = i * ROW_BYTES;
    view.setUint32(at, i);
    bytes[at + 4] = registry.state[row] | (registry.presence[row] << STATE_BITS);
    bytes[at + 5] = registry.flags[row];
    view.setFloat32(at + 6, registry.latencyMs[row]);
    view.setFloat32(at + 10, registry.processingMs[row]);
    view.setFloat32(at + 14, registry.score[row]);
    view.setFloat32(at + 18, registry.reliability[row]);
    view.setUint32(at + 22, registry.capabilitiesLow[row]);
    view.setUint32(at + 26, registry.capabilitiesHigh[row]);
    view.setUint16(at + 30, routes.marks[row] & GOSSIPED_MARKS);
    const waitsOn = registry.waitsOn[row];
    // A child's index is only meaningful on its own node.
    view.setInt32(at + 32, waitsOn < topology.spawnBase ? waitsOn : -1);
    view.setUint32(at + 36, registry.handled[row]);
    view.setInt16(at + 40, encodeShort(registry.latencySpreadMs[row]));
    view.setInt16(at + 42, encodeShort(registry.processingSpreadMs[row]));
    view.setInt16(at + 44, encodeShort(registry.drift[row]));
    const queuedMs = queuedAt(registry, row) * registry.processingMs[row];
    view.setInt16(at + 46, encodeShort(registry.queuedWorkMs[row] || queuedMs));
  }
  return bytes;
}

/** The rows of a sector that differ from `before`. */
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
 * The registry rows of agents on other nodes. Main writes them from their hosts' gossip and from the count of messages
 * that it holds for them.
 */
export class RemoteRows {
  readonly #view: ThreadView;
  readonly #maxMessages: number;
  readonly #map: SectorMap;
  /** Called when agents on other nodes join or leave the mesh. */
  readonly #onPopulation: () => void;
  /** Sectors whose local threads are still draining their mailboxes. */
  readonly leaving: Set<number> = new Set();
  /** Sectors whose rows have been received from other nodes. */
  readonly #known = new Set<number>();
  /** Sectors for which it is known which agents exist, because this node ran the sector or heard from its host. */
  readonly populationKnown: Set<number> = new Set();
  /** Sectors whose rows are currently unknown. */
  readonly vacated: Set<number> = new Set();
  #isFull = false;

  constructor(plan: MeshPlan, view: ThreadView, map: SectorMap, onPopulation: () => void) {
    this.#onPopulation = onPopulation;
    this.#view = view;
    this.#maxMessages = boundsAcrossNodes(plan.bounds).maxMessages;
    this.#map = map;
    // Classes are the same on all nodes, so they are not gossiped. Workers write only those of their own agents.
    view.registry.class.set(view.topology.classOf);
  }

  /** Whether the state of a sector's agents is known. */
  isKnown(sector: number): boolean {
    return this.#isOurs(sector) || this.#known.has(sector);
  }

  #isOurs(sector: number): boolean {
    return this.#map.isHere(sector) || this.leaving.has(sector);
  }

  /**
   * The registry row whose queue depth counts the frame at `word`. That is the target's row, except for a call of a
   * named agent, where the hash of the agent's name selects the row.
   */
  rowOf({ words, bytes }: Pick<FrameMemory, "words" | "bytes">, word: number): number {
    const { topology } = this.#view;
    const target = Frame.target(words, word);
    if (!takesCalls(topology, target)) return target;
    const name = peekName(words, Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), word);
    return name === undefined ? target : queueRowOf(topology, target, hashOf(name));
  }

  /** Adds (`sign` 1) or removes (−1) a held message in an agent's row. Returns false if main does not own the row. */
  count(agent: number, bytes: number, sign: number): boolean {
    const { registry, topology } = this.#view;
    if (this.#isOurs(sectorOf(topology, agent))) return false;
    registry.queueDepth[agent] = Math.max(0, registry.queueDepth[agent] + sign);
    registry.queueBytes[agent] = Math.max(0, registry.queueBytes[agent] + sign * bytes);
    return true;
  }

  /** Makes all remote agents appear full to senders, or clears that. */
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
      const coordinator = coordinatorOf(topology, sector);
      if (topology.named > 0)
        registry.queueDepth[coordinator] = Math.max(0, registry.queueDepth[coordinator] + change);
    }
  }

  /**
   * Resets the queue counters of a sector's coordinator, which count the held calls whose agent name cannot be read.
   */
  #uncountCalls(sector: number): void {
    const { topology, registry } = this.#view;
    registry.queueDepth[coordinatorOf(topology, sector)] = 0;
    registry.queueBytes[coordinatorOf(topology, sector)] = 0;
  }

  /** Invalidates a sector's rows, because it has no host yet or its host is gone. */
  vacate(sector: number): void {
    this.vacated.add(sector);
    this.#known.delete(sector);
    this.#uncountCalls(sector);
    const { topology, registry } = this.#view;
    const { agentsPerSector } = topology;
    const from = sector * agentsPerSector;
    for (let agent = from; agent < from + agentsPerSector; agent++) {
      registry.queueDepth[agent] = 0;
      registry.queueBytes[agent] = 0;
      registry.currentSinceMs[agent] = 0;
      registry.waitsOn[agent] = -1;
      const state = registry.state[agent];
      if (!isOver(state) && state !== NOT_STARTED) registry.state[agent] = OFFLINE;
    }
  }

  /** Resets a sector's rows before it starts here. When starting from a cut, agents that had ended stay ended. */
  prepare(sector: number, isOfCut: boolean): void {
    this.vacated.delete(sector);
    this.populationKnown.add(sector);
    this.#uncountCalls(sector);
    const { topology, registry, routes } = this.#view;
    const { agentsPerSector } = topology;
    const from = sector * agentsPerSector;
    registry.queueDepth.fill(0, from, from + agentsPerSector);
    registry.queueBytes.fill(0, from, from + agentsPerSector);
    registry.queuedWorkMs.fill(0, from, from + agentsPerSector);
    registry.presence.fill(PRESENT, from, from + agentsPerSector);
    registry.remoteQueueDepth.fill(0, from, from + agentsPerSector);
    registry.flags.fill(0, from, from + agentsPerSector);
    registry.waitsOn.fill(-1, from, from + agentsPerSector);
    for (let agent = from; agent < from + agentsPerSector; agent++) {
      const state = registry.state[agent];
      if (state !== VACANT_SLOT && !(isOfCut && isOver(state))) registry.state[agent] = NOT_STARTED;
      // Clear the agent's circuit breaker and freeze marks, which belonged to the previous host.
      this.#mark(agent, routes.marks[agent] & RouteMark.OUTSIDE);
    }
  }

  /** Call after {@link prepare}: these agents do not start with their sector. */
  keepDown({ quarantined, stopped, finished }: EndedRows): void {
    const { registry } = this.#view;
    const end = (agent: number, state: number, stoppedItself: number): void => {
      if (registry.state[agent] === VACANT_SLOT) return;
      registry.state[agent] = state;
      registry.stoppedItself[agent] = stoppedItself;
    };
    for (const agent of quarantined) end(agent, QUARANTINED, 0);
    for (const agent of stopped) end(agent, STOPPED, 0);
    for (const agent of finished) end(agent, STOPPED, 1);
  }

  #mark(row: number, reported: number): void {
    const { routes } = this.#view;
    const marks = routes.marks[row];
    if ((marks & GOSSIPED_MARKS) === reported) return;
    routes.noteAvoiding();
    Atomics.store(routes.marks, row, (marks & ~GOSSIPED_MARKS) | reported);
  }

  /**
   * Applies gossiped rows of a sector whose host is `latencyMs` away. Other rows are unchanged. Returns false if a
   * local thread owns the sector, or if the update is partial and the remaining rows are unknown.
   */
  adopt(sector: number, rows: SectorRows, latencyMs: number, nowMs: number): boolean {
    const { topology, registry, clusters, sectors } = this.#view;
    const { agentsPerSector, agentsPerCluster, clustersPerSector } = topology;
    if (this.#isOurs(sector)) return false;
    if (!this.#known.has(sector) && !isFullSector(topology, rows)) return false;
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
      isAnother ||=
        !isNamedRow(topology, row) &&
        (registry.state[row] === VACANT_SLOT) !== (state === VACANT_SLOT);
      registry.state[row] = state;
      registry.presence[row] = (rows[at + 4] >> STATE_BITS) & 3;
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
      // Queue depth is not copied: here it counts the messages that this node holds for the agent.
      registry.queuedWorkMs[row] = decodeShort(view.getInt16(at + 46));
    }
    this.#known.add(sector);
    this.populationKnown.add(sector);
    if (isAnother) this.#onPopulation();
    registry.lastHeartbeatMs.fill(nowMs, from, from + agentsPerSector);
    const cluster = sector * clustersPerSector;
    clusters.lastUpdatedMs.fill(nowMs, cluster, cluster + clustersPerSector);
    for (const each of changed) foldCluster(registry, topology, clusters, each, nowMs);
    foldSector(clusters, topology, sectors, sector, nowMs);
    return true;
  }
}
