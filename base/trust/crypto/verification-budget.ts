/**
 * Limits a peer's failed verifications. An invalid signature costs as much to check as a valid one, so a peer that
 * sends only invalid ones could keep a thread busy.
 *
 *     open ──▶ slowed: verifications are rate-limited, the peer waits ──▶ refused: input is dropped
 *       ▲          after a time without failures                           │ unverified for a minute,
 *       └──────────────────────────────────────────────────────────────────┘ then one try at a time
 */

import { TokenBucket } from "../../coordination/primitives/token-bucket.ts";

/** Failures allowed without slowing a peer, for batches damaged by a memory error or left by a dying thread. */
const FREE_FAILURES = 32;
/** A peer that always fails gets this many verifications a second. */
const FORGIVEN_PER_SECOND = 100;
/** Consecutive failures after which a peer is refused. */
const REFUSED_AFTER = 1_000;
/** How long a peer is refused, ms. */
const REFUSED_MS = 60_000;

/** Whether a peer's input is verified now, left waiting, or dropped. */
export type PeerState = "open" | "slowed" | "refused";

/** One peer's budget of failed verifications. Uses constant memory. */
export class VerificationBudget {
  readonly #left = new TokenBucket(FREE_FAILURES, 0);
  #inRow = 0;
  #refusedUntilMs = 0;
  readonly #refusedAfter: number;

  /** Pass Infinity for a budget that many peers share, so that one failing peer cannot get the others refused. */
  constructor(refusedAfter: number = REFUSED_AFTER) {
    this.#refusedAfter = refusedAfter;
  }

  /** Whether this peer's input may be verified now. Reading the state uses no budget. */
  state(nowMs: number): PeerState {
    // Fast path for a peer without failures.
    if (this.#left.tokens === FREE_FAILURES && this.#refusedUntilMs === 0) return "open";
    if (nowMs < this.#refusedUntilMs) return "refused";
    return this.#left.refill(nowMs, FORGIVEN_PER_SECOND, FREE_FAILURES) >= 1 ? "open" : "slowed";
  }

  succeeded(): void {
    this.#inRow = 0;
    this.#refusedUntilMs = 0;
  }

  failed(nowMs: number): void {
    const left = this.#left.refill(nowMs, FORGIVEN_PER_SECOND, FREE_FAILURES);
    this.#left.tokens = Math.max(0, left - 1);
    this.#inRow++;
    if (this.#inRow < this.#refusedAfter) return;
    this.#refusedUntilMs = nowMs + REFUSED_MS;
    this.#left.tokens = 0;
  }
}
