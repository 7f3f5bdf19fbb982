/**
 * Checks agents' self-reported timing against their earlier reports and the mesh's own measurements, for the
 * `timing_attack` threat. A report far from an agent's usual ones has *moved*, unless the mesh measured a matching
 * change, or the agent often has such outliers. One such report is noise. `impedance-watch.ts`, which has the counts of
 * all threads, detects many moving together.
 *
 * Reports are compared only with reports and measurements with measurements, because a probe may be lighter than a
 * message.
 */

/** Measurements needed to establish a usual value, and reports needed to establish that and their range. */
const KNOWN = 8;
const KNOWN_REPORTS = 16;
/** A report has moved if it is off by this many spreads (mean absolute deviations), this factor and this many ms. */
const FAR_SPREADS = 3;
const FAR_FACTOR = 2;
const FAR_MS = 5;
/** It must also exceed the agent's recent extreme by this factor, or be the last of this many moves in a row. */
const EXTREME_FACTOR = 1.25;
const LASTING = 5;
/** The share of its distance by which an extreme approaches each later report. */
const EXTREME_DECAY = 1 / 128;
/** A measurement confirms a move if it changed in the same direction by this factor. */
const SEEN_FACTOR = 1.5;
/** With this many measurements, the last within `MEASURED_MS`, the agent's own reports are not needed. */
const MEASURED = 8;
const MEASURED_MS = 120_000;
/** Step sizes of the centre and the spread, as in `profile.ts`. */
const CENTRE_STEP = 1 / 8;
const SPREAD_SHARE = 1 / 16;
const CLIP_SPREADS = 4;
const FIRST_SPREAD = 0.15;
const MAX_COUNT = 255;
/** Keeps the reciprocal of a time finite. */
const MIN_MS = 0.001;

/** The direction of a move: faster, none, slower. */
export type Move = -1 | 0 | 1;

/** Tracks the reports of `agents` agents, indexed from 0. Allocates nothing after construction. */
export class SelfReports {
  readonly #reported: Tracked;
  readonly #measured: Tracked;
  readonly #asked: Tracked;
  readonly #slowest: Extremes;
  /** Of the reciprocals of the times. */
  readonly #fastest: Extremes;
  readonly #seenAtMs: Float64Array;
  readonly #seenMove: Int8Array;
  readonly #isSkipped: Uint8Array;

  constructor(agents: number) {
    this.#reported = new Tracked(agents);
    this.#measured = new Tracked(agents);
    this.#asked = new Tracked(agents);
    this.#slowest = new Extremes(agents);
    this.#fastest = new Extremes(agents);
    this.#seenAtMs = new Float64Array(agents);
    this.#seenMove = new Int8Array(agents);
    this.#isSkipped = new Uint8Array(agents);
  }

  /**
   * Records an agent's self-reported time in ms and returns whether it moved. Returns undefined until the agent has a
   * usual value, and for an invalid time, which is ignored.
   */
  take(agent: number, ms: number, nowMs: number): Move | undefined {
    if (!(ms >= 0 && ms < Number.POSITIVE_INFINITY)) return undefined;
    const reported = this.#reported;
    const move = reported.counts[agent] < KNOWN_REPORTS ? undefined : reported.moveOf(agent, ms);
    reported.track(agent, ms, move !== undefined && move !== 0);
    const isSlowest = this.#slowest.take(agent, ms, move === 1);
    const isFastest = this.#fastest.take(agent, 1 / Math.max(ms, MIN_MS), move === -1);
    if (move === 0 || move === undefined) return move;
    const isSeen = nowMs - this.#seenAtMs[agent] < MEASURED_MS && this.#seenMove[agent] === move;
    return (isSlowest || isFastest) && !isSeen ? move : 0;
  }

  /** Records a time that the mesh measured with its own clock, ms: for an operation, or an ask's round trip. */
  recordMeasurement(agent: number, of: "operation" | "ask", ms: number, nowMs: number): void {
    if (!(ms >= 0 && ms < Number.POSITIVE_INFINITY)) return;
    const seen = of === "operation" ? this.#measured : this.#asked;
    this.#seenMove[agent] = seen.counts[agent] < KNOWN ? 0 : seen.wayOf(agent, ms, SEEN_FACTOR);
    this.#seenAtMs[agent] = nowMs;
    this.#isSkipped[agent] = 0;
    seen.track(agent, ms, false);
  }

