/**
 * Estimates the offset and drift of remote clocks from timestamped exchanges.
 *
 *   mesh     t0 ──▶            ◀── t3
 *   remote         t1 ··· t2
 *
 * No message arrives before it was sent, so each exchange confines the offset to [t2 − t3, t1 − t0]. The estimate is the
 * middle of what the recent exchanges have in common, which their fastest trip in each direction decides. A constant
 * difference between the two directions is indistinguishable from an offset.
 */
import { wholeNumber } from "../primitives/check.ts";

/** An estimate of a clock's offset. */
export interface ClockReading {
  /** The remote clock minus the mesh clock, ms. */
  readonly offsetMs: number;
  /** Maximum error of the offset, ms: about half the shortest round trip. */
  readonly boundMs: number;
}

/** An estimate of a clock's offset and drift, as of its last exchange. */
export interface RemoteClockReading extends ClockReading {
  /** How much faster the clock runs than the mesh clock, in parts per million; 0 for the first 20 s. */
  readonly driftPpm: number;
}

/** The drift of an ordinary crystal. Old bounds widen at this rate, so that newer exchanges replace them. */
const USUAL_DRIFT = 100e-6;
/** A faster change of the offset is a step. NTP does not slew a clock faster than this. */
const MAX_DRIFT = 500e-6;
/** Stamps may be whole milliseconds. */
const RESOLUTION_MS = 1;
/** The error of an estimate is taken to be this share of the round trip, because jitter grows with distance. */
const JITTER_SHARE = 1 / 50;
/** Drift is measured between estimates that are this far apart, ms, and averaged over at most {@link MEMORY_MS}. */
const BASELINE_MS = 20_000;
const MEMORY_MS = 900_000;
/** An estimate from fewer exchanges than this is too rough to measure drift from. */
const SETTLED = 4;
/** An estimate is much rougher than another if its bounds are twice as far apart, and this much more, ms. */
const NOISIER_MS = 10;

// The fields of a row. Bounds are kept for the current and the previous block of exchanges, instead of for each one.
const EXCHANGES = 0;
const AT_MS = 1;
const LOW = 2;
const HIGH = 3;
const PREVIOUS_LOW = 4;
const PREVIOUS_HIGH = 5;
const DRIFT = 6;
const BASELINE_AT_MS = 7;
const BASELINE_OFFSET = 8;
/** The offset has changed by `DRIFTED_MS` in `OBSERVED_MS`. */
const DRIFTED_MS = 9;
const OBSERVED_MS = 10;
const BASELINE_WIDTH = 11;
const FIELDS = 12;

/** The clocks of many remote systems, by row. A row takes 96 bytes; only growing the table allocates. */
export class RemoteClocks {
  readonly #block: number;
  #table = new Float64Array(0);

  /** An exchange is forgotten after at most `exchanges` newer ones, 1 to 64. Throws RangeError for another value. */
  constructor(exchanges = 16) {
    wholeNumber("exchanges", exchanges, 1, 64);
    this.#block = Math.max(1, exchanges >> 1);
  }

