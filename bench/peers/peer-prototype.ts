import type { Load, Observation } from "../../coordination/index.ts";
import { LoadTables } from "./peer-prototype-load.ts";

/**
 * The method of the predictor's prototype, as a peer for accuracy; it is not written for speed. An agent's centre is the
 * best of five estimates over its last 24 delays, and its margin the best of three, corrected by additive offsets for
 * the agent and its class. While many agents of a class jump at once, their jumps are clipped.
 */

const WINDOW = 24;
const REACH_MS = 50;
const QS = [0.9, 0.95, 0.99];
const OFFSET_GAIN = [0.6, 1, 2];
/** How many of the agent's own losses the class's mean loss is worth. */
const CLASS_WEIGHT = 40;
const PRIOR_MS: Readonly<Record<string, number>> = { A: 30, B: 300, C: 250, D: 600, E: 150 };

/** A histogram that halves its counts above `most`. */
class FadingHistogram {
  readonly #counts: Float64Array;
  readonly #most: number;
  total = 0;

  constructor(bins: number, most: number) {
    this.#counts = new Float64Array(bins);
    this.#most = most;
  }

  add(position: number): void {
    this.#counts[clamp(Math.floor(position), 0, this.#counts.length - 1)]++;
    this.total++;
  }

  /** The middles of the bins that hold these quantiles. Reading also fades the counts. */
  read(qs: readonly number[]): number[] {
    const middles = qs.map((q) => {
      let sum = 0;
      const bin = this.#counts.findIndex((count) => {
        sum += count;
        return sum >= q * this.total;
      });
      return bin + 0.5;
    });
    if (this.total > this.#most) {
      for (const bin of this.#counts.keys()) this.#counts[bin] /= 2;
      this.total = Math.floor(this.total / 2);
    }
    return middles;
  }
}

/** What the agents of a class share. */
class PrototypeGroup {
  members = 0;
  /** Leads for an unmeasured agent, for .5 and {@link QS}. */
  firstLeads: number[];
  /** Quantiles of the errors in scales, for {@link QS}. */
  deviations = [1.6, 2.6, 7];
  readonly offsets = [0, 0, 0];
  readonly centreLosses = [0, 0, 0, 0, 0];
  readonly upperLosses = [0, 0, 0];
  readonly load = new LoadTables();
  seen = 0;
  readonly #delays = new FadingHistogram(128, 8_192);
  readonly #errors = new FadingHistogram(96, 20_000);
  #fastJumps = 0;
  #slowJumps = 0.02;
  /** Above 0: messages left to clip. Below 0: messages until the next alarm is possible. */
  #alarm = 0;

  constructor(letter: string) {
    this.firstLeads = [1, 1.6, 2, 4].map((factor) => factor * (PRIOR_MS[letter] ?? 60_000));
  }

  addDelay(delayMs: number): void {
    const delays = this.#delays;
    delays.add(9.6 * Math.log1p(delayMs));
    if (delays.total % 256 === 32 || delays.total === 64)
      this.firstLeads = delays.read([0.5, ...QS]).map((bin) => Math.expm1(bin / 9.6));
  }

  addError(scales: number): void {
    this.#errors.add(32 + 8 * Math.asinh(2 * scales));
    if (this.seen % 256 !== 0) return;
    const bins = this.#errors.read(QS);
    this.deviations = bins.map((bin) => Math.max(0.05, Math.sinh((bin - 32) / 8) / 2));
  }