  /** Discards all that is known of an agent. Reads first, because memory that is never written costs nothing. */
  forget(agent: number): void {
    for (const { counts } of [this.#reported, this.#measured, this.#asked])
      if (counts[agent] !== 0) counts[agent] = 0;
    this.#slowest.forget(agent);
    this.#fastest.forget(agent);
    if (this.#seenMove[agent] !== 0) this.#seenMove[agent] = 0;
    if (this.#isSkipped[agent] !== 0) this.#isSkipped[agent] = 0;
  }

  /** Records that an operation skipped the agent, and so did not measure it. */
  skip(agent: number): void {
    this.#isSkipped[agent] = 1;
  }

  /**
   * Whether to predict from a report of `ms`: yes unless the mesh has its own measurements. A skipped agent gets no new
   * ones, so its reports count again, except those of a probe that is much lighter than its work.
   */
  isUseful(agent: number, ms: number, nowMs: number): boolean {
    const isRecent =
      this.#measured.counts[agent] > 0 && nowMs - this.#seenAtMs[agent] < MEASURED_MS;
    if (this.#isSkipped[agent] === 0 || !isRecent) return !this.isMeasured(agent, nowMs);
    return ms * FAR_FACTOR >= this.#measured.centres[agent];
  }

  /** Whether the mesh has enough recent measurements of its own for this agent. */
  isMeasured(agent: number, nowMs: number): boolean {
    const count = this.#measured.counts[agent] + this.#asked.counts[agent];
    return count >= MEASURED && nowMs - this.#seenAtMs[agent] < MEASURED_MS;
  }
}

/** Each agent's largest recent value. It tells the usual outliers of a long-tailed system from a new shift. */
class Extremes {
  readonly #largest: Float32Array;
  /** `#largest` from before the present shift, so that a repeated lie is not compared with itself. */
  readonly #before: Float32Array;
  readonly #movesInRow: Uint8Array;

  constructor(agents: number) {
    this.#largest = new Float32Array(agents);
    this.#before = new Float32Array(agents);
    this.#movesInRow = new Uint8Array(agents);
  }

  forget(agent: number): void {
    if (this.#largest[agent] === 0) return;
    this.#largest[agent] = this.#before[agent] = this.#movesInRow[agent] = 0;
  }

  /** Records a value, and returns whether it is a move that earlier outliers do not explain. */
  take(agent: number, value: number, hasMoved: boolean): boolean {
    const moves = hasMoved ? Math.min(LASTING, this.#movesInRow[agent] + 1) : 0;
    const isNew = moves === LASTING || (hasMoved && value > this.#before[agent] * EXTREME_FACTOR);
    const decayed = this.#largest[agent] * (1 - EXTREME_DECAY) + value * EXTREME_DECAY;
    this.#movesInRow[agent] = moves;
    this.#largest[agent] = Math.max(value, decayed);
    if (!isNew) this.#before[agent] = this.#largest[agent];
    return isNew;
  }
}

/** Each agent's usual time, its spread and the number of samples. */
class Tracked {
  readonly centres: Float32Array;
  readonly counts: Uint8Array;
  readonly #spreads: Float32Array;

  constructor(agents: number) {
    this.centres = new Float32Array(agents);
    this.counts = new Uint8Array(agents);
    this.#spreads = new Float32Array(agents);
  }

  moveOf(agent: number, ms: number): Move {
    const off = Math.abs(ms - this.centres[agent]);
    if (off < FAR_MS || off < FAR_SPREADS * this.#spreads[agent]) return 0;
    return this.wayOf(agent, ms, FAR_FACTOR);
  }

  wayOf(agent: number, ms: number, factor: number): Move {
    if (ms > this.centres[agent] * factor) return 1;
    return ms * factor < this.centres[agent] ? -1 : 0;
  }

  /** A moved value shifts the centre slightly but not the spread, so that repeated lies do not soon become normal. */
  track(agent: number, ms: number, hasMoved: boolean): void {
    const { centres, counts } = this;
    if (counts[agent] === 0) {
      centres[agent] = ms;
      this.#spreads[agent] = ms * FIRST_SPREAD;
    } else {
      const spread = this.#spreads[agent];
      const off = ms - centres[agent];
      const step = spread * CENTRE_STEP;
      centres[agent] = Math.max(0, centres[agent] + Math.max(-step, Math.min(step, off)));
      const distance = Math.min(Math.abs(off), CLIP_SPREADS * spread + 1);
      if (!hasMoved) this.#spreads[agent] = spread + (distance - spread) * SPREAD_SHARE;
    }
    if (counts[agent] < MAX_COUNT) counts[agent]++;
  }
}