  /**
   * Records an exchange: sent at `t0Ms` and completed at `t3Ms` by the mesh clock, received at `t1Ms` and answered at
   * `t2Ms` by the remote one, whose epoch may be any. One that contradicts the estimate replaces it, since the clock
   * has stepped. Ignores it and returns false if the times are not finite, or more time passed there than here.
   */
  observe(row: number, t0Ms: number, t1Ms: number, t2Ms: number, t3Ms: number): boolean {
    const heldMs = t2Ms - t1Ms;
    const rttMs = t3Ms - t0Ms - heldMs;
    const isPossible = heldMs >= 0 && rttMs >= -(RESOLUTION_MS + MAX_DRIFT * heldMs);
    if (!isPossible || !Number.isFinite(rttMs)) return false;
    const at = row * FIELDS;
    if (at >= this.#table.length) this.#grow(row);
    const table = this.#table;
    const drift = table[at + DRIFT];
    const low = t2Ms - t3Ms;
    const high = t1Ms - t0Ms + (drift + uncertaintyOf(drift)) * heldMs;
    const exchanges = table[at + EXCHANGES]++;
    if (exchanges > 0) this.#advance(at, t3Ms);
    table[at + AT_MS] = t3Ms;
    const isStep = low > this.#high(at) + RESOLUTION_MS || high < this.#low(at) - RESOLUTION_MS;
    if (exchanges === 0 || isStep) {
      table[at + LOW] = table[at + PREVIOUS_LOW] = low;
      table[at + HIGH] = table[at + PREVIOUS_HIGH] = high;
    } else if (exchanges % this.#block === 0) {
      table[at + PREVIOUS_LOW] = table[at + LOW];
      table[at + PREVIOUS_HIGH] = table[at + HIGH];
      table[at + LOW] = low;
      table[at + HIGH] = high;
    } else {
      table[at + LOW] = Math.max(table[at + LOW], low);
      table[at + HIGH] = Math.min(table[at + HIGH], high);
    }
    if (exchanges < SETTLED) this.#beginBaseline(at);
    else if (t3Ms - table[at + BASELINE_AT_MS] >= BASELINE_MS) this.#measureDrift(at);
    return true;
  }

  /** Whether the row has an estimate. */
  has(row: number): boolean {
    return row * FIELDS < this.#table.length && this.#table[row * FIELDS + EXCHANGES] > 0;
  }

  /** The remote clock minus the mesh clock at `meshMs`, ms; 0 without an estimate. */
  offsetAt(row: number, meshMs: number): number {
    if (!this.has(row)) return 0;
    const at = row * FIELDS;
    return this.#offset(at) + this.#table[at + DRIFT] * (meshMs - this.#table[at + AT_MS]);
  }

  /** Converts a time of the mesh clock to the remote clock; unchanged without an estimate. */
  toRemote(row: number, meshMs: number): number {
    return meshMs + this.offsetAt(row, meshMs);
  }

  /** Converts a time of the remote clock to the mesh clock; unchanged without an estimate. */
  toMesh(row: number, remoteMs: number): number {
    if (!this.has(row)) return remoteMs;
    return remoteMs - this.offsetAt(row, remoteMs - this.#offset(row * FIELDS));
  }

  /** The estimate; undefined before the first exchange. */
  reading(row: number): RemoteClockReading | undefined {
    if (!this.has(row)) return undefined;
    const at = row * FIELDS;
    return {
      offsetMs: this.#offset(at),
      boundMs: Math.abs(this.#high(at) - this.#low(at)) / 2,
      driftPpm: this.#table[at + DRIFT] * 1e6,
    };
  }

  /** Forgets a row's clock. */
  reset(row: number): void {
    if (this.has(row)) this.#table.fill(0, row * FIELDS, (row + 1) * FIELDS);
  }

  #low(at: number): number {
    return Math.max(this.#table[at + LOW], this.#table[at + PREVIOUS_LOW]);
  }

  #high(at: number): number {
    return Math.min(this.#table[at + HIGH], this.#table[at + PREVIOUS_HIGH]);
  }

  #offset(at: number): number {
    return (this.#low(at) + this.#high(at)) / 2;
  }

  /** Moves the bounds to `nowMs`. */
  #advance(at: number, nowMs: number): void {
    const table = this.#table;
    const drift = table[at + DRIFT];
    const elapsedMs = nowMs - table[at + AT_MS];
    const movedMs = drift * elapsedMs;
    const widerMs = uncertaintyOf(drift) * Math.abs(elapsedMs);
    table[at + LOW] += movedMs - widerMs;
    table[at + HIGH] += movedMs + widerMs;
    table[at + PREVIOUS_LOW] += movedMs - widerMs;
    table[at + PREVIOUS_HIGH] += movedMs + widerMs;
  }

  #beginBaseline(at: number): void {
    this.#table[at + BASELINE_AT_MS] = this.#table[at + AT_MS];
    this.#table[at + BASELINE_OFFSET] = this.#offset(at);
    this.#table[at + BASELINE_WIDTH] = this.#high(at) - this.#low(at);
  }

  #measureDrift(at: number): void {
    const table = this.#table;
    const elapsedMs = table[at + AT_MS] - table[at + BASELINE_AT_MS];
    const movedMs = this.#offset(at) - table[at + BASELINE_OFFSET];
    const widthMs = this.#high(at) - this.#low(at);
    const errorMs = RESOLUTION_MS + JITTER_SHARE * widthMs;
    // Congestion moves the estimate, not the clock. So drift is measured across it, unless it lasts.
    const isNoisier = widthMs > 2 * table[at + BASELINE_WIDTH] + NOISIER_MS;
    if (isNoisier && elapsedMs < MEMORY_MS) return;
    const wasNoisier = table[at + BASELINE_WIDTH] > 2 * widthMs + NOISIER_MS;
    this.#beginBaseline(at);
    if (wasNoisier) table[at + DRIFT] = table[at + DRIFTED_MS] = table[at + OBSERVED_MS] = 0;
    if (isNoisier || wasNoisier) return;
    if (Math.abs(movedMs) > MAX_DRIFT * elapsedMs + errorMs) return;
    const kept = Math.min(1, MEMORY_MS / (table[at + OBSERVED_MS] + elapsedMs));
    const driftedMs = (table[at + DRIFTED_MS] + movedMs) * kept;
    const observedMs = (table[at + OBSERVED_MS] + elapsedMs) * kept;
    table[at + DRIFTED_MS] = driftedMs;
    table[at + OBSERVED_MS] = observedMs;
    // Shrink toward 0 until a usual drift would have outgrown the error of the estimates.
    const neededMs = errorMs / USUAL_DRIFT;
    table[at + DRIFT] = (driftedMs * observedMs) / (observedMs ** 2 + neededMs ** 2);
  }

  #grow(row: number): void {
    const table = new Float64Array(Math.max((row + 1) * FIELDS, 2 * this.#table.length));
    table.set(this.#table);
    this.#table = table;
  }
}

/** How wrong an estimated drift may be, for an ordinary clock. */
function uncertaintyOf(drift: number): number {
  return USUAL_DRIFT + Math.abs(drift);
}
