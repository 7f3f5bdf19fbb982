/**
 * Estimates the offset of a remote agent's clock from the mesh clock, using heartbeat timestamps (NTP's clock filter,
 * RFC 5905 section 10). It uses the recent exchange with the shortest round trip. That exchange has the least possible
 * path asymmetry, which is indistinguishable from an offset.
 *
 *   mesh   t0 ──▶            ◀── t3
 *   agent        t1 ··· t2
 */
import { wholeNumber } from "./check.ts";

/** Default number of exchanges kept: 40 s of heartbeats. */
const DEFAULT_EXCHANGES = 8;

/** An estimate of a clock's offset. */
export interface ClockReading {
  /** The agent's clock minus the mesh clock, ms. */
  readonly offsetMs: number;
  /** Maximum error of the offset, ms: half the shortest round trip. */
  readonly boundMs: number;
}

/** Tracks one agent's clock over its recent exchanges. */
export class ClockOffset {
  readonly #exchanges: number;
  /** Plain arrays, because thousands of clocks are tracked and a typed array of eight is five times as large. */
  readonly #offsets: number[] = [];
  readonly #rtts: number[] = [];
  #count = 0;
  #reading: ClockReading | undefined;

  /** `exchanges` is the number kept, 1 to 64. */
  constructor(exchanges: number = DEFAULT_EXCHANGES) {
    wholeNumber("exchanges", exchanges, 1, 64);
    this.#exchanges = exchanges;
  }

  /**
   * Records an exchange: sent at `t0Ms` and completed at `t3Ms` by the mesh clock, received at `t1Ms` and answered at
   * `t2Ms` by the agent's. Ignores it and returns false if the times are impossible: not finite, or more time passed at
   * the agent than here.
   */
  observe(t0Ms: number, t1Ms: number, t2Ms: number, t3Ms: number): boolean {
    const rttMs = t3Ms - t0Ms - (t2Ms - t1Ms);
    if (!(rttMs >= 0 && rttMs < Number.POSITIVE_INFINITY) || t2Ms < t1Ms) return false;
    const place = this.#count++ % this.#exchanges;
    this.#rtts[place] = rttMs;
    this.#offsets[place] = (t1Ms - t0Ms + (t2Ms - t3Ms)) / 2;
    this.#reading = this.#read();
    return true;
  }

  /** The current estimate; undefined before the first exchange. */
  get reading(): ClockReading | undefined {
    return this.#reading;
  }

  #read(): ClockReading {
    let best = 0;
    for (let i = 1; i < this.#rtts.length; i++) if (this.#rtts[i] < this.#rtts[best]) best = i;
    return { offsetMs: this.#offsets[best], boundMs: this.#rtts[best] / 2 };
  }
}
