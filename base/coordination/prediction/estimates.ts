/**
 * What one worker knows of its agents' delays, in shared memory: a predictor with the evidence behind it, and another
 * such pair for each action that named agents have recently prepared. Only that worker writes them. Agents are counted
 * from the worker's first.
 */

import { columnViews, tableBytes } from "../primitives/columns.ts";
import {
  type ArrivalColumns,
  arrivalBytes,
  arrivalColumns,
  BINS,
  CLASSES,
  CLUSTER_FLOATS,
  COUNT,
  FLOATS,
} from "./arrival-columns.ts";
import { createPredictor, type Predictor } from "./prediction.ts";

/** Actions with separate estimates. A further one replaces the one that was measured longest ago. */
export const ESTIMATED_ACTIONS = 8;

const EVIDENCE = { measuredMs: "f64", delayMs: "f32", latencyMs: "f32", skips: "u8" } as const;

/** The latest measurement of each agent. It is not stored, so an estimate that was restored has none. */
export class Evidence {
  /** When it was taken, ms of the mesh clock; 0 for never. */
  readonly measuredMs: Float64Array;
  /** The delay, without its load and its wait for the worker, ms. */
  readonly delayMs: Float32Array;
  /** The one-way latency in the agent's registry row at that time, ms. */
  readonly latencyMs: Float32Array;
  /** Operations that have skipped the agent as too slow since it was last measured or sent to. */
  readonly skips: Uint8Array;

  constructor(buffer: ArrayBufferLike, agents: number) {
    const views = columnViews(EVIDENCE, buffer, agents);
    this.measuredMs = views.measuredMs;
    this.delayMs = views.delayMs;
    this.latencyMs = views.latencyMs;
    this.skips = views.skips;
  }

  /** Discards an agent's measurement. Reads first, because memory that is never written costs nothing. */
  forget(agent: number): void {
    if (this.measuredMs[agent] !== 0) this.measuredMs[agent] = 0;
    if (this.skips[agent] !== 0) this.skips[agent] = 0;
  }
}

/** Discards what the `arrival` predictor has learned of an agent. */
export function forgetArrivals({ floats, votes }: ArrivalColumns, agent: number): void {
  if (floats[agent * FLOATS + COUNT] === 0) return;
  floats.fill(0, agent * FLOATS, (agent + 1) * FLOATS);
  votes.fill(0, agent * BINS, (agent + 1) * BINS);
}

/** Discards that predictor's priors for the unmeasured agents of a cluster. Small clusters share those, and all lose them. */
export function forgetClusterArrivals({ clusters }: ArrivalColumns, cluster: number): void {
  const length = CLASSES * CLUSTER_FLOATS;
  const from = (cluster * length) % clusters.length;
  clusters.fill(0, from, from + length);
}

/** A predictor and the evidence behind it. */
export interface Estimates {
  readonly predictor: Predictor;
  readonly evidence: Evidence;
}

/** One worker's shared memory for this, apart from its general predictor. */
export interface EstimateMemory {
  readonly evidence: SharedArrayBuffer;
  /** The key of each of `actions`; 0 if it is unused. */
  readonly keys: SharedArrayBuffer;
  readonly actions: readonly Record<"arrivals" | "evidence", SharedArrayBuffer>[];
}

/** Allocates that memory for `agents` agents. */
export function createEstimateMemory(agents: number, hasNamed: boolean): EstimateMemory {
  const evidence = (): SharedArrayBuffer => new SharedArrayBuffer(tableBytes(EVIDENCE, agents));
  const length = hasNamed && agents > 0 ? ESTIMATED_ACTIONS : 0;
  return {
    evidence: evidence(),
    keys: new SharedArrayBuffer(length * Uint32Array.BYTES_PER_ELEMENT),
    actions: Array.from({ length }, () => ({
      arrivals: new SharedArrayBuffer(arrivalBytes(agents)),
      evidence: evidence(),
    })),
  };
}

/** A view of one worker's estimates by action. A key is any whole number from 1 to 2³² − 1. */
export class ActionEstimates {
  readonly #memory: EstimateMemory;
  readonly #agents: number;
  readonly #keys: Uint32Array;
  readonly #opened: (Estimates & { readonly forget: (agent: number) => void })[] = [];
  readonly #usedMs = new Float64Array(ESTIMATED_ACTIONS);

  constructor(memory: EstimateMemory, agents: number) {
    this.#memory = memory;
    this.#agents = agents;
    this.#keys = new Uint32Array(memory.keys);
  }

  /** The estimates of an action; undefined if no agent has been measured in it. */
  find(key: number): Estimates | undefined {
    const at = this.#keys.indexOf(key);
    return at < 0 ? undefined : this.#open(at);
  }

  /** The estimates of an action that is being measured at `nowMs`; empty ones if it has none. */
  claim(key: number, nowMs: number): Estimates {
    const keys = this.#keys;
    let at = keys.indexOf(key);
    if (at < 0) {
      at = keys.indexOf(0);
      if (at < 0) {
        at = this.#usedMs.indexOf(Math.min(...this.#usedMs));
        for (const buffer of Object.values(this.#memory.actions[at]))
          new Uint8Array(buffer).fill(0);
      }
      keys[at] = key;
    }
    this.#usedMs[at] = nowMs;
    return this.#open(at);
  }

  /** Discards what is known of an agent in all actions. */
  forget(agent: number): void {
    for (let at = 0; at < this.#keys.length && this.#keys[at] !== 0; at++)
      this.#open(at).forget(agent);
  }

  #open(at: number): Estimates & { readonly forget: (agent: number) => void } {
    if (this.#opened[at] !== undefined) return this.#opened[at];
    const agents = this.#agents;
    const memory = this.#memory.actions[at];
    const predictor = createPredictor({ agents, classes: 0, buffer: memory.arrivals });
    const evidence = new Evidence(memory.evidence, agents);
    const columns = arrivalColumns(memory.arrivals, agents);
    const forget = (agent: number): void => {
      evidence.forget(agent);
      forgetArrivals(columns, agent);
    };
    this.#opened[at] = { predictor, evidence, forget };
    return this.#opened[at];
  }
}
