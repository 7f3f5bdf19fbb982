/**
 * Statistics shared by the agents of a class or cluster: the delay of a first message, the margin offsets at each stage
 * of an agent's life, the best expert, and the cost of a queue. All are learned in small steps, mostly from signs
 * alone, so that no single agent can skew the others' predictions.
 */
import {
  type ArrivalColumns,
  CLASS_FLOATS,
  CLASS_JUMPS,
  CLASS_LOSS,
  CLASS_MARGIN,
  CLASS_OFFSET,
  CLUSTER_FLOATS,
  DETAIL_KNOTS,
  FIRST_SCALE,
  LN_APART,
  LN_COUNT,
  LN_MEAN,
  LN_SPREAD,
  MEMBER_LEVEL,
  MEMBER_LEVELS,
  QUEUE_COST,
  QUEUE_KNOTS,
  QUEUE_SPREAD,
  STAGES,
  WEIGHT_COST,
  WEIGHT_DETAIL,
  WEIGHT_KNOTS,
} from "./arrival-columns.ts";
import { IMPEDANCE_CLASSES } from "./impedance-class.ts";

/** The probability levels that each have their own margin, offset and tracker. */
export const LEVELS: readonly [number, number, number] = [0.9, 0.95, 0.99];
/** Multiplier on each level's offset. Larger for .99, where misses are rare. */
export const OFFSET_REACH: readonly [number, number, number] = [0.6, 1, 2];

/** Prior margins in mean deviations, for a first message and for later ones. */
const FIRST_MARGIN = [1.6, 2.2, 3.5] as const;
const MARGIN_BELIEVED = [2.2, 3.2, 6] as const;
const SPREAD_BELIEVED = 0.5;
const FIRST_SCALE_BELIEVED = 0.15;
/** Prior offset by stage, because a small sample underestimates the tail. */
const STAGE_BELIEVED = [0, 0.6, 0.6, 0.5, 0.5, 0.4, 0.2, 0] as const;
const LAST_STAGE = STAGES - 1;
const STAGE_OF = Uint8Array.of(0, 1, 2, 3, 4, 4, 5, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 6);

/** Step size by stage. Early stages get few observations, so each counts for more. */
const OFFSET_STEP = [0.1, 0.1, 0.1, 0.1, 0.08, 0.06, 0.04, 0.05] as const;
const MARGIN_STEP = 0.05;
const OFFSET_LIMIT = 6;
const LOSS_STEP = 1 / 500;
const JUMPS_STEP = 1 / 50;
const LN_MEMORY = 512;
const CLUSTER_MEMORY = 64;
/** After this many observations, a cluster's statistics are used instead of its class's. */
const CLUSTER_SPEAKS = 4;

/**
 * All agents of a class may be sent a message before the first answers, so they all report on the same stale offset.
 * Their steps are scaled so that together they move it no further than this many sequential answers would.
 */
const PACE = 50;

/** The share of a full step, 0 to 1, that each of a class's `members` may take: see {@link PACE}. */
export function classPace(members: number): number {
  return Math.min(1, PACE / Math.max(1, members));
}

/** Range within which a member attracts a first measurement, in typical distances between first and second ones. */
const MEMBER_REACH = 3;
const LEAST_APART_MS = 0.1;

const LN_BELIEVED = IMPEDANCE_CLASSES.map(({ priorLatencyMs, priorProcessingMs }) =>
  Math.log(priorLatencyMs + priorProcessingMs),
);

/** An agent's stage, 0 to 7, by its number of observations. */
export function stageOf(count: number): number {
  return count < STAGE_OF.length ? STAGE_OF[count] : LAST_STAGE;
}

/** The median delay of a first message, ms. */
export function firstCentre(columns: ArrivalColumns, classIndex: number, cluster: number): number {
  return Math.exp(lnMean(columns, classIndex, cluster));
}

