/**
 * The cost of a message's weight and of queued work for one agent: the cost learned by its class, scaled by a per-agent
 * gain.
 */
import {
  type ArrivalColumns,
  CENTRE,
  COUNT,
  FLOATS,
  QUEUE_GAIN,
  WEIGHT_GAIN,
} from "./arrival-columns.ts";
import { observeQueue, observeWeight, queueCost, weightCost } from "./class-load.ts";
import { MAX_LOAD } from "./observation-bounds.ts";
import type { Load } from "./prediction.ts";

const COVARIATE_STEP = 0.1;
/** Smaller than the step of the class's costs, which the gain multiplies, so that one of the two leads. */
const QUEUE_GAIN_STEP = 0.02;
/** Even the lightest message takes some time. */
const MIN_FACTOR = 0.1;
const MIN_LEVEL_MS = 0.1;

/** The work queued ahead of a message, capped at `MAX_LOAD`; 0 if unknown. */
export function queuedOf(load: Load): number {
  const queued = load.queuedWork;
  return queued > 0 ? (queued < MAX_LOAD ? queued : MAX_LOAD) : 0;
}

/** Factor on the spread for messages that take `factor` times as long. Half of the spread is independent of them. */
export function weightSpread(factor: number): number {
  return (1 + factor) / 2;
}

/** An observation of a message under load. */
export interface MeasuredLoad {
  /** The prediction error divided by `spread`. */
  readonly off: number;
  /** The agent's scale and level before this message, ms. */
  readonly scale: number;
  readonly level: number;
  /** Factor by which this load widens the spread of delays. */
  readonly spread: number;
}

/** Predicts and learns what a message's weight and queued work cost each agent. */
export class AgentLoad {
  readonly #floats: Float32Array;
  readonly #classes: Float32Array;
  readonly #classOf: Uint8Array;

  constructor({ floats, classes }: ArrivalColumns, classOf: Uint8Array) {
    this.#floats = floats;
    this.#classes = classes;
    this.#classOf = classOf;
  }

  /** Time of a message of this weight, relative to one of weight 1. */
  weightFactor(agent: number, weight: number): number {
    const gain = this.#floats[agent * FLOATS + WEIGHT_GAIN];
    if (gain === 0 || weight === 1) return 1;
    const factor = 1 + gain * weightCost(this.#classes, this.#classOf[agent], lnOf(weight));
    return factor > MIN_FACTOR ? factor : MIN_FACTOR;
  }

  /** Cost of the queued work, in multiples of the agent's level. */
  queueCost(agent: number, queued: number): number {
    if (queued === 0) return 0;
    const gain = 1 + this.#floats[agent * FLOATS + QUEUE_GAIN];
    return gain * queueCost(this.#classes, this.#classOf[agent], queued);
  }

  /** Learns the costs of weight and queue, with normalized steps and clipped outliers. */
  observe(
    agent: number,
    weight: number,
    queued: number,
    { off: offSpreads, scale, level, spread }: MeasuredLoad,
  ): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const offMs = offSpreads * spread;
    const wide = scale * spread;
    const off = clipped(offMs, wide);
    if (queued > 0) {
      const step = 0.5 * Math.max(0.02, 0.5 / Math.sqrt(floats[row + COUNT]));
      const size = step * Math.min(1, Math.max(0.2, scale / Math.max(level, MIN_LEVEL_MS)));
      const cost = level * queueCost(this.#classes, this.#classOf[agent], queued);
      const gain = (QUEUE_GAIN_STEP * off * cost) / (cost * cost + wide * wide);
      floats[row + QUEUE_GAIN] = clippedBetween(floats[row + QUEUE_GAIN] + gain, -1, 4);
      observeQueue(this.#classes, this.#classOf[agent], queued, offMs / wide, size);
    }
    // With a queue, the delay says more about the queue than about the message's weight.
    const centre = floats[row + CENTRE];
    const ln = queued > 0 ? 0 : lnOf(weight);
    if (ln === 0) return;
    const known = centre * weightCost(this.#classes, this.#classOf[agent], ln);
    const gain = floats[row + WEIGHT_GAIN];
    const classOff = clipped(off + (gain - 1) * known, wide);
    if (centre > 0) observeWeight(this.#classes, this.#classOf[agent], ln, classOff / centre);
    const moved = gain + (COVARIATE_STEP * off * known) / (known * known + wide * wide);
    floats[row + WEIGHT_GAIN] = clippedBetween(moved, 0, 1);
  }
}

/** Natural log of a weight; 0, as for weight 1, if the weight is invalid. */
function lnOf(weight: number): number {
  return weight !== 1 && weight > 0 && weight < MAX_LOAD ? Math.log(weight) : 0;
}

function clippedBetween(value: number, least: number, most: number): number {
  return value > most ? most : value < least ? least : value;
}

function clipped(value: number, limit: number): number {
  return clippedBetween(value, -limit, limit);
}
