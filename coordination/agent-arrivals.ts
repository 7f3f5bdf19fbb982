/**
 * The default predictor, which learns online. For each agent it keeps a centre, chosen from four experts by their
 * recent loss, and a margin above the centre for each of three probabilities. A margin is estimated from the agent's
 * fading sample and its class, then corrected by two offsets, the agent's and the class's, that track how often it was
 * missed. This outer loop (adaptive conformal inference) maintains the target hit rate for any delay distribution, so
 * the inner estimates need only be sharp, not calibrated.
 */

import { AgentLoad, type MeasuredLoad, queuedOf, weightSpread } from "./agent-load.ts";
import {
  ARRIVAL_BYTES_PER_AGENT,
  type ArrivalColumns,
  arrivalColumns,
  CENTRE,
  CLASSES,
  COUNT,
  clusterSlots,
  DENSEST,
  FLOATS,
  JUMPS,
  LEVEL,
  LOSS,
  LOSS_UNIT,
  MARGIN,
  NEAR,
  OFFSET,
  OFFSET_UNIT,
  SAMPLE,
  SCALE,
  SHORTS,
  WEIGHT_GAIN,
} from "./arrival-columns.ts";
import {
  classJumps,
  classLoss,
  classMargin,
  classOffset,
  classPace,
  firstCentre,
  firstMargin,
  firstScale,
  LEVELS,
  likelyLevel,
  moveClassMargin,
  moveClassOffset,
  OFFSET_REACH,
  observeDelay,
  observeJump,
  observeLoss,
  observeMember,
  observeSecond,
  queueSpread,
  stageOf,
} from "./class-arrivals.ts";
import { densestInterval, REACH_MS } from "./densest-interval.ts";
import { fadingQuantile, insertFading } from "./fading-sample.ts";
import { marginAt, probabilityAt } from "./margin-curve.ts";
import { MAX_DELAY_MS } from "./observation-bounds.ts";
import type { Load, Observation, Predictor, PredictorKind } from "./prediction.ts";
import { decodeShort, encodeShort } from "./short-float.ts";

/** The experts: the level, the centre of nearby values, the mean of those two, and the sample's densest interval. */
const EXPERTS = 4;
const LEVEL_STEP = 1 / 6;
const NEAR_STEP = 1 / 4;
const SCALE_STEP = 1 / 16;
const LEAST_SCALE_MS = 0.1;
const LOSS_STEP = 1 / 64;
const OFFSET_STEP = 0.2;
/** Weight of the class's loss relative to the agent's own when choosing an expert. */
const CLASS_TRUST = 1;
/** Loss of an error: small and proportional up to `REACH_MS`, 1 up to `FAR_MS`, and 2 beyond. */
const NEAR_LOSS = 0.1 / REACH_MS;
const FAR_MS = 86;
/** Steps of an agent's offsets after a miss and after a hit, and their limit, in offset units. */
const OFFSET_UP = LEVELS.map((level) => Math.round((OFFSET_STEP * level) / OFFSET_UNIT));
const OFFSET_DOWN = LEVELS.map((level) => Math.round((OFFSET_STEP * (1 - level)) / OFFSET_UNIT));
const OFFSET_LIMIT = 3 / OFFSET_UNIT;
/** For each probability level, the sample size at which an agent's sample weighs as much as its class. */
const SAMPLE_TRUST = [5, 5, 20] as const;
const TRUSTED = 128;
/** Weight of an agent's own sample in its margins, by level and count. It ends at 1, to cover rare pauses. */
const TRUST = Float64Array.from({ length: LEVELS.length * TRUSTED }, (_, at) => {
  const count = at % TRUSTED;
  if (count === TRUSTED - 1) return 1;
  return count ** 2 / (count ** 2 + SAMPLE_TRUST[Math.floor(at / TRUSTED)] ** 2);
});
/** Outliers are clipped to this many scales from the centre, which bounds their influence. */
const FAR_SCALES = 10;
/** Clipping stops after about eight more margin misses than the target allows, as counted by the offsets. */
const BELIEVED = (8 * OFFSET_STEP) / OFFSET_UNIT;
const MAX_COUNT = 2 ** 24;

/** Below this many observations, an early outlier may have skewed the estimates and later ones can correct it. */
const YOUNG = 16;
/** An estimate further from the densest interval than both the reach and this many scales was skewed by an outlier. */
const STRAY_SCALES = 3;

/**
 * If many agents of a class suddenly take far longer, they may be colluding. While more than this share of the class's
 * messages jump, a jump widens the margins but does not move the centre, until the agent has jumped often enough.
 * Shorter delays are followed at once, because an agent cannot fake being READY early.
 */
