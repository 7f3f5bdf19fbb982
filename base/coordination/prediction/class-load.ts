/** What queued work and a payload's weight cost in a class of agents, relative to an agent's level. */
import {
  CLASS_FLOATS,
  DETAIL_KNOTS,
  QUEUE_COST,
  QUEUE_KNOTS,
  QUEUE_SPREAD,
  WEIGHT_COST,
  WEIGHT_DETAIL,
  WEIGHT_KNOTS,
} from "./arrival-columns.ts";

/** Queue knots are whole numbers of messages. Beyond the last, cost grows in proportion and spread as its root. */
const LAST_KNOT = QUEUE_KNOTS - 1;
/** Prior queue cost: the running message is about half done (its residual time), and each further one costs 1. */
const COST_BELIEVED = Float64Array.from({ length: QUEUE_KNOTS }, (_, q) => (q < 1 ? 0 : q - 0.4));
const SPREAD_AT = Float64Array.from({ length: QUEUE_KNOTS }, (_, q) => Math.sqrt(1 + q));

/** The cost of `queued` work, in multiples of the agent's level. */
export function queueCost(classes: Float32Array, classIndex: number, queued: number): number {
  const at = classIndex * CLASS_FLOATS + QUEUE_COST;
  if (queued >= LAST_KNOT)
    return ((COST_BELIEVED[LAST_KNOT] + classes[at + LAST_KNOT]) * queued) / LAST_KNOT;
  const knot = Math.floor(queued);
  const low = COST_BELIEVED[knot] + classes[at + knot];
  return low + (queued - knot) * (COST_BELIEVED[knot + 1] + classes[at + knot + 1] - low);
}

/** Factor by which `queued` work widens the spread of delays. */
export function queueSpread(classes: Float32Array, classIndex: number, queued: number): number {
  const knot = queued >= LAST_KNOT ? LAST_KNOT : Math.round(queued);
  const prior = queued > LAST_KNOT ? Math.sqrt(1 + queued) : SPREAD_AT[knot];
  return prior * (1 + classes[classIndex * CLASS_FLOATS + QUEUE_SPREAD + knot]);
}

/**
 * Learns the queue cost from a message whose prediction error was `off` of the agent's spreads, in steps of `size`
 * levels.
 */
export function observeQueue(
  classes: Float32Array,
  classIndex: number,
  queued: number,
  off: number,
  size: number,
): void {
  const at = queued < LAST_KNOT ? queued : LAST_KNOT;
  const below = at < LAST_KNOT ? Math.floor(at) : LAST_KNOT - 1;
  const share = at - below;
  const step = off > 0 ? size : -size;
  moveQueueCost(classes, classIndex, below, step * (1 - share));
  moveQueueCost(classes, classIndex, below + 1, step * share);
  const knot = Math.round(at);
  const spread = classIndex * CLASS_FLOATS + QUEUE_SPREAD + knot;
  const distance = Math.abs(off);
  classes[spread] += ((distance < 3 ? distance : 3) - 1) * 0.01 * (1 + classes[spread]);
  if (classes[spread] < -0.8) classes[spread] = -0.8;
  else if (classes[spread] > 4) classes[spread] = 4;
}

function moveQueueCost(
  classes: Float32Array,
  classIndex: number,
  knot: number,
  step: number,
): void {
  // An empty queue costs nothing, and no cost may be negative.
  if (knot === 0) return;
  const at = classIndex * CLASS_FLOATS + QUEUE_COST + knot;
  const moved = classes[at] + step;
  classes[at] = moved > -COST_BELIEVED[knot] ? moved : -COST_BELIEVED[knot];
}

/** Weight knots per unit of ln weight. Coarse knots capture the trend, fine ones local differences. */
const KNOTS_PER_LN = 4;
const DETAILS_PER_LN = 32;
const WEIGHT_STEP = 1 / 16;
const DETAIL_STEP = 1 / 10;
/** Costs decay slightly, so that the level absorbs what all weights share. Otherwise the two could drift apart. */
const WEIGHT_FADE = 1 / 2048;
const MAX_WEIGHT_COST = 32;

/** Position of this ln weight among `knots` knots, of which the middle one is weight 1. */
function weightKnot(ln: number, knots: number, apart: number): number {
  const at = (knots - 1) / 2 + apart * ln;
  return at < 0 ? 0 : at > knots - 1.001 ? knots - 1.001 : at;
}

/** The cost of this ln weight, in levels; may be negative. */
export function weightCost(classes: Float32Array, classIndex: number, ln: number): number {
  const own = classIndex * CLASS_FLOATS;
  return (
    knotted(classes, own + WEIGHT_COST, weightKnot(ln, WEIGHT_KNOTS, KNOTS_PER_LN)) +
    knotted(classes, own + WEIGHT_DETAIL, weightKnot(ln, DETAIL_KNOTS, DETAILS_PER_LN))
  );
}

function knotted(column: Float32Array, from: number, knot: number): number {
  const below = Math.floor(knot);
  const low = column[from + below];
  return low + (knot - below) * (column[from + below + 1] - low);
}

/** Learns a weight's cost from a message that took `off` levels longer than predicted. */
export function observeWeight(
  classes: Float32Array,
  classIndex: number,
  ln: number,
  off: number,
): void {
  const own = classIndex * CLASS_FLOATS;
  const coarse = weightKnot(ln, WEIGHT_KNOTS, KNOTS_PER_LN);
  const fine = weightKnot(ln, DETAIL_KNOTS, DETAILS_PER_LN);
  moveKnots(classes, own + WEIGHT_COST, coarse, off * WEIGHT_STEP);
  moveKnots(classes, own + WEIGHT_DETAIL, fine, off * DETAIL_STEP);
}

function moveKnots(column: Float32Array, from: number, knot: number, step: number): void {
  const below = Math.floor(knot);
  const share = knot - below;
  moveKnot(column, from + below, step * (1 - share));
  moveKnot(column, from + below + 1, step * share);
}

function moveKnot(column: Float32Array, at: number, step: number): void {
  const moved = column[at] * (1 - WEIGHT_FADE) + step;
  column[at] = moved > MAX_WEIGHT_COST ? MAX_WEIGHT_COST : moved < -1 ? -1 : moved;
}