  /** Counts a message, and says whether it is a jump to clip. */
  clips(isJump: boolean): boolean {
    const wasAlarmed = this.#alarm > 0;
    this.#fastJumps += (Number(isJump) - this.#fastJumps) / 50;
    if (wasAlarmed) this.#alarm--;
    else {
      this.#slowJumps += (Number(isJump) - this.#slowJumps) / 1_000;
      const isSudden = this.#fastJumps > Math.max(0.18, 4 * this.#slowJumps);
      if (isSudden && this.#alarm === 0 && this.members >= 10) this.#alarm = 25 * this.members;
    }
    if (this.#alarm === 1) this.#alarm = -20 * this.members;
    else if (this.#alarm < 0) this.#alarm++;
    return wasAlarmed && isJump;
  }
}

/** One agent's estimates. Values are delays without the cost of their load, ms. */
class PrototypeAgent {
  readonly #group: PrototypeGroup;
  readonly #window: number[] = [];
  #sorted: number[] = [];
  #mean = 0;
  #scale = 0;
  #centre = 0;
  #tracked = 0;
  #meanLnWeight = 0;
  #centres: number[] = [];
  #upperChoice = 0;
  readonly #centreLosses = [0, 0, 0, 0, 0];
  readonly #upperLosses = [0, 0, 0];
  readonly #offsets = [0, 0, 0];

  constructor(group: PrototypeGroup) {
    this.#group = group;
    group.members++;
  }

  predict(q: number, { weight, queuedWork }: Load): number {
    const { firstLeads, load } = this.#group;
    if (this.#window.length === 0) return firstLeads[q <= 0.5 ? 0 : 1 + nearestLevel(q)];
    const lnWeight = this.#relative(weight);
    const costMs = load.isUseful ? this.#mean * load.cost(queuedWork, lnWeight) : 0;
    const marginMs = q <= 0.5 ? 0 : this.#margin(q) * load.spread(queuedWork, lnWeight);
    return Math.max(0, this.#centre + costMs + marginMs);
  }

  observe({ delayMs, weight, queuedWork }: Observation): void {
    const group = this.#group;
    const { load } = group;
    const held = this.#window.length;
    group.addDelay(delayMs);
    const lnWeight = this.#relative(weight);
    const cost = load.cost(queuedWork, lnWeight);
    const spread = load.spread(queuedWork, lnWeight);
    let value = delayMs - (load.isUseful ? this.#mean * cost : 0);
    if (held === 0) {
      this.#mean = value;
      this.#scale = Math.max(0.25, 0.15 * value);
      this.#tracked = value + this.#scale * group.deviations[1];
      this.#meanLnWeight = Math.log(weight);
      this.#remember(value);
      return;
    }
    const error = value - this.#centre;
    if (held >= 8 && group.clips(Math.abs(error) > 8 * this.#scale * spread + 10))
      value = this.#centre + 2 * this.#scale * Math.sign(error);
    group.seen++;
    this.#scoreCentres(value);
    this.#scoreMargins(error / spread);
    const distance = Math.min(Math.abs(value - this.#centre) / spread, 4 * this.#scale + 1);
    const scale = this.#scale + (distance - this.#scale) / (held < 8 ? held + 1 : 16);
    this.#scale = Math.max(0.1, scale);
    this.#mean += clamp(value - this.#mean, -4 * scale - 1, 4 * scale + 1) / 8;
    if (lnWeight !== undefined || queuedWork > 0)
      load.observe(queuedWork, lnWeight, delayMs - this.#centre, this.#mean, scale);
    if (lnWeight !== undefined)
      this.#meanLnWeight += lnWeight * (held < 16 ? 1 / (held + 1) : 0.004);
    this.#remember(value);
  }

  /** A weight of 1 stands for one that was not measured. */
  #relative(weight: number): number | undefined {
    return weight === 1 || !(weight > 0) ? undefined : Math.log(weight) - this.#meanLnWeight;
  }

  /** The margin by scale, by the window's order statistic, or by the tracked quantile. */
  #upper(choice: number, q: number): number {
    const level = nearestLevel(q);
    const { deviations } = this.#group;
    if (choice === 0) return this.#scale * deviations[level];
    if (choice === 2)
      return (this.#tracked - this.#centre) * clamp(deviations[level] / deviations[1], 0.3, 3);
    const sorted = this.#sorted;
    const rank = q * (sorted.length + 1) - 1;
    if (rank >= sorted.length - 1)
      return (sorted[sorted.length - 1] - this.#centre) * (level === 2 ? 1.3 : 1);
    const below = Math.floor(rank);
    return sorted[below] + (rank - below) * (sorted[below + 1] - sorted[below]) - this.#centre;
  }

  #margin(q: number): number {
    const level = nearestLevel(q);
    const least = this.#scale / 4;
    const offset = (this.#group.offsets[level] + this.#offsets[level]) * OFFSET_GAIN[level];
    return Math.max(
      least,
      Math.max(least, this.#upper(this.#upperChoice, q)) + offset * this.#scale,
    );
  }

  #scoreCentres(value: number): void {
    const { centreLosses, seen } = this.#group;
    for (const [at, centre] of this.#centres.entries()) {
      const off = Math.abs(value - centre);
      const loss = (off < REACH_MS ? (0.3 * off) / REACH_MS : 1) + 0.2 * Math.min(1, off / 500);
      this.#centreLosses[at] = 0.97 * this.#centreLosses[at] + loss;
      if (this.#window.length >= 8)
        centreLosses[at] += (loss - centreLosses[at]) * Math.max(1 / seen, 0.0005);
    }
  }

  #scoreMargins(error: number): void {
    const group = this.#group;
    const scale = this.#scale;
    const held = this.#window.length;
    const missed = QS.map((q) => error > this.#margin(q));
    if (held >= 4) {
      const pinballs = [0, 1, 2].map((choice) => {
        const late = error - this.#upper(choice, 0.95);
        const loss = late > 0 ? 0.95 * Math.min(late, 20 * scale + REACH_MS) : -0.05 * late;
        return loss / (scale + 0.001);
      });
      const totals = pinballs.map((loss, at) => {
        this.#upperLosses[at] = 0.98 * this.#upperLosses[at] + loss;
        if (held === WINDOW) group.upperLosses[at] += 0.001 * (loss - group.upperLosses[at]);
        return this.#upperLosses[at] + CLASS_WEIGHT * group.upperLosses[at];
      });
      const best = smallestAt(totals);
      this.#upperChoice = best === 1 && held < WINDOW - 4 ? 0 : best;
    }
    for (const [level, q] of QS.entries()) {
      const surprise = Number(missed[level]) - (1 - q);
      this.#offsets[level] = clamp(this.#offsets[level] + 0.1 * surprise, -2, 2);
      group.offsets[level] = clamp(group.offsets[level] + 0.02 * surprise, -4, 3);
    }
    const step = (scale / 2) * (Number(this.#centre + error > this.#tracked) - 0.05);
    this.#tracked = Math.max(this.#centre, this.#tracked + step);
    group.addError(error / scale);
  }

  #remember(value: number): void {
    const window = this.#window;
    if (window.push(value) > WINDOW) window.shift();
    this.#sorted = window.toSorted((a, b) => a - b);
    const latest = window.slice(-5).sort((a, b) => a - b);
    const middle = median(this.#sorted);
    this.#centres = [value, this.#mean, latest[latest.length >> 1], middle, densest(this.#sorted)];
    const totals = this.#centreLosses.map(
      (loss, at) => (loss + CLASS_WEIGHT * this.#group.centreLosses[at]) * (at === 0 ? 1.01 : 1),
    );
    this.#centre = window.length < 5 ? middle : this.#centres[smallestAt(totals)];
  }
}

/** The prototype, for agents of the classes with these letters. */
export class PrototypePredictor {
  readonly #agents: readonly PrototypeAgent[];

  constructor(classes: readonly string[]) {
    const groups = new Map(
      [...new Set(classes)].map((letter) => [letter, new PrototypeGroup(letter)]),
    );
    this.#agents = classes.map(
      (letter) => new PrototypeAgent(groups.get(letter) as PrototypeGroup),
    );
  }

  predict(agent: number, q: number, load: Load): number {
    return this.#agents[agent].predict(q, load);
  }

  observe(agent: number, seen: Observation): void {
    this.#agents[agent].observe(seen);
  }
}

/** The point that has the most values within reach, as near as possible to their median. */
function densest(sorted: readonly number[]): number {
  let [from, to] = [0, 0];
  for (let low = 0, high = 0; high < sorted.length; high++) {
    while (sorted[high] - sorted[low] > 2 * REACH_MS) low++;
    if (high - low > to - from) [from, to] = [low, high];
  }
  const middle = median(sorted.slice(from, to + 1));
  return clamp(middle, sorted[to] - REACH_MS, sorted[from] + REACH_MS);
}

function median(sorted: readonly number[]): number {
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

function nearestLevel(q: number): number {
  return q >= 0.985 ? 2 : q >= 0.925 ? 1 : 0;
}

function smallestAt(values: readonly number[]): number {
  return values.indexOf(Math.min(...values));
}

function clamp(value: number, least: number, most: number): number {
  return Math.max(least, Math.min(most, value));
}
