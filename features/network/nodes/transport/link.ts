// A reliable link over a network that loses, duplicates and reorders. The sender keeps each frame and resends it until
// it is acknowledged. The receiver delivers frames once and in order. No I/O: the owner passes in the time, carries the
// frames and calls `retry` when due.
//
//   sender  ── frame (epoch, sequence, payload) ──▶  receiver ──▶ payloads, in order, once
//           ◀──────── acknowledgement (epoch, through) ────────
import { backOffMs } from "../../../../base/platform/back-off.ts";

/** A frame on the network. */
export interface LinkFrame<T> {
  /** Incarnation of the sender. Sequence numbers restart at 1 in each epoch. */
  readonly epoch: number;
  readonly sequence: number;
  readonly payload: T;
}

/** A cumulative acknowledgement of all frames of `epoch` up to and including `through`. */
export interface Acknowledgement {
  readonly epoch: number;
  readonly through: number;
}

/** Minimum and maximum retransmission timeout, ms. */
const [MIN_RETRY_MS, MAX_RETRY_MS] = [50, 10_000];

/** Limits of a sender. */
export interface LinkOptions {
  /** Maximum number of unacknowledged frames. Default 64. */
  readonly windowFrames?: number;
  /** Retransmission timeout before the first round trip is measured, ms. Default 1,000 (RFC 6298). */
  readonly firstRetryMs?: number;
}

interface Unacknowledged<T> {
  readonly frame: LinkFrame<T>;
  readonly sentMs: number;
  tries: number;
  dueMs: number;
}

/** The sending end. */
export class LinkSender<T> {
  readonly epoch: number;
  readonly #windowFrames: number;
  readonly #unacknowledged: Unacknowledged<T>[] = [];
  #sequence = 0;
  /** Smoothed round trip and its deviation, ms (Jacobson); NaN before the first. */
  #roundTripMs = Number.NaN;
  #deviationMs = 0;
  #retryMs: number;
  readonly #arrived: (payload: T) => void;
  /** Number of retransmissions. */
  retries = 0;

  /** `arrived` is called when a payload is acknowledged, after which it is never resent. */
  constructor(epoch: number, options: LinkOptions = {}, arrived: (payload: T) => void = () => {}) {
    this.epoch = epoch;
    this.#arrived = arrived;
    this.#windowFrames = options.windowFrames ?? 64;
    this.#retryMs = options.firstRetryMs ?? 1000;
  }

  /** Number of unacknowledged frames. */
  get waiting(): number {
    return this.#unacknowledged.length;
  }

  /** Whether {@link send} has room for one more. */
  get hasRoom(): boolean {
    return this.#unacknowledged.length < this.#windowFrames;
  }

  /** When {@link retry} has something to send; Infinity when nothing waits. */
  get nextDueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const entry of this.#unacknowledged) dueMs = Math.min(dueMs, entry.dueMs);
    return dueMs;
  }

  /** The frame that carries `payload`; undefined when the window is full. */
  send(payload: T, nowMs: number): LinkFrame<T> | undefined {
    if (!this.hasRoom) return undefined;
    const frame = { epoch: this.epoch, sequence: ++this.#sequence, payload };
    const dueMs = nowMs + this.#retryMs;
    this.#unacknowledged.push({ frame, sentMs: nowMs, tries: 1, dueMs });
    return frame;
  }

  /** Drops the acknowledged frames. Ignores acknowledgements for another epoch. */
  acknowledge({ epoch, through }: Acknowledgement, nowMs: number): void {
    if (epoch !== this.epoch) return;
    const waiting = this.#unacknowledged;
    while (waiting.length > 0 && waiting[0].frame.sequence <= through) {
      const { frame, tries, sentMs } = waiting.shift() as Unacknowledged<T>;
      // The acknowledgement of a resent frame is ambiguous, so it gives no round-trip sample (Karn).
      if (tries === 1) this.#measure(nowMs - sentMs);
      this.#arrived(frame.payload);
    }
  }

  /** Returns the frames that are due for retransmission, and doubles the timeout of each. */
  retry(nowMs: number): LinkFrame<T>[] {
    const due: LinkFrame<T>[] = [];
    for (const entry of this.#unacknowledged) {
      if (entry.dueMs > nowMs) continue;
      const waitMs = backOffMs({ firstMs: this.#retryMs, mostMs: MAX_RETRY_MS }, ++entry.tries);
      entry.dueMs = nowMs + waitMs;
      this.retries++;
      due.push(entry.frame);
    }
    return due;
  }

  #measure(roundTripMs: number): void {
    if (Number.isNaN(this.#roundTripMs)) {
      this.#roundTripMs = roundTripMs;
      this.#deviationMs = roundTripMs / 2;
    } else {
      const error = roundTripMs - this.#roundTripMs;
      this.#deviationMs += (Math.abs(error) - this.#deviationMs) / 4;
      this.#roundTripMs += error / 8;
    }
    const retryMs = this.#roundTripMs + 4 * this.#deviationMs;
    this.#retryMs = Math.min(MAX_RETRY_MS, Math.max(MIN_RETRY_MS, retryMs));
  }
}

/** Size of the reorder buffer, in frames. Frames further ahead are dropped and must be resent. */
const HOLD_BACK = 64;

/** The receiving end. */
export class LinkReceiver<T> {
  readonly #held = new Map<number, T>();
  #epoch = 0;
  #deliveredThrough = 0;

  /** Accepts a frame. Returns the payloads that can now be delivered, in send order. */
  take({ epoch, sequence, payload }: LinkFrame<T>): T[] {
    // Ignore frames from an older incarnation. A newer one resets the sequence.
    if (epoch < this.#epoch) return [];
    if (epoch > this.#epoch) {
      this.#epoch = epoch;
      this.#deliveredThrough = 0;
      this.#held.clear();
    }
    if (sequence <= this.#deliveredThrough || this.#held.has(sequence)) return [];
    if (sequence > this.#deliveredThrough + HOLD_BACK) return [];
    this.#held.set(sequence, payload);
    const ready: T[] = [];
    for (let next = this.#deliveredThrough + 1; this.#held.has(next); next++) {
      ready.push(this.#held.get(next) as T);
      this.#held.delete(next);
      this.#deliveredThrough = next;
    }
    return ready;
  }

  /** The acknowledgement to send after each frame, even a duplicate, because the previous one may have been lost. */
  get acknowledgement(): Acknowledgement {
    return { epoch: this.#epoch, through: this.#deliveredThrough };
  }
}

/**
 * The most recently completed ids. Deduplicates effects across incarnations of a sender, which cannot know what its
 * predecessor sent.
 */
export class DoneIds {
  readonly #kept: number;
  /** Used as a ring buffer once full. */
  readonly #ids: number[] = [];
  #next = 0;
  /** Ids mostly increase, and an id above this one is new without a search. */
  #highest = Number.NEGATIVE_INFINITY;

  /** Remembers `kept` ids, which must exceed the number that can arrive between an id and its duplicate. */
  constructor(kept = 64) {
    this.#kept = kept;
  }

  has(id: number): boolean {
    return id <= this.#highest && this.#ids.includes(id);
  }

  add(id: number): void {
    if (id > this.#highest) this.#highest = id;
    this.#ids[this.#next] = id;
    this.#next = (this.#next + 1) % this.#kept;
  }
}
