/**
 * The levels of a mesh's circuit breakers: one per cluster, one per sector, and one global. An agent's failure counts
 * toward its cluster and its sector, and OPEN sectors count toward the global breaker. Breakers are created lazily,
 * since most never see a failure.
 *
 * Exceeding a threshold that the user set is enough to open a breaker. With a default threshold, most of the region
 * must also be failing (`failing-agents.ts`).
 */

import { setNewest } from "../primitives/bounded-map.ts";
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
  readonly #clusters = new Map<number, Circuit>();
  readonly #sectors = new Map<number, Circuit>();
  readonly #global: Circuit;
  /** Why each breaker that is not CLOSED opened; `#places` lists those breakers. */
  readonly #reasons = new Map<string, string>();
  readonly #places = new Map<string, CircuitPlace>();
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
    this.#global = new Circuit(this.#settings.globalSectors, this.#settings);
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
      if (counts || this.#createCircuit(place).state === "HALF_OPEN")
        this.#fail(place, nowMs, reason);
    }
  }

  /** Records a failure of a whole cluster: almost none of its agents answered an operation. */
  failCluster(cluster: number, nowMs: number, reason: string): void {
    const sector = Math.floor(cluster / this.#topology.clustersPerSector);
    this.#fail({ level: "cluster", index: cluster }, nowMs, reason);
    this.#fail({ level: "sector", index: sector }, nowMs, reason);
  }

  #fail(place: CircuitPlace, nowMs: number, reason: string): void {
    const circuit = this.#createCircuit(place);
    const from = circuit.state;
    if (circuit.fail(nowMs, () => this.#mayOpen(place, nowMs)))
      this.#changed(place, circuit, from, nowMs, reason);
  }

  #mayOpen(place: CircuitPlace, nowMs: number): boolean {
    return this.#chosen[THRESHOLDS[place.level]] !== undefined || this.isFailing(place, nowMs);
  }

  /** Whether most of a region is failing, whatever its count of failures. */
  isFailing(place: CircuitPlace, nowMs: number): boolean {
    const { agents } = this.#ports;
    if (agents === undefined) return true;
    const windowStartMs = nowMs - this.#settings.windowMs;
    if (place.level === "global") return this.#areMostSectorsOpen(agents, windowStartMs);
    const { agentsPerCluster, agentsPerSector } = this.#topology;
    const size = place.level === "cluster" ? agentsPerCluster : agentsPerSector;
    const { state, sinceMs } = this.#createCircuit(place);
    const isTrial = state === "HALF_OPEN";
    const from = place.index * size;
    const { failing, used, all } = agents.count(
      from,
      from + size,
      isTrial ? sinceMs : windowStartMs,
    );
    // A trial admits only a few agents, so judge it by those.
    return isMostlyFailing(failing, used, isTrial ? used : all);
  }

  /** The mesh is judged by its sectors, because other nodes report open circuits and not failing agents. */
  #areMostSectorsOpen(agents: FailingAgents, sinceMs: number): boolean {
    const { sectors, agentsPerSector } = this.#topology;
    let used = 0;
    let all = 0;
    for (let sector = 0; sector < sectors; sector++) {
      const counts = agents.count(
        sector * agentsPerSector,
        (sector + 1) * agentsPerSector,
        sinceMs,
      );
      if (counts.all > 0) all++;
      if (counts.used > 0 || this.#sectors.get(sector)?.state === "OPEN") used++;
    }
    return isMostlyFailing(this.#openSectors + this.#remoteOpenSectors, used, all);
  }

  /** Closes the breakers whose trial has ended, and sends the probes that are due. */
  tick(nowMs: number): void {
    for (const [key, place] of [...this.#places]) {
      const circuit = this.#createCircuit(place);
      const from = circuit.state;
      if (circuit.close(nowMs)) this.#changed(place, circuit, from, nowMs, "recovered");
      else if (this.#probing < PROBES_AT_ONCE) {
        const probe = circuit.beginProbe(nowMs);
        if (probe === 0 || !this.#places.has(key)) continue;
        this.#probing++;
        this.#ports.probe(place, probe);
      }
    }
  }

  /** Reports a probe's outcome. Call exactly once for each requested probe. */
  probed(place: CircuitPlace, probe: number, succeeded: boolean, nowMs: number): void {
    this.#probing--;
    const circuit = this.#createCircuit(place);
    const from = circuit.state;
    if (circuit.probed(probe, succeeded, nowMs))
      this.#changed(place, circuit, from, nowMs, "a probe was answered");
  }

  /** Forces a breaker open, with a probe after `probeInMs` (default: `probeAfterMs`). False if it was already OPEN. */
  trip(place: CircuitPlace, nowMs: number, reason: string, probeInMs?: number): boolean {
    const circuit = this.#createCircuit(place);
    const from = circuit.state;
    if (!circuit.trip(nowMs, probeInMs)) return false;
    this.#changed(place, circuit, from, nowMs, reason);
    return true;
  }

  /** Closes a breaker and clears its failures. False if it was already CLOSED. */
  reset(place: CircuitPlace, nowMs: number, reason: string): boolean {
    const circuit = this.#createCircuit(place);
    const from = circuit.state;
    if (!circuit.reset(nowMs)) return false;
    this.#changed(place, circuit, from, nowMs, reason);
    return true;
  }

  /** The breaker at `place`, in any state. Treat it as read-only. */
  circuit(place: CircuitPlace): Circuit {
    return this.#createCircuit(place);
  }

  /** Why a breaker opened; undefined if it is CLOSED. */
  reason(place: CircuitPlace): string | undefined {
    return this.#reasons.get(keyOf(place));
  }

  /** All breakers that are not CLOSED, in the order in which they opened. */
  list(): readonly CircuitPlace[] {
    return [...this.#places.values()];
  }

  #changed(
    place: CircuitPlace,
    circuit: Circuit,
    from: CircuitState,
    nowMs: number,
    reason: string,
  ): void {
    const to = circuit.state;
    const key = keyOf(place);
    if (to === "CLOSED") {
      this.#reasons.delete(key);
      this.#places.delete(key);
    } else {
      this.#places.set(key, place);
      // HALF_OPEN keeps the reason for which the breaker opened.
      if (to === "OPEN") this.#reasons.set(key, reason);
    }
    const attempt = Math.max(0, circuit.openings - 1);
    this.#ports.onChange({ ...place, from, to, atMs: nowMs, reason, attempt });
    if (place.level === "sector") this.#sectorChanged(from, to, nowMs);
  }

  #sectorChanged(from: CircuitState, to: CircuitState, nowMs: number): void {
    if (from === "OPEN") this.#openSectors--;
    if (to !== "OPEN") return;
    this.#openSectors++;
    this.#evaluateGlobalBreaker(nowMs);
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
    if (this.#global.state === "HALF_OPEN") this.#fail(GLOBAL, nowMs, reason);
    else if (
      open > this.#settings.globalSectors &&
      this.#global.state === "CLOSED" &&
      this.#mayOpen(GLOBAL, nowMs)
    )
      this.trip(GLOBAL, nowMs, reason);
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

  #createCircuit(place: CircuitPlace): Circuit {
    const { clusterFailures, sectorFailures } = this.#settings;
    const { clusters, sectors } = this.#topology;
    switch (place.level) {
      case "cluster":
        wholeNumber("cluster", place.index, 0, clusters - 1);
        return this.#from(this.#clusters, place.index, clusterFailures);
      case "sector":
        wholeNumber("sector", place.index, 0, sectors - 1);
        return this.#from(this.#sectors, place.index, sectorFailures);
      case "global":
        return this.#global;
    }
  }

  #from(circuits: Map<number, Circuit>, index: number, limit: number): Circuit {
    const known = circuits.get(index);
    if (known !== undefined) return known;
    const circuit = new Circuit(limit, this.#settings);
    circuits.set(index, circuit);
    return circuit;
  }
}

function keyOf({ level, index }: CircuitPlace): string {
  return `${level} ${index}`;
}
