/**
 * Statistics shared by the agents of a class or cluster: the delay of a first message, the factors on the margins, and
 * the best estimate. All are learned in small, bounded steps, so that no single agent can skew the others' predictions.
 */

import { IMPEDANCE_CLASSES } from "../topology/impedance-class.ts";
import {
  type ArrivalColumns,
  CLASS_FLOATS,
  CLASS_LOSS,
  CLUSTER_FLOATS,
  FIRST_COUNT,
  FIRST_FACTOR,
  FIRST_LN_MEAN,
  FIRST_SPREAD,
  SECOND_SCALE,
} from "./arrival-columns.ts";

/** The probabilities that each have their own margin and factors. */
export const QS: readonly [number, number, number] = [0.9, 0.95, 0.99];

/** Margins of a first message for each of {@link QS}, in mean deviations. */
const FIRST_MARGINS = [1.2, 1.6, 3.2] as const;
/** Priors, as shares of the delay: the deviation between agents, and between one agent's messages. */
const PRIOR_SPREAD = 1;
const PRIOR_SCALE = 0.15;
const PRIOR_MS = IMPEDANCE_CLASSES.map((prior) => prior.priorLatencyMs + prior.priorProcessingMs);

const FACTOR_STEP = 0.04;
/** A class's factors stay within this ratio of 1, so that failing agents cannot make the others wait long. */
const FACTOR_LIMIT = 2;
const LOSS_STEP = 1 / 500;
const SECOND_STEP = 1 / 32;
const CLASS_MEMORY = 512;
const CLUSTER_MEMORY = 64;
/** After this many observations, a cluster's statistics are used instead of its class's. */
const CLUSTER_SAMPLES = 4;

/**
 * All agents of a class may be sent a message before the first answers, so they all report on the same stale factor.
 * Their steps are scaled so that together they move it no further than this many sequential answers would.
 */
const PACE = 50;

/** The share of a full step, 0 to 1, that each of a class's `members` may take: see {@link PACE}. */
export function classPace(members: number): number {
  return Math.min(1, PACE / Math.max(1, members));
}

/** The typical delay of a first message, ms. */
export function firstCentre(
  { classes, clusters }: ArrivalColumns,
  classIndex: number,
  cluster: number,
): number {
  const near = cluster * CLUSTER_FLOATS;
  if (clusters[near + FIRST_COUNT] >= CLUSTER_SAMPLES)
    return Math.exp(clusters[near + FIRST_LN_MEAN]);
  const own = classIndex * CLASS_FLOATS;
  return classes[own + FIRST_COUNT] > 0
    ? Math.exp(classes[own + FIRST_LN_MEAN])
    : PRIOR_MS[classIndex];
}

/** The margin above that for a first message, for the probability at index `at` of {@link QS}, ms. */
export function firstMargin(
  columns: ArrivalColumns,
  classIndex: number,
  cluster: number,
  at: number,
): number {
  const { classes, clusters } = columns;
  const own = classIndex * CLASS_FLOATS;
  const near = cluster * CLUSTER_FLOATS;
  let spreadMs: number;
  if (clusters[near + FIRST_COUNT] >= CLUSTER_SAMPLES) spreadMs = clusters[near + FIRST_SPREAD];
  else if (classes[own + FIRST_COUNT] > 1) spreadMs = classes[own + FIRST_SPREAD];
  else spreadMs = PRIOR_SPREAD * firstCentre(columns, classIndex, cluster);
  return spreadMs * FIRST_MARGINS[at] * classFactor(classes, classIndex, FIRST_FACTOR + at);
}

/** Learns how long messages take in this class and this cluster. */
export function observeDelay(
  { classes, clusters }: ArrivalColumns,
  classIndex: number,
  cluster: number,
  delayMs: number,
): void {
  track(classes, classIndex * CLASS_FLOATS, delayMs, CLASS_MEMORY);
  track(clusters, cluster * CLUSTER_FLOATS, delayMs, CLUSTER_MEMORY);
}

function track(rows: Float32Array, at: number, delayMs: number, memory: number): void {
  const count = rows[at + FIRST_COUNT] < memory ? ++rows[at + FIRST_COUNT] : memory;
  const distanceMs = Math.abs(delayMs - Math.exp(rows[at + FIRST_LN_MEAN]));
  if (count > 1) rows[at + FIRST_SPREAD] += (distanceMs - rows[at + FIRST_SPREAD]) / (count - 1);
  rows[at + FIRST_LN_MEAN] +=
    (Math.log(Math.max(delayMs, 0.01)) - rows[at + FIRST_LN_MEAN]) / count;
}

/** The factor at `offset` in a class's row. */
export function classFactor(classes: Float32Array, classIndex: number, offset: number): number {
  return 1 + classes[classIndex * CLASS_FLOATS + offset];
}

/** Updates that factor after a hit or a miss. `surprise` already includes the class's pace. */
export function moveClassFactor(
  classes: Float32Array,
  classIndex: number,
  offset: number,
  surprise: number,
): void {
  const at = classIndex * CLASS_FLOATS + offset;
  const moved = (1 + classes[at]) * (1 + FACTOR_STEP * surprise);
  if (moved >= 1 / FACTOR_LIMIT && moved <= FACTOR_LIMIT) classes[at] = moved - 1;
}

/** An estimate's mean loss across the class. */
export function classLoss(classes: Float32Array, classIndex: number, estimate: number): number {
  return classes[classIndex * CLASS_FLOATS + CLASS_LOSS + estimate];
}

/** Updates an estimate's mean loss across the class. */
export function observeLoss(
  classes: Float32Array,
  classIndex: number,
  estimate: number,
  loss: number,
): void {
  const at = classIndex * CLASS_FLOATS + CLASS_LOSS + estimate;
  classes[at] += (loss - classes[at]) * LOSS_STEP;
}

/** The expected distance of an agent's second delay from its first, which was `firstMs`, ms. */
export function secondScale(classes: Float32Array, classIndex: number, firstMs: number): number {
  const learned = classes[classIndex * CLASS_FLOATS + SECOND_SCALE];
  return learned > 0 ? learned : PRIOR_SCALE * firstMs;
}

/** Learns that distance from one agent. */
export function observeSecond(classes: Float32Array, classIndex: number, distanceMs: number): void {
  const at = classIndex * CLASS_FLOATS + SECOND_SCALE;
  const known = classes[at];
  classes[at] =
    known > 0 ? known + (Math.min(distanceMs, 4 * known + 1) - known) * SECOND_STEP : distanceMs;
}