const SUSPECT_SHARE = 0.18;
/** Jumps after which an agent is believed. Each jump is forgotten after `JUMP_WORTH` messages without one. */
const BELIEVED_AFTER = 25;
const JUMP_WORTH = 8;
/** Jumps per agent that count toward the class's alarm, so that no agent can raise it alone. */
const HEARD_JUMPS = 3;
/** A jump is a delay that exceeds the prediction by more than `JUMP_MS` plus `JUMP_SCALES` scales. */
const JUMP_MS = 10;
const JUMP_SCALES = 8;
/** From this many observations on, an agent's margins are cached at each observation. */
const SETTLED = 18;

/** One observation, prepared for learning. Times are ms. */
interface Measured extends MeasuredLoad {
  /** The delay at zero load: the centre plus the prediction error. */
  readonly value: number;
  /** The delay with the estimated cost of its load removed. */
  readonly unloaded: number;
}

/** Reused for each observation, because passing these numbers as arguments would allocate on each call. */
const measured = { value: 0.5, off: 0.5, scale: 0.5, level: 0.5, spread: 0.5, unloaded: 0.5 };
const margins = new Float64Array(3);
const expected = new Float64Array(EXPERTS);

/** The `arrival` predictor, as a view of a state buffer laid out by `arrival-columns.ts`. */
export class AgentArrivals implements Predictor {
  readonly kind: PredictorKind = "arrival";
  readonly bytesPerAgent: number = ARRIVAL_BYTES_PER_AGENT;
  readonly #columns: ArrivalColumns;
  readonly #floats: Float32Array;
  readonly #shorts: Int16Array;
  readonly #classes: Float32Array;
  readonly #classOf: Uint8Array;
  readonly #clusterOf: Uint32Array;
  readonly #load: AgentLoad;
  /** By class, 0 to 1: see `classPace`. */
  readonly #paces: Float64Array;

