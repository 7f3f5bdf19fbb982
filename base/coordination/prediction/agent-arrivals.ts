/**
 * The default predictor, which learns online. A lead time is a centre plus a margin.
 *
 * The centre is the best of three estimates, by their recent losses: the level for noise, the mode for delays with a
 * floor or two peaks, and the trend for ramps and draining queues. Three delays in a row far from the level are a step,
 * and the level moves there at once.
 *
 * A margin is the size of the agent's recent errors times two factors, the agent's and its class's. They rise with each
 * miss and fall with each hit (adaptive conformal inference), which keeps the asked share for any distribution. An
 * error counts only up to a few times the usual size, so an outage leaves no wide margin behind. Margins start from the
 * base, which is the centre unless that is the mode.
 *
 * The constants were chosen with `npm run bench -- arrival --tuning`.
 */

import { AgentLoad, type MeasuredLoad, queuedOf, weightSpread } from "./agent-load.ts";
import {
  ARRIVAL_BYTES_PER_AGENT,
  type ArrivalColumns,
  arrivalColumns,
  BEFORE_LAST,
  CENTRE,
  CLASS_FACTOR,
  CLASSES,
  COUNT,
  clusterSlots,
  ESTIMATES,
  FACTOR,
  FIRST_FACTOR,
  FLOATS,
  LAST,
  LEVEL,
  LIMIT,
  LOSS,
  MODE,
  PEAK,
  SCALE,
  SIZE,
  TAIL,
  TREND,
} from "./arrival-columns.ts";
import {
  classFactor,
  classLoss,
  classPace,
  firstCentre,
  firstMargin,
  moveClassFactor,
  observeDelay,
  observeLoss,
  observeSecond,
  QS,
  secondScale,
} from "./class-arrivals.ts";
import { queueSpread } from "./class-load.ts";
import { clearVotes, HALF_LIFE, voteForLast } from "./delay-mode.ts";
import { marginAt, probabilityAt } from "./margin-curve.ts";
import { MAX_DELAY_MS } from "./observation-bounds.ts";
import type { Load, Observation, Predictor, PredictorKind } from "./prediction.ts";

/** Weights of a new delay in the level and the scale, and the most scales that it counts for in each. */
const LEVEL_STEP = 1 / 12;
const LEVEL_CLIP = 2;
const SCALE_STEP = 1 / 20;
const SCALE_CLIP = 4;
const MIN_SCALE_MS = 0.01;
/** Three delays in a row beyond this many scales, on one side of the level, are a step. */
const STEP_SCALES = 2.5;

/** An error within this is accurate, as in the accuracy KPI, ms. Larger ones cost more, up to `FAR_MS`. */
const NEAR_MS = 50;
const FAR_MS = 500;
const LOSS_STEP = 1 / 32;

/** The mode jumps between peaks, and a margin added to it would jump too. So the base is this far toward the level. */
const BASE_PULL = 0.7;

/** The tail rises faster than it falls, so it settles among the larger errors (an expectile). */
const TAIL_RISE = 1 / 12;
const TAIL_FALL = 1 / 96;
/** A new agent's tail, in scales. */
const FIRST_TAIL = 2;
/** Margins at factors of 1 for each of {@link QS}, in sizes: the geometric mean of the scale and the tail. */
const MARGINS = [1.8, 2.5, 5] as const;
/**
 * Change of an agent's factors after a miss and after a hit. They balance where the asked share is READY. Misses are
 * rare at .99, so each counts for more.
 */
const FACTOR_STEPS = [1 / 32, 1 / 32, 1 / 12] as const;
const FACTOR_UP = Float64Array.from(QS, (q, at) => Math.exp(FACTOR_STEPS[at] * q));
const FACTOR_DOWN = Float64Array.from(QS, (q, at) => Math.exp(-FACTOR_STEPS[at] * (1 - q)));
const NEW_FACTOR = 0.9;
const MIN_FACTOR = 0.2;
const MAX_FACTOR = 200;
/**
 * Limits on the margins, in peaks. An agent that is steady but for long pauses learns a large factor, which would
 * multiply any later rise of its scale.
 */
