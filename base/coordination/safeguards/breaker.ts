/**
 * The states of a circuit breaker. It isolates a region that fails too often, probes it after a delay, and admits a
 * little traffic before all of it.
 *
 *                  too many failures
 *      CLOSED ───────────────────────▶ OPEN ◀──────┐ too many failures in the trial
 *        ▲                              │ probe ok  │
 *        └──────────── HALF_OPEN ◀──────┘           │
 *          halfOpenMs     └─────────────────────────┘
 *
 * Failures count only for `windowMs`; otherwise every breaker would eventually open. The window slides, because a
 * tumbling one could split ten consecutive failures across its edge.
 */
import { wholeNumber } from "../primitives/check.ts";

/** CLOSED admits all traffic, OPEN none, and HALF_OPEN a share on trial. */
export type CircuitState = "CLOSED" | "OPEN" | "HALF_OPEN";

/** Timings that govern when a breaker opens and closes. */
export interface BreakerTimes {
  /** Failures older than this no longer count, ms. */
  readonly windowMs: number;
  /** From opening to the first probe, ms. */
  readonly probeAfterMs: number;
  /** Length of the HALF_OPEN trial, ms. */
  readonly halfOpenMs: number;
  /** From a failed probe or trial to the next probe, ms. */
  readonly retryMs: number;
  /** Share of the traffic admitted while HALF_OPEN. The failure limit is scaled by the same share. */
  readonly share: number;
}

/**
 * The default timings. The 60 s window equals the length of a trial and a supervisor's restart window. A trial admits a
 * tenth of the traffic.
 */
export const BREAKER_TIMES: BreakerTimes = Object.freeze({
  windowMs: 60_000,
  probeAfterMs: 30_000,
  halfOpenMs: 60_000,
  retryMs: 60_000,
  share: 0.1,
});

/** One circuit breaker. Reads no clock: the caller passes times in ms, which must never decrease. */
export class Circuit {
  readonly #times: BreakerTimes;
  /** Failures tolerated within the window. */
  readonly limit: number;
  /** Ring of the times of the last `limit` + 1 failures. */
  readonly #failures: Float64Array;
  #next = 0;
  #state: CircuitState = "CLOSED";
  #sinceMs = 0;
  #dueMs = Infinity;
  #trialFailures = 0;
  /** Number of the outstanding probe; 0 if there is none. */
  #probe = 0;
  #probes = 0;
  #openings = 0;

  /** RangeError when `limit` is not a whole number from 0 to 10,000. */
  constructor(limit: number, times: BreakerTimes = BREAKER_TIMES) {
    this.limit = wholeNumber("limit", limit, 0, 10_000);
    this.#times = times;
    this.#failures = new Float64Array(limit + 1).fill(-Infinity);
  }

  get state(): CircuitState {
    return this.#state;
  }

  /** When it entered its current state, ms; 0 if the state never changed. */
  get sinceMs(): number {
    return this.#sinceMs;
  }

  /** When it will be probed or closed, ms; Infinity while CLOSED or while a probe is outstanding. */
  get dueMs(): number {
    return this.#probe === 0 ? this.#dueMs : Infinity;
  }

  /** How often it has opened. */
  get openings(): number {
    return this.#openings;
  }

  /** Failures within the window that ends at `nowMs`, capped at `limit` + 1. */
  failures(nowMs: number): number {
    let count = 0;
    for (const atMs of this.#failures) if (nowMs - atMs < this.#times.windowMs) count++;
    return count;
  }

  /**
   * Records a failure and returns true if it opened the breaker. Once the limit is exceeded, `mayOpen` can veto
   * opening. O(1), allocates nothing.
   */
  fail(nowMs: number, mayOpen?: () => boolean): boolean {
    const { windowMs, share, probeAfterMs, retryMs } = this.#times;
    if (this.#state === "OPEN") return false;
    if (this.#state === "CLOSED") {
      // The next slot then holds the oldest of the last limit + 1 failures. If it is in the window, open.
      this.#failures[this.#next] = nowMs;
      this.#next = (this.#next + 1) % this.#failures.length;
      if (nowMs - this.#failures[this.#next] >= windowMs) return false;
    } else if (++this.#trialFailures <= Math.floor(this.limit * share)) return false;
    if (mayOpen?.() === false) return false;
    return this.trip(nowMs, this.#state === "CLOSED" ? probeAfterMs : retryMs);
  }

  /** Takes back the failure that was recorded at `atMs`, if it still counts. The state does not change. */
  retract(atMs: number): void {
    const at = this.#failures.indexOf(atMs);
    if (at < 0) return;
    this.#failures[at] = -Infinity;
    this.#failures.sort();
    this.#next = 0;
  }

  /** The action due now: send a probe ({@link beginProbe}), or {@link close} after a successful trial. */
  due(nowMs: number): "probe" | "close" | "nothing" {
    if (nowMs < this.dueMs) return "nothing";
    return this.#state === "OPEN" ? "probe" : "close";
  }

  /** Starts a probe and returns the number to report its outcome with; 0 if no probe is due. */
  beginProbe(nowMs: number): number {
    if (this.due(nowMs) !== "probe") return 0;
    this.#probe = ++this.#probes;
    return this.#probe;
  }

  /** Records a probe's outcome; true if it changed the state. A stale probe is ignored. */
  probed(probe: number, succeeded: boolean, nowMs: number): boolean {
    if (probe === 0 || probe !== this.#probe) return false;
    this.#probe = 0;
    if (!succeeded) {
      this.#dueMs = nowMs + this.#times.retryMs;
      return false;
    }
    this.#transitionTo("HALF_OPEN", nowMs, this.#times.halfOpenMs);
    this.#trialFailures = 0;
    return true;
  }

  /** Closes the breaker if its trial has ended; otherwise returns false. */
  close(nowMs: number): boolean {
    return this.due(nowMs) === "close" && this.reset(nowMs);
  }

  /** Forces the breaker open. If it is already open, restarts the wait for the probe and returns false. */
  trip(nowMs: number, probeInMs: number = this.#times.probeAfterMs): boolean {
    if (this.#state !== "OPEN") this.#openings++;
    return this.#transitionTo("OPEN", nowMs, probeInMs);
  }

  /** Forces the breaker closed and clears its failures. False if it was already closed. */
  reset(nowMs: number): boolean {
    // Failures from before it closed must not reopen it.
    this.#failures.fill(-Infinity);
    return this.#transitionTo("CLOSED", nowMs, Infinity);
  }

  /** Discards any outstanding probe and sets the next due time. Returns whether the state is a new one. */
  #transitionTo(state: CircuitState, nowMs: number, dueInMs: number): boolean {
    this.#probe = 0;
    this.#dueMs = nowMs + dueInMs;
    if (state === this.#state) return false;
    this.#state = state;
    this.#sinceMs = nowMs;
    return true;
  }
}
