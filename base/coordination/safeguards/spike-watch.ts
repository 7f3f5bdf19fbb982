/**
 * Handles IMPEDANCE_SPIKE: routes around agents whose impedance exceeds twice their baseline, and readmits them. An
 * agent without work yields no measurements, so it is readmitted on trial after `aroundMs`. It stays if its next
 * heartbeats show no spike.
 *
 * If more than `MAX_SHARE` of all agents spike at once, none is routed around. The cause is then load or manipulated
 * measurements, and sending everything to the remaining agents would make it worse.
 */

/** How long an agent is routed around before it is tried again, and how long the trial lasts, ms. */
export const SPIKE_TIMES: { readonly aroundMs: number; readonly trialMs: number } = Object.freeze({
  aroundMs: 30_000,
  trialMs: 10_000,
});
/** If a larger share of the agents spikes, the cause is not the individual agents. */
const MAX_SHARE = 0.2;

/** The changes from one check. */
export interface SpikeReport {
  /** Agents that are routed around from now on. */
  readonly around: readonly number[];
  /** Readmitted agents: recovered, on trial, or because too many are slow. */
  readonly back: readonly number[];
  /** Clusters that newly have several spiking agents. */
  readonly clusters: readonly number[];
}

/** Tracks the spike flags of all agents. Reads no clock. */
export class SpikeWatch {
  readonly #agents: number;
  readonly #agentsPerCluster: number;
  readonly #clusterThreshold: number;
  /** The agents routed around, each with the start of its trial. */
  readonly #avoided = new Map<number, number>();
  /** The agents on trial, each with the end of its trial. */
  readonly #trials = new Map<number, number>();
  #clusters = new Set<number>();

  /** `many` spiking agents in one cluster escalate the failure to that cluster. */
  constructor(agents: number, agentsPerCluster: number, many: number) {
    this.#clusterThreshold = many;
    this.#agents = agents;
    this.#agentsPerCluster = agentsPerCluster;
  }

  /** Processes the agents that are spiking now. */
  check(spiking: readonly number[], nowMs: number): SpikeReport {
    const clusters = this.#affected(spiking);
    const before = this.#clusters;
    this.#clusters = clusters;
    const added = [...clusters].filter((cluster) => !before.has(cluster));
    if (spiking.length > MAX_SHARE * this.#agents) {
      const back = [...this.#avoided.keys()];
      this.#avoided.clear();
      this.#trials.clear();
      return { around: [], back, clusters: added };
    }
    const around = this.#avoid(spiking, nowMs);
    return { around, back: this.#readmit(new Set(spiking), nowMs), clusters: added };
  }

  /** Drops an agent that has left; true if it was routed around. */
  forget(agent: number): boolean {
    this.#trials.delete(agent);
    return this.#avoided.delete(agent);
  }

  #avoid(spiking: readonly number[], nowMs: number): readonly number[] {
    const newlyAvoided: number[] = [];
    for (const agent of spiking) {
      if (this.#avoided.has(agent) || nowMs < (this.#trials.get(agent) ?? 0)) continue;
      this.#trials.delete(agent);
      this.#avoided.set(agent, nowMs + SPIKE_TIMES.aroundMs);
      newlyAvoided.push(agent);
    }
    return newlyAvoided;
  }

  #readmit(spiking: ReadonlySet<number>, nowMs: number): readonly number[] {
    const back: number[] = [];
    for (const [agent, trialAtMs] of this.#avoided) {
      if (spiking.has(agent) && nowMs < trialAtMs) continue;
      this.#avoided.delete(agent);
      if (spiking.has(agent)) this.#trials.set(agent, nowMs + SPIKE_TIMES.trialMs);
      back.push(agent);
    }
    for (const agent of this.#trials.keys()) if (!spiking.has(agent)) this.#trials.delete(agent);
    return back;
  }

  #affected(spiking: readonly number[]): Set<number> {
    const counts = new Map<number, number>();
    for (const agent of spiking) {
      const cluster = Math.floor(agent / this.#agentsPerCluster);
      counts.set(cluster, (counts.get(cluster) ?? 0) + 1);
    }
    return new Set(
      [...counts].filter(([, count]) => count >= this.#clusterThreshold).map(([c]) => c),
    );
  }
}