/** The margin above the median for a first message at a probability level, ms. */
export function firstMargin(
  columns: ArrivalColumns,
  classIndex: number,
  cluster: number,
  level: number,
): number {
  const { classes, clusters } = columns;
  const own = classIndex * CLASS_FLOATS;
  const near = cluster * CLUSTER_FLOATS;
  let spread = SPREAD_BELIEVED;
  if (clusters[near + LN_COUNT] >= CLUSTER_SPEAKS) spread = clusters[near + LN_SPREAD];
  else if (classes[own + LN_COUNT] > 1) spread = classes[own + LN_SPREAD];
  const deviations = FIRST_MARGIN[level] + classes[own + CLASS_OFFSET + level];
  const centre = lnMean(columns, classIndex, cluster);
  return Math.exp(centre) * (Math.exp(Math.max(0, spread * deviations)) - 1);
}

function lnMean(
  { classes, clusters }: ArrivalColumns,
  classIndex: number,
  cluster: number,
): number {
  const near = cluster * CLUSTER_FLOATS;
  if (clusters[near + LN_COUNT] >= CLUSTER_SPEAKS) return clusters[near + LN_MEAN];
  const own = classIndex * CLASS_FLOATS;
  return classes[own + LN_COUNT] > 0 ? classes[own + LN_MEAN] : LN_BELIEVED[classIndex];
}

/** Learns how long messages take in this class and this cluster. */
export function observeDelay(
  { classes, clusters }: ArrivalColumns,
  classIndex: number,
  cluster: number,
  delayMs: number,
): void {
  const ln = Math.log(Math.max(delayMs, 0.01));
  track(classes, classIndex * CLASS_FLOATS, ln, LN_MEMORY);
  track(clusters, cluster * CLUSTER_FLOATS, ln, CLUSTER_MEMORY);
}

function track(rows: Float32Array, at: number, ln: number, memory: number): void {
  const count = rows[at + LN_COUNT] < memory ? ++rows[at + LN_COUNT] : memory;
  const off = ln - rows[at + LN_MEAN];
  rows[at + LN_MEAN] += off / count;
  if (count > 1) rows[at + LN_SPREAD] += (Math.abs(off) - rows[at + LN_SPREAD]) / (count - 1);
}

/** The class's margin for a level, in scales. Used for agents with too few observations. */
export function classMargin(classes: Float32Array, classIndex: number, level: number): number {
  return MARGIN_BELIEVED[level] + classes[classIndex * CLASS_FLOATS + CLASS_MARGIN + level];
}

/** Offset of a level at a stage, in scales. */
export function classOffset(
  classes: Float32Array,
  classIndex: number,
  stage: number,
  level: number,
): number {
  const at = classIndex * CLASS_FLOATS + CLASS_OFFSET + stage * LEVELS.length + level;
  return STAGE_BELIEVED[stage] + classes[at];
}

/** Updates the offset of a level at a stage after a hit or a miss. `surprise` already includes the class's pace. */
export function moveClassOffset(
  classes: Float32Array,
  classIndex: number,
  stage: number,
  level: number,
  surprise: number,
): void {
  const at = classIndex * CLASS_FLOATS + CLASS_OFFSET + stage * LEVELS.length + level;
  const moved = classes[at] + OFFSET_STEP[stage] * surprise;
  classes[at] = moved > OFFSET_LIMIT ? OFFSET_LIMIT : moved < -OFFSET_LIMIT ? -OFFSET_LIMIT : moved;
}

/** Updates the class's margin for a level, according to whether a message exceeded it. */
export function moveClassMargin(
  classes: Float32Array,
  classIndex: number,
  level: number,
  surprise: number,
): void {
  classes[classIndex * CLASS_FLOATS + CLASS_MARGIN + level] += MARGIN_STEP * surprise;
}

/** An expert's mean loss across the class. */
export function classLoss(classes: Float32Array, classIndex: number, expert: number): number {
  return classes[classIndex * CLASS_FLOATS + CLASS_LOSS + expert];
}

/** Updates an expert's mean loss across the class. */
export function observeLoss(
  classes: Float32Array,
  classIndex: number,
  expert: number,
  loss: number,
): void {
  const at = classIndex * CLASS_FLOATS + CLASS_LOSS + expert;
  classes[at] += (loss - classes[at]) * LOSS_STEP;
}

