/**
 * Memory layout of the arrival predictor: one buffer with a row per class, a row per cluster slot, and two per-agent
 * tables. A zeroed buffer is a predictor that has learned nothing. Stored states are recognized by their length, so a
 * new layout needs a new length, and an upgrade in `arrival-upgrade.ts`.
 *
 * ```
 * classes | clusters | floats | votes
 * ```
 */

/** Offsets in an agent's row of floats. Times are ms at zero load. This one is the number of observations. */
export const COUNT = 0;
/** The three estimates of the next delay, in the order of their losses. First a moving average, outliers clipped. */
export const LEVEL = 1;
/** The delay that most recent ones were near: see `delay-mode.ts`. */
export const MODE = 2;
/** The last delay, plus its slope if the last three delays rise or fall. */
export const TREND = 3;
export const ESTIMATES = 3;
/** Recent loss of each estimate. */
export const LOSS = 4;
/** The estimate with the least loss: the predicted delay. */
export const CENTRE = 7;
/** The last two delays. */
export const LAST = 8;
export const BEFORE_LAST = 9;
/** Mean distance of delays from the base of the margins. */
export const SCALE = 10;
/** Typical size of the larger excesses over that base. */
export const TAIL = 11;
/** The largest recent excess over that base. */
export const PEAK = 12;
/** The agent's factors on its margins for .90, .95 and .99. */
export const FACTOR = 13;
/** This agent's queue cost relative to its class's, minus 1. */
export const QUEUE_GAIN = 16;
/** Share of the class's weight cost that applies to this agent, 0 to 1. */
export const WEIGHT_GAIN = 17;
/** The size of the errors and the limit that the margins are computed from; cached, so that predicting is cheap. */
export const SIZE = 18;
export const LIMIT = 19;
export const FLOATS = 20;

/** Bins in an agent's row of votes, a byte each. A power of two. */
export const BINS = 64;

/** Start of both class and cluster rows, for unmeasured agents: the mean ln delay. */
export const FIRST_LN_MEAN = 0;
/** Mean distance from that geometric mean, ms. */
export const FIRST_SPREAD = 1;
export const FIRST_COUNT = 2;
export const CLUSTER_FLOATS = 3;
/** Mean distance between agents' first two measurements, ms. */
export const SECOND_SCALE = 3;
/** Mean loss of each estimate. */
export const CLASS_LOSS = 4;
/** The class's factors on the three margins, minus 1: of measured agents, then of unmeasured ones. */
export const CLASS_FACTOR = 7;
export const FIRST_FACTOR = 10;
/** Queue cost at each knot, in levels, minus its prior; then the spread at each knot, minus 1. */
export const QUEUE_COST = 13;
export const QUEUE_KNOTS = 16;
export const QUEUE_SPREAD: number = QUEUE_COST + QUEUE_KNOTS;
/** Weight cost at each knot, in levels. Knots are 1/4 apart in ln weight; the middle one is weight 1. */
export const WEIGHT_COST: number = QUEUE_SPREAD + QUEUE_KNOTS;
export const WEIGHT_KNOTS = 33;
/** Corrections to the weight cost at finer knots, 1/32 apart in ln weight. */
export const WEIGHT_DETAIL: number = WEIGHT_COST + WEIGHT_KNOTS;
export const DETAIL_KNOTS = 257;
export const CLASS_FLOATS: number = WEIGHT_DETAIL + DETAIL_KNOTS;

export const CLASSES = 6;
const AGENTS_PER_CLUSTER = 30;

/** Bytes of one agent's own state. */
export const ARRIVAL_BYTES_PER_AGENT: number = FLOATS * 4 + BINS;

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
  readonly classes: Float32Array;
  readonly clusters: Float32Array;
  readonly floats: Float32Array;
  readonly votes: Uint8Array;
}

/** Creates the column views over a buffer of at least {@link arrivalBytes}. */
export function arrivalColumns(buffer: ArrayBufferLike, agents: number): ArrivalColumns {
  let offset = 0;
  const floatsAt = (length: number): Float32Array => {
    const column = new Float32Array(buffer, offset, length);
    offset += column.byteLength;
    return column;
  };
  return {
    classes: floatsAt(CLASSES * CLASS_FLOATS),
    clusters: floatsAt(clusterSlots(agents) * CLUSTER_FLOATS),
    floats: floatsAt(agents * FLOATS),
    votes: new Uint8Array(buffer, offset, agents * BINS),
  };
}
