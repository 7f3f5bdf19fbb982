import { after } from "../timers.ts";

/** The first delay, which doubles up to the second, ms. */
const FIRST_RETRY_MS = 1000;
const MAX_RETRY_MS = 30_000;

/** Repeats a request that `allow` has refused, because another user may grant access at any time. */
export class RefusalRetry {
  #delayMs = FIRST_RETRY_MS;
  #cancel: (() => void) | undefined;

  /** Calls `retry` after the next delay, in place of an earlier one. */
  schedule(retry: () => void): void {
    this.cancel();
    this.#cancel = after(this.#delayMs, retry);
    this.#delayMs = Math.min(2 * this.#delayMs, MAX_RETRY_MS);
  }

  cancel(): void {
    this.#cancel?.();
  }

  /** Call it when the request was admitted. */
  reset(): void {
    this.#delayMs = FIRST_RETRY_MS;
  }
}