const MAX_PEAKS = 2;
const MAX_PEAKS_99 = 8;
const PEAK_KEPT = 31 / 32;
const MIN_PEAK_SCALES = 3;

/** An agent's first messages also teach its class and cluster what to expect of unmeasured agents. */
const FIRST_MESSAGES = 8;
/** A 32-bit float cannot count beyond this. */
const MAX_COUNT = 2 ** 24;

/** One observation, prepared for learning. Times are ms. */
interface Measured extends MeasuredLoad {
  /** The delay at zero load. */
  readonly value: number;
  /** Its distance above the base, divided by `spread`. */
  readonly excess: number;
}

/** Reused for each observation, because passing these numbers as arguments would allocate on each call. */
const measured = { value: 0.5, off: 0.5, scale: 0.5, level: 0.5, spread: 0.5, excess: 0.5 };
const margins = new Float64Array(QS.length);

/** Starts the row of floats at `row` for an agent whose delay is `delayMs`, give or take `scaleMs`. */
export function beginAgent(
  floats: Float32Array,
  row: number,
  delayMs: number,
  scaleMs: number,
): void {
  floats[row + LEVEL] = floats[row + MODE] = floats[row + TREND] = floats[row + CENTRE] = delayMs;
  floats[row + LAST] = floats[row + BEFORE_LAST] = delayMs;
  floats[row + SCALE] = Math.max(scaleMs, MIN_SCALE_MS);
  floats[row + TAIL] = FIRST_TAIL * floats[row + SCALE];
  for (let at = 0; at < QS.length; at++) floats[row + FACTOR + at] = NEW_FACTOR;
}

/**
 * Completes a counted row from {@link beginAgent}, so that it predicts these margins for {@link QS}, ms. Without
 * margins, they follow from its scale.
 */
export function adoptMargins(
  floats: Float32Array,
  row: number,
  marginsMs: readonly number[],
): void {
  floats[row + PEAK] = Math.max(0, ...marginsMs);
  cacheSize(floats, row);
  for (const [at, marginMs] of marginsMs.entries()) {
    const factor = marginMs / (floats[row + SIZE] * MARGINS[at]);
    floats[row + FACTOR + at] = clamp(factor, MIN_FACTOR, MAX_FACTOR);
  }
}

function cacheSize(floats: Float32Array, row: number): void {
  const scale = floats[row + SCALE];
  floats[row + SIZE] = sizeOf(scale, floats[row + TAIL], floats[row + COUNT]);
  floats[row + LIMIT] = larger(floats[row + PEAK], MIN_PEAK_SCALES * scale);
}

/** The size of an agent's errors, ms. Few delays underestimate it. */
function sizeOf(scale: number, tail: number, count: number): number {
  return Math.sqrt(scale * tail) * (1 + 1 / count);
}

/** The base minus the centre, ms at zero load. */
function baseOffset(floats: Float32Array, row: number): number {
  const centre = floats[row + CENTRE];
  return centre === floats[row + MODE] ? BASE_PULL * (floats[row + LEVEL] - centre) : 0;
}

/** The `arrival` predictor, as a view of a state buffer laid out by `arrival-columns.ts`. */
export class AgentArrivals implements Predictor {
  readonly kind: PredictorKind = "arrival";
  readonly bytesPerAgent: number = ARRIVAL_BYTES_PER_AGENT;
  readonly #columns: ArrivalColumns;
  readonly #floats: Float32Array;
  readonly #classes: Float32Array;
  readonly #classOf: Uint8Array;
  readonly #clusterOf: Uint32Array;
  readonly #load: AgentLoad;
  /** By class, 0 to 1: see `classPace`. */
  readonly #paces: Float64Array;

  constructor(buffer: ArrayBufferLike, classOf: Uint8Array, clusters: Uint32Array) {
    this.#columns = arrivalColumns(buffer, classOf.length);
    this.#floats = this.#columns.floats;
    this.#classes = this.#columns.classes;
    this.#classOf = classOf;
    this.#load = new AgentLoad(this.#columns, classOf);
    const members = new Float64Array(CLASSES);
    for (const classIndex of classOf) members[classIndex]++;
    this.#paces = members.map(classPace);
    // Track each class in a cluster separately, since one class's delays say nothing about another's.
    const slots = clusterSlots(classOf.length);
    this.#clusterOf = clusters.map((cluster, at) => (cluster * CLASSES + classOf[at]) % slots);
  }

