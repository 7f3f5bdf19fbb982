/**
 * Escalates misbehavior from agents to clusters and sectors. An agent becomes rogue through its own anomalies. Several
 * rogue agents within a time window compromise their cluster, regardless of its lead, and several compromised clusters
 * compromise their sector.
 *
 * An anomaly is behavior that no fault explains: contradicting peers, self-reporting what measurements refute, or
 * sending without permission. Crashes, silence and slowness are not anomalies; the failure classes cover them.
 */

import { setNewest } from "../primitives/bounded-map.ts";
import { clustersOfSector, type Topology } from "../topology/topology.ts";

/** Weak anomalies, each possibly a mistake, that make an agent rogue within the window. */
const WEAK_TO_ROGUE = 3;
/** Rogue agents that compromise a cluster, and compromised clusters that compromise a sector. */
export const TO_COMPROMISE = 3;
/** How long an anomaly counts, ms. */
export const ANOMALY_WINDOW_MS = 60_000;

/** A new finding. Findings are listed narrowest first, and each is reported once until it expires. */
export interface Escalation {
  readonly level: "agent" | "cluster" | "sector";
  /** Mesh-wide index of the agent, cluster or sector, from 0. */
  readonly index: number;
}

/** Most agents tracked. Beyond this, the oldest is dropped. */
const MAX_AGENTS = 10_000;

/** When each index was last flagged, oldest first. */
type Since = Map<number, number>;

/** Tracks the anomalies of all agents. Reads no clock. */
export class AnomalyTree {
  readonly #topology: Topology;
  /** Times of the weak anomalies of agents that are not rogue. */
  readonly #weak = new Map<number, number[]>();
  readonly #rogues: Since = new Map();
  readonly #clusters: Since = new Map();
  readonly #sectors: Since = new Map();

  constructor(topology: Topology) {
    this.#topology = topology;
  }

  /** Records an agent's anomaly. A single strong one makes it rogue. Spawned children are ignored. */
  note(agent: number, isStrong: boolean, nowMs: number): readonly Escalation[] {
    const { agents, agentsPerCluster, clustersPerSector } = this.#topology;
    if (!(agent >= 0 && agent < agents)) return [];
    this.#forget(nowMs);
    if (!isStrong && !this.#recordWeakAnomaly(agent, nowMs)) return [];
    const found: Escalation[] = [];
    let index = agent;
    for (const [level, since, siblings] of [
      ["agent", this.#rogues, agentsPerCluster],
      ["cluster", this.#clusters, clustersPerSector],
      ["sector", this.#sectors, 1],
    ] as const) {
      if (!since.has(index)) found.push({ level, index });
      setNewest(since, index, nowMs, MAX_AGENTS);
      index = Math.floor(index / siblings);
      // A cluster of two agents is compromised when both are.
      if (countWithin(since, index, siblings) < Math.min(TO_COMPROMISE, siblings)) break;
    }
    return found;
  }

  /** Clears the findings for an agent, cluster or sector after a person has reviewed them. */
  clearFindings({ level, index }: Escalation): void {
    const { agentsPerCluster, agentsPerSector } = this.#topology;
    const size = { agent: 1, cluster: agentsPerCluster, sector: agentsPerSector }[level];
    for (let agent = index * size; agent < (index + 1) * size; agent++) {
      this.#rogues.delete(agent);
      this.#weak.delete(agent);
    }
    if (level === "cluster") this.#clusters.delete(index);
    if (level !== "sector") return;
    this.#sectors.delete(index);
    for (const cluster of clustersOfSector(this.#topology, index)) this.#clusters.delete(cluster);
  }

  /** Records a weak anomaly and returns whether it reaches the threshold. */
  #recordWeakAnomaly(agent: number, nowMs: number): boolean {
    const times = (this.#weak.get(agent) ?? []).filter((atMs) => nowMs - atMs <= ANOMALY_WINDOW_MS);
    times.push(nowMs);
    this.#weak.delete(agent);
    if (times.length >= WEAK_TO_ROGUE) return true;
    setNewest(this.#weak, agent, times, MAX_AGENTS);
    return false;
  }

  #forget(nowMs: number): void {
    for (const since of [this.#rogues, this.#clusters, this.#sectors])
      for (const [index, atMs] of since) {
        if (nowMs - atMs <= ANOMALY_WINDOW_MS) break;
        since.delete(index);
      }
  }
}

function countWithin(since: Since, parent: number, size: number): number {
  let count = 0;
  for (const index of since.keys()) if (Math.floor(index / size) === parent) count++;
  return count;
}
