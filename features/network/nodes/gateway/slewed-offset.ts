/** The share of the time between two messages by which the offset may grow. */
const SLEW_RATE = 0.5;
/** A larger change is applied at once, because deadlines would otherwise be too far off, ms. */
const MAX_SLEW_MS = 1_000;

/**
 * The clock offset that converts the times of one node's messages. A move sorts messages by those times, so a new
 * measurement must not make a later message look older than an earlier one.
 */
export class SlewedOffset {
  #offsetMs = Number.POSITIVE_INFINITY;
  #latestMs = 0.5;

  /** The offset for a message that was made at `createdMs` of the sender's clock, ms. */
  next(measuredMs: number, createdMs: number): number {
    const mostMs = this.#offsetMs + SLEW_RATE * Math.max(0, createdMs - this.#latestMs);
    this.#latestMs = Math.max(this.#latestMs, createdMs);
    this.#offsetMs = measuredMs - mostMs > MAX_SLEW_MS ? measuredMs : Math.min(measuredMs, mostMs);
    return this.#offsetMs;
  }
}