  predict(agent: number, q: number, load: Load): number {
    const row = agent * FLOATS;
    const floats = this.#floats;
    const queued = queuedOf(load);
    // For an unmeasured agent, assume that each queued message takes as long as this one.
    if (floats[row + COUNT] === 0) return this.#firstLead(agent, q) * (1 + queued);
    const factor = this.#load.weightFactor(agent, load.weight);
    let lead = floats[row + CENTRE] * factor;
    let spread = weightSpread(factor);
    if (queued !== 0) {
      lead += floats[row + LEVEL] * this.#load.queueCost(agent, queued);
      spread = queueSpread(this.#classes, this.#classOf[agent], queued);
    }
    if (!(q > 0.5)) return lead;
    this.#computeMargins(agent);
    const offset = factor * baseOffset(floats, row);
    const m95 = larger(offset + spread * margins[1], 0);
    if (q === 0.95) return lead + m95;
    const m90 = larger(offset + spread * margins[0], 0);
    return lead + marginAt(q, m90, m95, larger(offset + spread * margins[2], 0));
  }

  observe(agent: number, seen: Observation): void {
    const delayMs = seen.delayMs;
    if (!(delayMs >= 0 && delayMs < MAX_DELAY_MS)) return;
    const classIndex = this.#classOf[agent];
    const row = agent * FLOATS;
    const floats = this.#floats;
    const count = floats[row + COUNT];
    if (count === 0) this.#observeFirst(agent, seen);
    else this.#observeNext(agent, seen);
    if (count < FIRST_MESSAGES)
      observeDelay(this.#columns, classIndex, this.#clusterOf[agent], delayMs);
    floats[row + COUNT] = count < MAX_COUNT ? count + 1 : count + 1 - HALF_LIFE;
    voteForLast(this.#columns, agent);
    if (count === 0) return;
    this.#chooseCentre(agent);
    cacheSize(floats, row);
  }

  probabilityReady(agent: number, availableMs: number, load: Load): number {
    if (!(availableMs > 0)) return 0;
    const centre = this.predict(agent, 0.5, load);
    const m90 = this.predict(agent, QS[0], load) - centre;
    const m95 = this.predict(agent, QS[1], load) - centre;
    const m99 = this.predict(agent, QS[2], load) - centre;
    if (availableMs >= centre) return probabilityAt(availableMs - centre, m90, m95, m99);
    // `predict` is undefined below the centre, so fall linearly to 0, as far below it as the margin is above.
    const least = this.samples(agent) === 0 ? 0 : Math.max(0, centre - m90);
    return availableMs <= least ? 0 : (0.5 * (availableMs - least)) / (centre - least);
  }

  samples(agent: number): number {
    return this.#floats[agent * FLOATS + COUNT];
  }

  #firstLead(agent: number, q: number): number {
    const classIndex = this.#classOf[agent];
    const cluster = this.#clusterOf[agent];
    const centre = firstCentre(this.#columns, classIndex, cluster);
    if (!(q > 0.5)) return centre;
    const m90 = firstMargin(this.#columns, classIndex, cluster, 0);
    const m95 = Math.max(m90, firstMargin(this.#columns, classIndex, cluster, 1));
    const m99 = Math.max(m95, firstMargin(this.#columns, classIndex, cluster, 2));
    return centre + marginAt(q, m90, m95, m99);
  }

  /** Writes a measured agent's margins to {@link margins}. */
  #computeMargins(agent: number): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const classIndex = this.#classOf[agent];
    let size = floats[row + SIZE];
    let peak = floats[row + LIMIT];
    if (floats[row + COUNT] === 1) {
      // One delay has no spread, so use what the class has learned by now.
      const scale = this.#secondScale(agent);
      size = sizeOf(scale, FIRST_TAIL * scale, 1);
      peak = MIN_PEAK_SCALES * scale;
    }
    const classes = this.#classes;
    const own = row + FACTOR;
    const m90 = size * MARGINS[0] * floats[own] * classFactor(classes, classIndex, CLASS_FACTOR);
    const m95 =
      size * MARGINS[1] * floats[own + 1] * classFactor(classes, classIndex, CLASS_FACTOR + 1);
    const m99 =
      size * MARGINS[2] * floats[own + 2] * classFactor(classes, classIndex, CLASS_FACTOR + 2);
    margins[0] = smaller(m90, MAX_PEAKS * peak);
    margins[1] = smaller(larger(m90, m95), MAX_PEAKS * peak);
    margins[2] = larger(margins[1], smaller(m99, MAX_PEAKS_99 * peak));
  }

  #secondScale(agent: number): number {
    const levelMs = this.#floats[agent * FLOATS + LEVEL];
    return larger(secondScale(this.#classes, this.#classOf[agent], levelMs), MIN_SCALE_MS);
  }

  #observeFirst(agent: number, seen: Observation): void {
    const classIndex = this.#classOf[agent];
    const classes = this.#classes;
    const row = agent * FLOATS;
    const pace = this.#paces[classIndex];
    const value = seen.delayMs / (1 + this.#load.queueCost(agent, queuedOf(seen)));
    for (let at = 0; at < QS.length; at++) {
      const missed = value > this.#firstLead(agent, QS[at]);
      moveClassFactor(classes, classIndex, FIRST_FACTOR + at, pace * (QS[at] - (missed ? 0 : 1)));
    }
    beginAgent(this.#floats, row, value, 0);
    for (let estimate = 0; estimate < ESTIMATES; estimate++)
      this.#floats[row + LOSS + estimate] = classLoss(classes, classIndex, estimate);
  }

  #observeNext(agent: number, seen: Observation): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const classIndex = this.#classOf[agent];
    const queued = queuedOf(seen);
    const level = floats[row + LEVEL];
    const centre = floats[row + CENTRE];
    const factor = this.#load.weightFactor(agent, seen.weight);
    const cost = this.#load.queueCost(agent, queued);
    const spread =
      queued === 0 ? weightSpread(factor) : queueSpread(this.#classes, classIndex, queued);
    const off = (seen.delayMs - level * cost - centre * factor) / spread;
    measured.off = off;
    measured.excess = off - (factor * baseOffset(floats, row)) / spread;
    // The queue's cost is a multiple of the level, so divide by it. Subtracting it would feed the level's error back
    // into the level, once for every queued message.
    measured.value =
      queued > 0 ? seen.delayMs / (factor + cost) : clamp(centre + off, 0, MAX_DELAY_MS);
    measured.level = level;
    measured.spread = spread;
    this.#observeMisses(agent, measured);
    if (floats[row + COUNT] === 1) {
      beginAgent(floats, row, level, this.#secondScale(agent));
      observeSecond(this.#classes, classIndex, Math.abs(off));
    }
    measured.scale = floats[row + SCALE];
    this.#observeLosses(agent, measured, queued > 0);
    if (queued !== 0 || seen.weight !== 1) this.#load.observe(agent, seen.weight, queued, measured);
    if (!this.#followStep(agent, measured)) this.#track(agent, measured);
    floats[row + PEAK] = larger(measured.excess, floats[row + PEAK] * PEAK_KEPT);
    this.#extrapolate(agent, measured);
  }

  /** Updates the agent's and the class's factors according to which margins this message exceeded. */
  #observeMisses(agent: number, { excess }: Measured): void {
    const floats = this.#floats;
    const own = agent * FLOATS + FACTOR;
    const classIndex = this.#classOf[agent];
    const pace = this.#paces[classIndex];
    this.#computeMargins(agent);
    for (let at = 0; at < QS.length; at++) {
      const missed = excess > margins[at];
      const moved = floats[own + at] * (missed ? FACTOR_UP[at] : FACTOR_DOWN[at]);
      floats[own + at] = clamp(moved, MIN_FACTOR, MAX_FACTOR);
      const surprise = QS[at] - (missed ? 0 : 1);
      moveClassFactor(this.#classes, classIndex, CLASS_FACTOR + at, pace * surprise);
    }
  }

  #observeLosses(agent: number, { value, spread }: Measured, isQueued: boolean): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    for (let estimate = 0; estimate < ESTIMATES; estimate++) {
      const error = Math.abs(value - floats[row + LEVEL + estimate]) * (isQueued ? 1 : spread);
      const near = error <= NEAR_MS ? error * (0.2 / NEAR_MS) : 1;
      const loss = near + smaller(error, FAR_MS) * (0.3 / FAR_MS);
      floats[row + LOSS + estimate] += (loss - floats[row + LOSS + estimate]) * LOSS_STEP;
      observeLoss(this.#classes, this.#classOf[agent], estimate, loss);
    }
  }

  /** Moves the level to the median of the last three delays, if they are a step. */
  #followStep(agent: number, { value, level, scale }: Measured): boolean {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const last = floats[row + LAST];
    const beforeLast = floats[row + BEFORE_LAST];
    const low = smaller(value, smaller(last, beforeLast));
    const high = larger(value, larger(last, beforeLast));
    if (low <= level + STEP_SCALES * scale && high >= level - STEP_SCALES * scale) return false;
    const median = clamp(value, smaller(last, beforeLast), larger(last, beforeLast));
    floats[row + LEVEL] = median;
    clearVotes(this.#columns, agent);
    if (median < level) {
      // Shorter delays vary less, but not less than these three did.
      const shrunk = smaller(1, larger(median / level, (high - low) / scale));
      floats[row + SCALE] = larger(scale * shrunk, MIN_SCALE_MS);
      floats[row + TAIL] = larger(floats[row + TAIL] * shrunk, MIN_SCALE_MS);
    }
    return true;
  }

  /** Updates the level, the scale and the tail. A new agent's are close to plain means. */
  #track(agent: number, { excess, scale, level, value }: Measured): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const count = floats[row + COUNT];
    const pull = clamp(value - level, -LEVEL_CLIP * scale, LEVEL_CLIP * scale);
    floats[row + LEVEL] = level + pull * larger(LEVEL_STEP, 1 / (count + 1));
    const share = 1 / (count + 2);
    // The added millisecond lets a scale near 0 grow.
    const distance = smaller(Math.abs(excess), SCALE_CLIP * scale + 1);
    const scaled = scale + (distance - scale) * larger(SCALE_STEP, share);
    floats[row + SCALE] = larger(scaled, MIN_SCALE_MS);
    const tail = floats[row + TAIL];
    const moved =
      excess > tail
        ? smaller(excess - tail, tail + scale) * larger(TAIL_RISE, share)
        : (larger(excess, 0) - tail) * larger(TAIL_FALL, share / 2);
    floats[row + TAIL] = larger(tail + moved, MIN_SCALE_MS);
  }

  /** Continues the gentler of the last two slopes if they agree, so that a single jump is not taken for a ramp. */
  #extrapolate(agent: number, { value }: Measured): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const last = floats[row + LAST];
    const earlier = last - floats[row + BEFORE_LAST];
    const slope = clamp(value - last, smaller(earlier, 0), larger(earlier, 0));
    floats[row + TREND] = larger(value + slope, 0);
    floats[row + BEFORE_LAST] = last;
    floats[row + LAST] = value;
  }

  /** The class's losses count as much as the agent's own, which are noisy. */
  #chooseCentre(agent: number): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const classIndex = this.#classOf[agent];
    let best = 0;
    let least = Number.POSITIVE_INFINITY;
    for (let estimate = 0; estimate < ESTIMATES; estimate++) {
      const loss = floats[row + LOSS + estimate] + classLoss(this.#classes, classIndex, estimate);
      if (loss < least) {
        least = loss;
        best = estimate;
      }
    }
    floats[row + CENTRE] = floats[row + LEVEL + best];
  }
}

// Unlike `Math.min` and `Math.max`, these need no checks for NaN and −0.
function smaller(a: number, b: number): number {
  return a < b ? a : b;
}

function larger(a: number, b: number): number {
  return a > b ? a : b;
}

function clamp(value: number, least: number, most: number): number {
  return value < least ? least : value > most ? most : value;
}