/** Share of the class's recent messages that took far longer than predicted. */
export function classJumps(classes: Float32Array, classIndex: number): number {
  return classes[classIndex * CLASS_FLOATS + CLASS_JUMPS];
}

/** Updates that share with one more message. */
export function observeJump(classes: Float32Array, classIndex: number, jump: boolean): void {
  const at = classIndex * CLASS_FLOATS + CLASS_JUMPS;
  const share = classes[at] + ((jump ? 1 : 0) - classes[at]) * JUMPS_STEP;
  // Round tiny values to 0, which exponential decay would never reach.
  classes[at] = share > 0.001 ? share : 0;
}

/** The expected error of a first measurement, ms. */
export function firstScale(classes: Float32Array, classIndex: number, valueMs: number): number {
  const learned = classes[classIndex * CLASS_FLOATS + FIRST_SCALE];
  return learned > 0 ? learned : FIRST_SCALE_BELIEVED * valueMs;
}

/** Learns from an agent's second measurement: its prediction error and its distance from the first. */
export function observeSecond(
  classes: Float32Array,
  classIndex: number,
  offMs: number,
  apartMs: number,
): void {
  const own = classIndex * CLASS_FLOATS;
  const known = classes[own + FIRST_SCALE];
  classes[own + FIRST_SCALE] =
    known > 0 ? known + (Math.min(offMs, 4 * known + 1) - known) / 32 : offMs;
  track(classes, own + LN_APART, Math.log(Math.max(apartMs, LEAST_APART_MS)), CLUSTER_MEMORY);
}

/** Records a young agent's level as a sample of the kinds of agent in its class. */
export function observeMember(
  classes: Float32Array,
  classIndex: number,
  agent: number,
  levelMs: number,
): void {
  classes[classIndex * CLASS_FLOATS + MEMBER_LEVEL + (agent % MEMBER_LEVELS)] = levelMs;
}

/**
 * The likely level of an agent that was measured once, ms. A class has several kinds of agent, and a measurement
 * deviates from its kind about as much as second measurements do from first ones. So the measurement is pulled toward
 * nearby members, and stays put if it is far from all of them (one step of mean shift).
 */
export function likelyLevel(classes: Float32Array, classIndex: number, measuredMs: number): number {
  const own = classIndex * CLASS_FLOATS;
  if (classes[own + LN_APART + LN_COUNT] === 0) return measuredMs;
  const reachMs = MEMBER_REACH * Math.exp(classes[own + LN_APART + LN_MEAN]);
  let sum = measuredMs;
  let weight = 1;
  for (let at = own + MEMBER_LEVEL; at < own + MEMBER_LEVEL + MEMBER_LEVELS; at++) {
    const levelMs = classes[at];
    if (levelMs === 0) continue;
    const off = (levelMs - measuredMs) / reachMs;
    const near = 1 / (1 + off * off);
    sum += near * near * levelMs;
    weight += near * near;
  }
  return sum / weight;
}

/** Queue knots are whole numbers of messages. Beyond the last, cost grows in proportion and spread stays constant. */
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
  return SPREAD_AT[knot] * (1 + classes[classIndex * CLASS_FLOATS + QUEUE_SPREAD + knot]);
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
const MOST_WEIGHT_COST = 32;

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
  moveKnots(
    classes,
    own + WEIGHT_COST,
    weightKnot(ln, WEIGHT_KNOTS, KNOTS_PER_LN),
    off * WEIGHT_STEP,
  );
  moveKnots(
    classes,
    own + WEIGHT_DETAIL,
    weightKnot(ln, DETAIL_KNOTS, DETAILS_PER_LN),
    off * DETAIL_STEP,
  );
}

function moveKnots(column: Float32Array, from: number, knot: number, step: number): void {
  const below = Math.floor(knot);
  const share = knot - below;
  moveKnot(column, from + below, step * (1 - share));
  moveKnot(column, from + below + 1, step * share);
}

function moveKnot(column: Float32Array, at: number, step: number): void {
  const moved = column[at] * (1 - WEIGHT_FADE) + step;
  column[at] = moved > MOST_WEIGHT_COST ? MOST_WEIGHT_COST : moved < -1 ? -1 : moved;
}
