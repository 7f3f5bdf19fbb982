/**
 * Memory layout of the arrival predictor: one buffer with a row per class, a row per cluster slot, and three per-agent
 * tables. A zeroed buffer is a predictor that has learned nothing.
 *
 * ```
 * classes | clusters | floats | shorts | sample
 * ```
 */

/** Values in an agent's fading sample. */
export const SAMPLE = 64;

/** Offsets in an agent's row of floats. This one is the number of observations. */
export const COUNT = 0;
/** Level: moving average of the delay at no load, with its outliers clipped, ms. */
export const LEVEL = 1;
/** Mean distance from the centre, ms. */
export const SCALE = 2;
/** The predicted delay at zero load, ms. */
export const CENTRE = 3;
/** This agent's queue cost relative to its class's, minus 1. */
export const QUEUE_GAIN = 4;
/** Where recent delays are densest, ms. */
export const NEAR = 5;
export const FLOATS = 6;

/** Offsets in an agent's row of shorts; times use `short-float.ts`. First come the margins for .90, .95 and .99. */
export const MARGIN = 0;
/** Offsets of the agent, one for each q, in units of {@link OFFSET_UNIT}. */
export const OFFSET = 3;
export const OFFSET_UNIT: number = 1 / 10_000;
/** Loss of each expert, in units of {@link LOSS_UNIT}. */
export const LOSS = 6;
export const LOSS_UNIT: number = 1 / 8192;
export const DENSEST = 10;
/** Share of the class's weight cost that applies to this agent, 0 to 1, in units of {@link GAIN_UNIT}. */
export const WEIGHT_GAIN = 11;
export const GAIN_UNIT: number = 1 / 10_000;
/** Decaying count of recent delays far above the prediction; each adds several units. */
export const JUMPS = 12;
export const SHORTS = 13;

/** Start of both class and cluster rows: mean and mean deviation of ln delay, and the observation count. */
export const LN_MEAN = 0;
export const LN_SPREAD = 1;
export const LN_COUNT = 2;
export const CLUSTER_FLOATS = 3;
/** Mean prediction error of agents' second measurements, ms. */
export const FIRST_SCALE = 3;
/** Mean loss of each expert. */
export const CLASS_LOSS = 4;
/** Margins in scales for .90, .95 and .99, minus their priors. */
export const CLASS_MARGIN = 8;
/** Offsets for each stage of an agent's life and each q. */
export const CLASS_OFFSET = 11;
export const STAGES = 8;
/** Queue cost at each knot, in levels, minus its prior; then the spread at each knot, minus 1. */
export const QUEUE_COST = 35;
export const QUEUE_KNOTS = 16;
export const QUEUE_SPREAD = 51;
/** Weight cost at each knot, in levels. Knots are 1/4 apart in ln weight; the middle one is weight 1. */
export const WEIGHT_COST = 67;
export const WEIGHT_KNOTS = 33;
/** Corrections to the weight cost at finer knots, 1/32 apart in ln weight. */
export const WEIGHT_DETAIL = 100;
export const DETAIL_KNOTS = 257;
/** Share of the class's recent messages that took far longer than predicted. */
export const CLASS_JUMPS = 357;
/** ln distance between an agent's first two measurements: mean, mean deviation and count. */
export const LN_APART = 358;
/** Levels of sample members, indexed by agent modulo 64, ms; 0 is empty. They show the class's kinds of agent. */
export const MEMBER_LEVEL = 361;
export const MEMBER_LEVELS = 64;
export const CLASS_FLOATS: number = MEMBER_LEVEL + MEMBER_LEVELS;

export const CLASSES = 6;
const AGENTS_PER_CLUSTER = 30;

/** Bytes of one agent's own state. */
export const ARRIVAL_BYTES_PER_AGENT: number = FLOATS * 4 + SHORTS * 2 + SAMPLE * 2;

/** Number of cluster slots for `agents` agents: one per class in each cluster. */
export function clusterSlots(agents: number): number {
  return Math.ceil(agents / AGENTS_PER_CLUSTER) * CLASSES;
}

/** Bytes of the whole state. */
export function arrivalBytes(agents: number): number {
  const shared = CLASSES * CLASS_FLOATS + clusterSlots(agents) * CLUSTER_FLOATS;
  return shared * 4 + agents * ARRIVAL_BYTES_PER_AGENT;
}

/** The columns, as seen by one thread. */
export interface ArrivalColumns {
  readonly floats: Float32Array;
  readonly shorts: Int16Array;
  readonly sample: Int16Array;
  readonly classes: Float32Array;
  readonly clusters: Float32Array;
}

/** Creates the column views over a buffer of at least {@link arrivalBytes}, widest element type first. */
export function arrivalColumns(buffer: ArrayBufferLike, agents: number): ArrivalColumns {
  let offset = 0;
  const place = (bytes: number): number => {
    const at = offset;
    offset += bytes;
    return at;
  };
  const floatsAt = (length: number): Float32Array =>
    new Float32Array(buffer, place(length * 4), length);
  const shortsAt = (length: number): Int16Array =>
    new Int16Array(buffer, place(length * 2), length);
  return {
    classes: floatsAt(CLASSES * CLASS_FLOATS),
    clusters: floatsAt(clusterSlots(agents) * CLUSTER_FLOATS),
    floats: floatsAt(agents * FLOATS),
    shorts: shortsAt(agents * SHORTS),
    sample: shortsAt(agents * SAMPLE),
  };
}
