import { RENEWALS } from "./lease-records.ts";

/**
 * Tracks the validity of this node's lease. It is renewed several times per lease, each time with a new beat number.
 */
export class LocalLease {
  readonly #leaseMs: number;
  #beat = 0;
  /** By beat: the start time of each recent renewal. */
  readonly #begun = new Map<number, number>();
  #nextMs = Number.NEGATIVE_INFINITY;
  /** Deadline for the reply to the current renewal. */
  #awaitedMs = Number.NEGATIVE_INFINITY;
  /**
   * Until this time, no other node can declare this node dead. In ms of this node's clock; -Infinity before the first
   * renewal.
   */
  validUntilMs: number = Number.NEGATIVE_INFINITY;
  /** Like {@link validUntilMs}, but counts only the renewals that were passed to {@link watched}. */
  watchedUntilMs: number = Number.NEGATIVE_INFINITY;

  constructor(leaseMs: number) {
    this.#leaseMs = leaseMs;
  }

  /** The beat number for the node's next record. */
  next(): number {
    return ++this.#beat;
  }

  /** The beat of the renewal that is due now; undefined if none is. */
  renew(nowMs: number): number | undefined {
    if (nowMs < Math.max(this.#awaitedMs, this.#nextMs)) return undefined;
    // Stop waiting for the reply after half a lease. If the server dies during this write, no reply comes, and the next
    // server may not have the write.
    this.#awaitedMs = nowMs + this.#leaseMs / 2;
    this.#nextMs = nowMs + this.#leaseMs / RENEWALS;
    const beat = this.next();
    this.#begun.set(beat, nowMs);
    for (const old of this.#begun.keys()) if (old < beat - 16) this.#begun.delete(old);
    return beat;
  }

  /** Makes the next renewal due as soon as possible. */
  renewSoon(): void {
    this.#nextMs = Number.NEGATIVE_INFINITY;
  }

  /** The result of the last renewal has arrived. */
  answered(): void {
    this.#awaitedMs = Number.NEGATIVE_INFINITY;
  }

  /** The renewal with this beat is visible in the bucket. */
  seen(beat: number): void {
    const begunMs = this.#begun.get(beat);
    if (begunMs !== undefined)
      this.validUntilMs = Math.max(this.validUntilMs, begunMs + this.#leaseMs);
  }

  /** The renewal with this beat has arrived through the watch of the bucket, after all earlier writes. */
  watched(beat: number): void {
    const begunMs = this.#begun.get(beat);
    if (begunMs !== undefined)
      this.watchedUntilMs = Math.max(this.watchedUntilMs, begunMs + this.#leaseMs);
  }

  /** Invalidates all earlier renewals. */
  end(): void {
    this.watchedUntilMs = Number.NEGATIVE_INFINITY;
    this.validUntilMs = Number.NEGATIVE_INFINITY;
    this.#begun.clear();
    this.renewSoon();
  }
}
