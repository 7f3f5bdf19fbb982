/**
 * The levels of a mesh's circuit breakers: one per cluster, one per sector, and one global. An agent's failure counts
 * toward its cluster and its sector, and OPEN sectors count toward the global breaker. Breakers are created lazily,
 * since most never see a failure.
 *
 * Exceeding a threshold that the user set is enough to open a breaker. With a default threshold, most of the region
 * must also be failing (`failing-agents.ts`).
 */

import { getOrCreate, setNewest } from "../primitives/bounded-map.ts";
import { wholeNumber } from "../primitives/check.ts";
import { clusterOf, type Topology } from "../topology/topology.ts";
import { BREAKER_TIMES, type BreakerTimes, Circuit, type CircuitState } from "./breaker.ts";
import { type FailingAgents, isMostlyFailing } from "./failing-agents.ts";

/** The region that a breaker protects. */
export type CircuitLevel = "cluster" | "sector" | "global";

/** Identifies a breaker: a cluster or sector by its mesh-wide index from 0; the global breaker has index 0. */
export interface CircuitPlace {
  readonly level: CircuitLevel;
  readonly index: number;
}

/** Thresholds and timings of a mesh's breakers. */
export interface BreakerSettings extends BreakerTimes {
  /** Failures tolerated in a cluster within the window. */
  readonly clusterFailures: number;
  /** Failures tolerated in a sector within the window. */
  readonly sectorFailures: number;
  /** Sectors that may be OPEN at once. */
  readonly globalSectors: number;
  /** Failures counted per agent within the window: its own and its replacement's. Its supervisor handles the rest. */
  readonly agentFailures: number;
}

export const BREAKER_SETTINGS: BreakerSettings = Object.freeze({
  ...BREAKER_TIMES,
  clusterFailures: 5,
  sectorFailures: 50,
  globalSectors: 10,
  agentFailures: 2,
});

/** A breaker's state change. */
export interface CircuitChange extends CircuitPlace {
  readonly from: CircuitState;
  readonly to: CircuitState;
  readonly atMs: number;
  readonly reason: string;
  /** How often it had opened before. Each attempt admits a different tenth of the traffic. */
  readonly attempt: number;
}

/** Callbacks for reporting changes and sending probes. */
export interface BreakerPorts {
  readonly onChange: (change: CircuitChange) => void;
  /** Sends a probe. Report its outcome to {@link BreakerTree.probed} with the same number. */
  readonly probe: (place: CircuitPlace, probe: number) => void;
  /** Which agents are failing. Without it the counts decide alone. */
  readonly agents?: FailingAgents;
  /**
   * Whether one of the rows [from, to) has an agent that shares no fate with its neighbours, and has not been failing
   * since `sinceMs`. A breaker with default thresholds does not cut it off.
   */
  readonly hasBystander?: (from: number, to: number, sinceMs: number) => boolean;
  /** Whether this node controls the global breaker. In a multi-node mesh only one does. Default: true. */
  readonly isLeader?: () => boolean;
}

/** Most agents whose failures are tracked individually. Beyond this, the oldest is dropped. */
const COUNTED_AGENTS = 10_000;
/** Most concurrent probes, so that a failure storm that opens a thousand breakers does not send a thousand probes. */
export const PROBES_AT_ONCE = 32;

const THRESHOLDS = {
  cluster: "clusterFailures",
  sector: "sectorFailures",
  global: "globalSectors",
} as const;

const GLOBAL: CircuitPlace = { level: "global", index: 0 };

/** All circuit breakers of a mesh. Reads no clock: the caller passes times in ms. */
export class BreakerTree {
  readonly #topology: Topology;
  readonly #settings: BreakerSettings;
  /** The settings that the user has set. */
  readonly #chosen: Partial<BreakerSettings>;
  readonly #ports: BreakerPorts;
  /** By {@link keyOf}. */
  readonly #circuits = new Map<string, Circuit>();
  /** The breakers that are not CLOSED, and why each opened. */
  readonly #opened = new Map<string, { readonly place: CircuitPlace; readonly reason: string }>();
  /** For each agent, the times of its counted failures, oldest first. */
  readonly #agents = new Map<number, number[]>();
  #openSectors = 0;
  /** Sectors that are OPEN at other nodes. */
  #remoteOpenSectors = 0;
  #probing = 0;