  constructor(buffer: ArrayBufferLike, classOf: Uint8Array, clusters: Uint32Array) {
    this.#columns = arrivalColumns(buffer, classOf.length);
    this.#floats = this.#columns.floats;
    this.#shorts = this.#columns.shorts;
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
    // For an unmeasured agent, assume that each queued message takes as long as this one.
    if (floats[row + COUNT] === 0) return this.#firstLead(agent, q) * (1 + queuedOf(load));
    const shorts = this.#shorts;
    const short = agent * SHORTS;
    const queued = queuedOf(load);
    const count = floats[row + COUNT];
    let lead = this.#centreOf(agent, count);
    let spread = 1;
    if (shorts[short + WEIGHT_GAIN] !== 0) {
      const factor = this.#load.weightFactor(agent, load.weight);
      lead *= factor;
      spread = weightSpread(factor);
    }
    if (queued !== 0) {
      lead += floats[row + LEVEL] * this.#load.queueCost(agent, queued);
      spread = queueSpread(this.#classes, this.#classOf[agent], queued);
    }
    if (q > 0.5) {
      const at = short + MARGIN;
      // A new agent must benefit from what its class learns immediately, not only after its next message.
      if (count < SETTLED) this.#layMargins(agent, count);
      else for (let level = 0; level < 3; level++) margins[level] = decodeShort(shorts[at + level]);
      let margin: number;
      if (q === 0.95) margin = margins[1];
      else if (q === 0.9) margin = margins[0];
      else if (q === 0.99) margin = margins[2];
      else margin = marginAt(q, margins[0], margins[1], margins[2]);
      lead += spread * margin;
    }
    return lead > 0 ? lead : 0;
  }

  observe(agent: number, seen: Observation): void {
    const delayMs = seen.delayMs;
    if (!(delayMs >= 0 && delayMs < MAX_DELAY_MS)) return;
    const classIndex = this.#classOf[agent];
    const cluster = this.#clusterOf[agent];
    const row = agent * FLOATS;
    const floats = this.#floats;
    const count = floats[row + COUNT];
    if (count === 0) {
      this.#observeFirst(agent, seen);
      observeDelay(this.#columns, classIndex, cluster, delayMs);
      return;
    }
    // An agent's later messages add little to the estimate of another agent's first.
    const young = count < 8;
    if (young) observeDelay(this.#columns, classIndex, cluster, delayMs);
    const queued = queuedOf(seen);
    const level = floats[row + LEVEL];
    const scale = this.#scaleOf(agent, count);
    const centre = this.#centreOf(agent, count);
    const factor = this.#load.weightFactor(agent, seen.weight);
    const cost = this.#load.queueCost(agent, queued);
    const spread =
      queued === 0 ? weightSpread(factor) : queueSpread(this.#classes, classIndex, queued);
    const off = (delayMs - level * cost - centre * factor) / spread;
    measured.off = off;
    measured.value = centre + off;
    measured.scale = scale;
    measured.level = level;
    measured.spread = spread;
    measured.unloaded = queued > 0 ? delayMs / (factor + cost) : centre + off;
    this.#observeMisses(agent, count, measured);
    const suspect = this.#isSuspect(agent, count, measured);
    if (!suspect) {
      this.#observeExperts(agent, count, measured, queued > 0);
      if (queued !== 0 || seen.weight !== 1)
        this.#load.observe(agent, seen.weight, queued, measured);
      this.#track(agent, count, measured);
    }
    this.#keep(agent, count, measured, suspect);
    if (young) observeMember(this.#classes, classIndex, agent, floats[row + LEVEL]);
    floats[row + COUNT] = count < MAX_COUNT ? count + 1 : count;
    this.#aim(agent, count + 1);
  }

  probabilityReady(agent: number, availableMs: number, load: Load): number {
    if (!(availableMs > 0)) return 0;
    const centre = this.predict(agent, 0.5, load);
    const m90 = this.predict(agent, LEVELS[0], load) - centre;
    const m95 = this.predict(agent, LEVELS[1], load) - centre;
    const m99 = this.predict(agent, LEVELS[2], load) - centre;
    if (availableMs >= centre) return probabilityAt(availableMs - centre, m90, m95, m99);
    // `predict` is undefined below the centre, so fall linearly to 0 at the shortest observed delay.
    const least = this.#least(agent, centre);
    return availableMs <= least ? 0 : (0.5 * (availableMs - least)) / (centre - least);
  }

  samples(agent: number): number {
    return this.#floats[agent * FLOATS + COUNT];
  }

  #least(agent: number, centre: number): number {
    const row = agent * FLOATS;
    if (this.#floats[row + COUNT] === 0) return 0;
    const reach = this.#floats[row + CENTRE] - decodeShort(this.#columns.sample[agent * SAMPLE]);
    return Math.max(0, centre - Math.max(reach, this.#floats[row + SCALE]));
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

  #observeFirst(agent: number, seen: Observation): void {
    const classIndex = this.#classOf[agent];
    const { classes, sample } = this.#columns;
    const row = agent * FLOATS;
    const short = agent * SHORTS;
    const { delayMs } = seen;
    const q = this.#firstLead(agent, 0.5);
    for (let level = 0; level < LEVELS.length; level++) {
      const margin = firstMargin(this.#columns, classIndex, this.#clusterOf[agent], level);
      const missed = delayMs > q + margin ? 1 : 0;
      const surprise = missed - (1 - LEVELS[level]);
      moveClassOffset(classes, classIndex, 0, level, this.#paces[classIndex] * surprise);
    }
    const value = delayMs / (1 + this.#load.queueCost(agent, queuedOf(seen)));
    this.#floats[row + COUNT] = 1;
    this.#floats[row + LEVEL] = value;
    this.#floats[row + CENTRE] = value;
    const code = encodeShort(value);
    this.#floats[row + NEAR] = value;
    this.#shorts[short + DENSEST] = code;
    for (let expert = 0; expert < EXPERTS; expert++)
      this.#shorts[short + LOSS + expert] = classLoss(classes, classIndex, expert) / LOSS_UNIT;
    sample[agent * SAMPLE] = code;
    observeMember(classes, classIndex, agent, value);
  }

  /** Updates the agent's and the class's offsets according to which margins this message exceeded. */
  #observeMisses(agent: number, count: number, { off, scale }: Measured): void {
    const shorts = this.#shorts;
    const short = agent * SHORTS;
    const classIndex = this.#classOf[agent];
    const stage = stageOf(count);
    // A settled agent updates its class on only one message in four, so it takes four times the step.
    const pace = Math.min(1, (count < SETTLED ? 1 : 4) * this.#paces[classIndex]);
    if (count < SETTLED) this.#layMargins(agent, count);
    else {
      margins[0] = decodeShort(shorts[short + MARGIN]);
      margins[1] = decodeShort(shorts[short + MARGIN + 1]);
      margins[2] = decodeShort(shorts[short + MARGIN + 2]);
    }
    const shared = speaksForClass(agent, count);
    for (let level = 0; level < LEVELS.length; level++) {
      const missed = off > margins[level];
      const at = short + OFFSET + level;
      const moved = shorts[at] + (missed ? OFFSET_UP[level] : -OFFSET_DOWN[level]);
      shorts[at] =
        moved > OFFSET_LIMIT ? OFFSET_LIMIT : moved < -OFFSET_LIMIT ? -OFFSET_LIMIT : moved;
      if (!shared) continue;
      const quota = 1 - LEVELS[level];
      moveClassOffset(this.#classes, classIndex, stage, level, pace * ((missed ? 1 : 0) - quota));
      const usual = classMargin(this.#classes, classIndex, level) * scale;
      moveClassMargin(this.#classes, classIndex, level, pace * ((off > usual ? 1 : 0) - quota));
    }
  }

  #observeExperts(
    agent: number,
    count: number,
    { value, spread }: Measured,
    isQueued: boolean,
  ): void {
    const shorts = this.#shorts;
    const short = agent * SHORTS;
    const shared = speaksForClass(agent, count);
    const factor = isQueued ? 1 : spread;
    this.#ask(agent);
    for (let expert = 0; expert < EXPERTS; expert++) {
      const miss = factor * Math.abs(value - expected[expert]);
      const loss = miss <= REACH_MS ? miss * NEAR_LOSS : miss <= FAR_MS ? 1 : 2;
      const at = short + LOSS + expert;
      // The store truncates, so add half a unit to round.
      shorts[at] += (loss / LOSS_UNIT - shorts[at]) * LOSS_STEP + 0.5;
      if (shared) observeLoss(this.#classes, this.#classOf[agent], expert, loss);
    }
  }

  /** Writes each expert's prediction to {@link expected}. */
  #ask(agent: number): void {
    const level = this.#floats[agent * FLOATS + LEVEL];
    const near = this.#floats[agent * FLOATS + NEAR];
    expected[0] = level;
    expected[1] = near;
    expected[2] = (level + near) / 2;
    expected[3] = decodeShort(this.#shorts[agent * SHORTS + DENSEST]);
  }

  /** Updates the level, the scale and the near centre. */
  #track(agent: number, count: number, { value, off, scale, level, unloaded }: Measured): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const step = count < 6 ? 1 / (count + 1) : LEVEL_STEP;
    // The queue cost multiplies the level, so subtracting it here would feed back and oscillate.
    const next = level + clipped(unloaded - level, 2 * scale) * step;
    floats[row + LEVEL] = next > 0 ? next : 0;
    const distance = Math.min(Math.abs(off), 4 * scale + 1);
    const scaled = scale + (distance - scale) * (count < 8 ? 1 / (count + 2) : SCALE_STEP);
    floats[row + SCALE] = scaled > LEAST_SCALE_MS ? scaled : LEAST_SCALE_MS;
    if (count === 1)
      observeSecond(this.#classes, this.#classOf[agent], Math.abs(off), Math.abs(value - level));
    const near = floats[row + NEAR];
    floats[row + NEAR] = near + pulled(value - near) * (count < 5 ? 1 / (count + 1) : NEAR_STEP);
  }

  /** Whether to withhold a much longer delay than expected from the centre: see {@link SUSPECT_SHARE}. */
  #isSuspect(agent: number, count: number, { off, scale }: Measured): boolean {
    const shorts = this.#shorts;
    const at = agent * SHORTS + JUMPS;
    const jump = count >= SETTLED && off > JUMP_SCALES * scale + JUMP_MS;
    const share = classJumps(this.#classes, this.#classOf[agent]);
    if (!jump && shorts[at] === 0 && share === 0) return false;
    const alarmed = share > SUSPECT_SHARE;
    if (jump) shorts[at] = Math.min(shorts[at] + JUMP_WORTH, (BELIEVED_AFTER + 1) * JUMP_WORTH);
    else if (shorts[at] > 0) shorts[at]--;
    const heard = jump && (alarmed || shorts[at] <= HEARD_JUMPS * JUMP_WORTH);
    observeJump(this.#classes, this.#classOf[agent], heard);
    return alarmed && jump && shorts[at] <= BELIEVED_AFTER * JUMP_WORTH;
  }

  /** Adds the value to the fading sample. */
  #keep(agent: number, count: number, { value, off, scale }: Measured, suspect: boolean): void {
    const { sample } = this.#columns;
    const shorts = this.#shorts;
    const short = agent * SHORTS;
    const believed = shorts[short + OFFSET + 1] > BELIEVED || shorts[short + OFFSET + 2] > BELIEVED;
    // Do not clip shorter delays of a young agent, whose first value may itself be an outlier. Do not clip suspect
    // delays either: the margins must cover what the centre ignores.
    const raw = believed || suspect || (count < YOUNG && off < 0);
    const far = raw ? Math.abs(off) : FAR_SCALES * scale + 1;
    const bounded = encodeShort(value - off + clipped(off, far));
    insertFading(sample, agent * SAMPLE, SAMPLE, Math.min(count, SAMPLE), count, bounded);
    // A full sample changes slowly.
    if (count >= SAMPLE && ((agent + count) & 7) !== 0) return;
    const held = Math.min(count + 1, SAMPLE);
    const all = densestInterval(sample, agent * SAMPLE, held);
    this.#shorts[agent * SHORTS + DENSEST] = encodeShort(all);
  }

  /** The predicted delay at zero load, ms. A single measurement is adjusted by what the class has learned. */
  #centreOf(agent: number, count: number): number {
    const centre = this.#floats[agent * FLOATS + CENTRE];
    return count === 1 ? likelyLevel(this.#classes, this.#classOf[agent], centre) : centre;
  }

  #scaleOf(agent: number, count: number): number {
    const row = agent * FLOATS;
    if (count > 1) return this.#floats[row + SCALE];
    const scale = firstScale(this.#classes, this.#classOf[agent], this.#floats[row + LEVEL]);
    return scale > LEAST_SCALE_MS ? scale : LEAST_SCALE_MS;
  }

  /** Chooses the best expert as the centre, and updates the margins. */
  #aim(agent: number, count: number): void {
    const short = agent * SHORTS;
    const row = agent * FLOATS;
    if (count < YOUNG) this.#recentre(agent);
    this.#ask(agent);
    const classIndex = this.#classOf[agent];
    let best = 0;
    let least = Number.POSITIVE_INFINITY;
    for (let expert = 0; expert < EXPERTS; expert++) {
      const own = this.#shorts[short + LOSS + expert] * LOSS_UNIT;
      const loss = own + CLASS_TRUST * classLoss(this.#classes, classIndex, expert);
      if (loss < least) {
        least = loss;
        best = expert;
      }
    }
    this.#floats[row + CENTRE] = expected[best];
    this.#setMargins(agent, count);
  }

  /** Resets the running estimates to the sample's densest interval if they are far from it. */
  #recentre(agent: number): void {
    const floats = this.#floats;
    const row = agent * FLOATS;
    const most = decodeShort(this.#shorts[agent * SHORTS + DENSEST]);
    const far = Math.max(REACH_MS, STRAY_SCALES * floats[row + SCALE]);
    if (Math.abs(floats[row + LEVEL] - most) > far) floats[row + LEVEL] = most;
    if (Math.abs(floats[row + NEAR] - most) > far) floats[row + NEAR] = most;
  }

  #setMargins(agent: number, count: number): void {
    if (count < SETTLED) return;
    this.#layMargins(agent, count);
    const at = agent * SHORTS + MARGIN;
    for (let level = 0; level < LEVELS.length; level++)
      this.#shorts[at + level] = encodeShort(margins[level]);
  }

  /** Computes an agent's current margins into {@link margins}. */
  #layMargins(agent: number, count: number): void {
    const shorts = this.#shorts;
    const short = agent * SHORTS;
    const classIndex = this.#classOf[agent];
    const centre = this.#centreOf(agent, count);
    const scale = this.#scaleOf(agent, count);
    const stage = stageOf(count);
    const held = count < SAMPLE ? count : SAMPLE;
    const known = count < TRUSTED ? count : TRUSTED - 1;
    for (let level = 0; level < LEVELS.length; level++) {
      const usual = classMargin(this.#classes, classIndex, level) * scale;
      const own =
        fadingQuantile(this.#columns.sample, agent * SAMPLE, held, LEVELS[level]) - centre;
      const trust = TRUST[level * TRUSTED + known];
      const offset =
        classOffset(this.#classes, classIndex, stage, level) +
        shorts[short + OFFSET + level] * OFFSET_UNIT;
      const margin = usual + trust * (own - usual) + offset * OFFSET_REACH[level] * scale;
      const least = level === 0 ? 0 : margins[level - 1];
      margins[level] = margin > least ? margin : least;
    }
  }
}

/** The pull on the near centre of a value `off` ms away. Beyond twice the reach it is an outlier, and capped. */
function pulled(off: number): number {
  if (off > 2 * REACH_MS) return 0.8 * REACH_MS;
  return off < -2 * REACH_MS ? -0.8 * REACH_MS : off;
}

/** Whether a message updates the class: all of a new agent's do, then one in four. */
function speaksForClass(agent: number, count: number): boolean {
  return count < SETTLED || ((agent + count) & 3) === 0;
}

function clipped(value: number, limit: number): number {
  return value > limit ? limit : value < -limit ? -limit : value;
}
