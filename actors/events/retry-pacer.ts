import type { Scheduler } from "../../base/platform/scheduler.ts";

/** A listener gets this many retries in each period: 100 a second. */
const RETRIES_A_PERIOD = 10;
const PERIOD_MS = 100;
/** While retries are due, each success earns this many more. So a webhook that is back gets a load that doubles. */
const EARNED_BY_SUCCESS = 2;
/** No earned retry begins while this many agents are being retried, or are catching up after a retry. */
const MAX_CATCHING_UP = 1000;

/** An agent's events that wait for a retry. */
export interface Retryable {
  /** Consecutive failures. */
  readonly failures: number;
  /** Begins the retry. Must call {@link RetryPacer.ended} when it fails again, or has caught up. */
  retry(): void;
}

/** Spreads one listener's retries, so that thousands of agents do not flood a service that is down or has just returned. */
export class RetryPacer {
  readonly #later: Scheduler;
  /** First retries go ahead, so that events which always fail do not delay an agent that has failed once. */
  readonly #firstRetries = new Set<Retryable>();
  readonly #furtherRetries = new Set<Retryable>();
  #allowed = RETRIES_A_PERIOD;
  #earned = 0;
  #catchingUp = 0;
  #isInPeriod = false;

  constructor(later: Scheduler) {
    this.#later = later;
  }

  get #hasDue(): boolean {
    return this.#firstRetries.size + this.#furtherRetries.size > 0;
  }

  /** Call when the pause after a failure has ended. */
  add(line: Retryable): void {
    (line.failures === 1 ? this.#firstRetries : this.#furtherRetries).add(line);
    this.#begin();
  }

  delete(line: Retryable): void {
    this.#firstRetries.delete(line);
    this.#furtherRetries.delete(line);
  }

  succeeded(): void {
    if (!this.#hasDue) return;
    this.#earned = Math.min(MAX_CATCHING_UP, this.#earned + EARNED_BY_SUCCESS);
    this.#begin();
  }

  ended(): void {
    this.#catchingUp--;
    this.#begin();
  }

  #begin(): void {
    while (this.#hasDue) {
      if (this.#allowed > 0) this.#allowed--;
      else if (this.#earned > 0 && this.#catchingUp < MAX_CATCHING_UP) this.#earned--;
      else return;
      const [line] = this.#firstRetries.size > 0 ? this.#firstRetries : this.#furtherRetries;
      this.delete(line);
      this.#catchingUp++;
      this.#beginPeriod();
      line.retry();
    }
    this.#earned = 0;
  }

  #beginPeriod(): void {
    if (this.#isInPeriod) return;
    this.#isInPeriod = true;
    this.#later(PERIOD_MS, () => {
      this.#isInPeriod = false;
      this.#allowed = RETRIES_A_PERIOD;
      this.#begin();
    });
  }
}