  /** RangeError when a threshold is not a whole number. */
  constructor(topology: Topology, ports: BreakerPorts, settings: Partial<BreakerSettings> = {}) {
    this.#topology = topology;
    this.#ports = ports;
    this.#chosen = settings;
    this.#settings = { ...BREAKER_SETTINGS, ...settings };
    wholeNumber("agentFailures", this.#settings.agentFailures, 1, 1_000);
    this.circuit(GLOBAL);
  }

  /** Records a failure of a topology agent. Other actors are ignored. */
  fail(agent: number, nowMs: number, reason: string): void {
    const cluster = clusterOf(this.#topology, agent);
    if (cluster < 0 || agent >= this.#topology.agents) return;
    const counts = this.#counts(agent, nowMs);
    const sector = Math.floor(cluster / this.#topology.clustersPerSector);
    for (const place of [
      { level: "cluster", index: cluster },
      { level: "sector", index: sector },
    ] as const) {
      // While HALF_OPEN every failure counts, since the few admitted agents may be the ones that failed before.
      if (counts || this.circuit(place).state === "HALF_OPEN") this.#fail(place, nowMs, reason);
    }
  }

  /** Records a failure of a whole cluster: almost none of its agents answered an operation. */
  failCluster(cluster: number, nowMs: number, reason: string): void {
    const sector = Math.floor(cluster / this.#topology.clustersPerSector);
    this.#fail({ level: "cluster", index: cluster }, nowMs, reason);
    this.#fail({ level: "sector", index: sector }, nowMs, reason);
  }

  /** Takes back the failures of an agent that has left. */
  forgetAgent(agent: number): void {
    const times = this.#agents.get(agent);
    if (times === undefined) return;
    this.#agents.delete(agent);
    const cluster = clusterOf(this.#topology, agent);
    const sector = Math.floor(cluster / this.#topology.clustersPerSector);
    for (const atMs of times) {
      this.circuit({ level: "cluster", index: cluster }).retract(atMs);
      this.circuit({ level: "sector", index: sector }).retract(atMs);
    }
  }

  /** Closes and discards the breaker of a cluster that has left. */
  forgetCluster(index: number, nowMs: number): void {
    const place = { level: "cluster", index } as const;
    this.reset(place, nowMs, "its cluster was removed");
    this.#circuits.delete(keyOf(place));
  }

  #fail(place: CircuitPlace, nowMs: number, reason: string): void {
    const mayOpen = (): boolean => this.#mayOpen(place, nowMs);
    this.#apply(place, nowMs, reason, (circuit) => circuit.fail(nowMs, mayOpen));
  }

  #mayOpen(place: CircuitPlace, nowMs: number): boolean {
    return this.#chosen[THRESHOLDS[place.level]] !== undefined || this.isFailing(place, nowMs);
  }

  /** Whether most of a region is failing, whatever its count of failures. */
  isFailing(place: CircuitPlace, nowMs: number): boolean {
    const { agents } = this.#ports;
    if (agents === undefined) return true;
    const windowStartMs = nowMs - this.#settings.windowMs;
    if (place.level === "global")
      return (
        this.#areMostSectorsOpen(agents, windowStartMs) &&
        this.#ports.hasBystander?.(0, this.#topology.agents, windowStartMs) !== true
      );
    const { agentsPerCluster, agentsPerSector } = this.#topology;
    const size = place.level === "cluster" ? agentsPerCluster : agentsPerSector;
    const { state, sinceMs } = this.circuit(place);
    const isTrial = state === "HALF_OPEN";
    const from = place.index * size;
    const startMs = isTrial ? sinceMs : windowStartMs;
    const { failing, used, all } = agents.count(from, from + size, startMs);
    // A trial admits only a few agents, so judge it by those.
    if (!isMostlyFailing(failing, used, isTrial ? used : all)) return false;
    return this.#ports.hasBystander?.(from, from + size, startMs) !== true;
  }

  /** The mesh is judged by its sectors, because other nodes report open circuits and not failing agents. */
  #areMostSectorsOpen(agents: FailingAgents, sinceMs: number): boolean {
    const { sectors, agentsPerSector } = this.#topology;
    let used = 0;
    let all = 0;
    for (let sector = 0; sector < sectors; sector++) {
      const from = sector * agentsPerSector;
      const counts = agents.count(from, from + agentsPerSector, sinceMs);
      if (counts.all > 0) all++;
      if (counts.used > 0 || this.circuit({ level: "sector", index: sector }).state === "OPEN")
        used++;
    }
    return isMostlyFailing(this.#openSectors + this.#remoteOpenSectors, used, all);
  }

  /** Closes the breakers whose trial has ended, and sends the probes that are due. */
  tick(nowMs: number): void {
    for (const place of this.list()) {
      const isClosed = this.#apply(place, nowMs, "recovered", (circuit) => circuit.close(nowMs));
      if (isClosed || this.#probing >= PROBES_AT_ONCE) continue;
      const probe = this.circuit(place).beginProbe(nowMs);
      if (probe === 0) continue;
      this.#probing++;
      this.#ports.probe(place, probe);
    }
  }

  /** Reports a probe's outcome. Call exactly once for each requested probe. */
  probed(place: CircuitPlace, probe: number, succeeded: boolean, nowMs: number): void {
    this.#probing--;
    const reason = "a probe was answered";
    this.#apply(place, nowMs, reason, (circuit) => circuit.probed(probe, succeeded, nowMs));
  }

  /** Forces a breaker open, with a probe after `probeInMs` (default: `probeAfterMs`). False if it was already OPEN. */
  trip(place: CircuitPlace, nowMs: number, reason: string, probeInMs?: number): boolean {
    return this.#apply(place, nowMs, reason, (circuit) => circuit.trip(nowMs, probeInMs));
  }

  /** Closes a breaker and clears its failures. False if it was already CLOSED. */
  reset(place: CircuitPlace, nowMs: number, reason: string): boolean {
    return this.#apply(place, nowMs, reason, (circuit) => circuit.reset(nowMs));
  }

  /** The breaker at `place`, in any state. Treat it as read-only. */
  circuit(place: CircuitPlace): Circuit {
    const { level, index } = place;
    const { clusters, sectors } = this.#topology;
    if (level !== "global")
      wholeNumber(level, index, 0, (level === "cluster" ? clusters : sectors) - 1);
    const create = (): Circuit => new Circuit(this.#settings[THRESHOLDS[level]], this.#settings);
    return getOrCreate(this.#circuits, keyOf(place), create);
  }

  /** Why a breaker opened; undefined if it is CLOSED. */
  reason(place: CircuitPlace): string | undefined {
    return this.#opened.get(keyOf(place))?.reason;
  }

  /** All breakers that are not CLOSED, in the order in which they opened. */
  list(): readonly CircuitPlace[] {
    return Array.from(this.#opened.values(), ({ place }) => place);
  }

  /** Runs `change`, which returns whether it changed the breaker's state, and reports that. */
  #apply(
    place: CircuitPlace,
    nowMs: number,
    reason: string,
    change: (circuit: Circuit) => boolean,
  ): boolean {
    const circuit = this.circuit(place);
    const from = circuit.state;
    if (!change(circuit)) return false;
    const to = circuit.state;
    // HALF_OPEN keeps the reason for which the breaker opened.
    if (to === "OPEN") this.#opened.set(keyOf(place), { place, reason });
    else if (to === "CLOSED") this.#opened.delete(keyOf(place));
    const attempt = Math.max(0, circuit.openings - 1);
    this.#ports.onChange({ ...place, from, to, atMs: nowMs, reason, attempt });
    if (place.level === "sector" && from === "OPEN") this.#openSectors--;
    if (place.level === "sector" && to === "OPEN") {
      this.#openSectors++;
      this.#evaluateGlobalBreaker(nowMs);
    }
    return true;
  }

  /** Sets the number of sectors that are OPEN at other nodes. */
  setElsewhere(count: number, nowMs: number): void {
    const isMore = count > this.#remoteOpenSectors;
    this.#remoteOpenSectors = count;
    if (isMore) this.#evaluateGlobalBreaker(nowMs);
  }

  /** Re-evaluates the global breaker after more sectors have opened. */
  #evaluateGlobalBreaker(nowMs: number): void {
    if (this.#ports.isLeader?.() === false) return;
    const open = this.#openSectors + this.#remoteOpenSectors;
    const reason = `${open} sectors are open`;
    // While the global breaker is HALF_OPEN, each sector that opens counts as a failure.
    const { state } = this.circuit(GLOBAL);
    if (state === "HALF_OPEN") this.#fail(GLOBAL, nowMs, reason);
    const isExceeded = state === "CLOSED" && open > this.#settings.globalSectors;
    if (isExceeded && this.#mayOpen(GLOBAL, nowMs)) this.trip(GLOBAL, nowMs, reason);
  }

  #counts(agent: number, nowMs: number): boolean {
    const { agentFailures, windowMs } = this.#settings;
    const times = this.#agents.get(agent) ?? [];
    if (times.length === agentFailures) {
      if (nowMs - times[0] < windowMs) return false;
      times.shift();
    }
    times.push(nowMs);
    setNewest(this.#agents, agent, times, COUNTED_AGENTS);
    return true;
  }
}

function keyOf({ level, index }: CircuitPlace): string {
  return `${level} ${index}`;
}
