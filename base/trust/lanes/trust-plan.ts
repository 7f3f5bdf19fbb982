import type { Refusal, TrustLevel } from "../../api/services/trust-api.ts";
import { CERTIFICATE_BYTES } from "../crypto/certificate.ts";

export type { Refusal, TrustLevel };

/** Rejection reasons, in the order of the checks and of their counters. */
export const REFUSALS: readonly Refusal[] = [
  "form",
  "source",
  "epoch",
  "unknown-key",
  "certificate",
  "expired",
  "replay",
  "signature",
  "moved",
  "not-delegated",
  "revoked",
  "throttled",
];

/** What a thread counts: signed and verified batches or messages, and rejections by reason. */
export type Counter = "signed" | "verified" | Refusal;

/** The trust settings and memory that all threads of a mesh share; structured-cloneable. */
export interface TrustPlan {
  readonly level: Exclude<TrustLevel, "off">;
  readonly meshId: Uint8Array;
  /** The root's own certificate. */
  readonly root: Uint8Array;
  /** The root lasts as long as the process, whatever date the clock showed at its start. */
  readonly isRootEphemeral?: boolean;
  readonly memory: SharedArrayBuffer;
  /** See `evidence-tap.ts`. */
  readonly tap: SharedArrayBuffer;
}

/*
 * The shared memory of trust
 *
 *   word 0                        64 · threads       …                      …
 *        ├ counts, 64 words a thread ┼ slots of sessions by thread ┼ a bit for each row: revoked ┼ ms for each row ┤
 *          signed verified refused…    32 of 344 bytes each
 *
 *        ├ a token serial for each row, f64 ┼ the last token serial, f64 ┤
 *
 * Each thread writes its own counters, except its accusation count, which its readers write. Main writes everything
 * else. A slot holds the session number, the conductor's certificate and the session's certificate. A row's ms value is
 * the time from which the row is trusted again. Tokens up to a row's serial were issued before its owner came.
 * Certificates found here are not trusted: each reader verifies them against the root in its plan.
 */
const TRUST_COUNT_WORDS = 64;
/** The first counters of a thread, in order. */
const COUNTERS: readonly Counter[] = ["signed", "verified", ...REFUSALS];
/** Verification failures that this thread is responsible for, counted by its readers. */
const COUNT_ACCUSED = TRUST_COUNT_WORDS - 2;
/** In main's counters only: how often the revocations or keys have changed. */
const REVISION = TRUST_COUNT_WORDS - 1;
/** Sessions kept per thread: enough for a crash loop or for hours of renewals. */
export const SESSION_SLOTS = 32;
const SLOT_WORDS = 2 + (2 * CERTIFICATE_BYTES) / 4;

/** A view of the shared memory of trust. */
export class TrustMemory {
  /** By thread. */
  readonly counts: Int32Array;
  readonly #slots: Int32Array;
  readonly #revoked: Int32Array;
  readonly #trustedFromMs: Float64Array;
  readonly #serials: Float64Array;

  constructor(memory: SharedArrayBuffer, threads: number, rows: number) {
    const slots = threads * TRUST_COUNT_WORDS * 4;
    this.counts = new Int32Array(memory, 0, threads * TRUST_COUNT_WORDS);
    this.#slots = new Int32Array(memory, slots, threads * SESSION_SLOTS * SLOT_WORDS);
    const marks = slots + this.#slots.byteLength;
    this.#revoked = new Int32Array(memory, marks, markWords(rows));
    this.#trustedFromMs = new Float64Array(memory, marks + this.#revoked.byteLength, rows);
    this.#serials = new Float64Array(memory, this.#trustedFromMs.byteOffset + 8 * rows, rows + 1);
  }

  static bytes(threads: number, rows: number): number {
    const slots = threads * (TRUST_COUNT_WORDS + SESSION_SLOTS * SLOT_WORDS) * 4;
    return slots + (markWords(rows) + 4 * rows + 2) * 4;
  }

  /** Changes whenever the revocations change. */
  get revision(): number {
    return Atomics.load(this.counts, REVISION);
  }

  /** Announces a change. Call after updating the revocation marks. */
  revise(): void {
    Atomics.add(this.counts, REVISION, 1);
  }

  /** Adds one to a counter of the calling thread. */
  count(thread: number, counter: Counter): void {
    this.counts[thread * TRUST_COUNT_WORDS + COUNTERS.indexOf(counter)]++;
  }

  /** A thread's counter. It is an Int32 and turns negative at 2^31, so it is read as unsigned. */
  of(thread: number, counter: Counter): number {
    return this.counts[thread * TRUST_COUNT_WORDS + COUNTERS.indexOf(counter)] >>> 0;
  }

  /** The sum of a counter over all threads. */
  total(counter: Counter): number {
    let sum = 0;
    for (let thread = 0; thread * TRUST_COUNT_WORDS < this.counts.length; thread++)
      sum += this.of(thread, counter);
    return sum;
  }

  /** Counts a verification failure from this thread that an honest thread would never cause. */
  accuse(thread: number): void {
    Atomics.add(this.counts, thread * TRUST_COUNT_WORDS + COUNT_ACCUSED, 1);
  }

  /** The number of {@link accuse} calls against this thread. */
  accusations(thread: number): number {
    return Atomics.load(this.counts, thread * TRUST_COUNT_WORDS + COUNT_ACCUSED) >>> 0;
  }

  /** Publishes a session's certificates for its readers. */
  post(thread: number, number: number, conductor: Uint8Array, session: Uint8Array): void {
    const word = this.#slotOf(thread, number);
    // Hide the slot while it is half written. A torn read would fail its signature check anyway.
    Atomics.store(this.#slots, word, 0);
    const bytes = this.#bytesAt(word);
    bytes.set(conductor);
    bytes.set(session, CERTIFICATE_BYTES);
    Atomics.store(this.#slots, word, number);
  }

  /** Copies of the certificates of a session, the conductor's first; undefined when there is none of that number. */
  find(thread: number, number: number): readonly [Uint8Array, Uint8Array] | undefined {
    const word = this.#slotOf(thread, number);
    if (number === 0 || Atomics.load(this.#slots, word) !== number) return undefined;
    const bytes = new Uint8Array(this.#bytesAt(word));
    return [bytes.subarray(0, CERTIFICATE_BYTES), bytes.subarray(CERTIFICATE_BYTES)];
  }

  /** Trusts a row from `fromMs` on, in ms since 1970: 0 means always, Infinity means revoked. */
  trustFrom(row: number, fromMs: number): void {
    const bit = 1 << (row & 31);
    if (fromMs === Number.POSITIVE_INFINITY) {
      Atomics.or(this.#revoked, row >>> 5, bit);
      return;
    }
    // Write the time before clearing the revoked bit, which keeps other threads from reading it.
    this.#trustedFromMs[row] = fromMs;
    Atomics.and(this.#revoked, row >>> 5, ~bit);
  }

  isRevoked(row: number): boolean {
    return ((this.#revoked[row >>> 5] >>> (row & 31)) & 1) === 1;
  }

  /** Whether a row's message or grant from `atMs` is void: the row is revoked, or was after that time. */
  isVoid(row: number, atMs: number): boolean {
    return this.isRevoked(row) || atMs < this.#trustedFromMs[row];
  }

  /** Serials increase, and are at least the date of their token in ms. Main only. */
  get lastTokenSerial(): number {
    return this.#serials[this.#serials.length - 1];
  }

  set lastTokenSerial(serial: number) {
    this.#serials[this.#serials.length - 1] = serial;
  }

  /** Ends the tokens up to {@link lastTokenSerial} for this row, because its owner changes. */
  endTokens(row: number): void {
    this.#serials[row] = this.lastTokenSerial;
  }

  /** Whether a token with this serial was issued before the row's owner changed. */
  isBeforeOwner(row: number, serial: number): boolean {
    return serial <= this.#serials[row];
  }

  #slotOf(thread: number, number: number): number {
    return (thread * SESSION_SLOTS + (number % SESSION_SLOTS)) * SLOT_WORDS;
  }

  #bytesAt(word: number): Uint8Array {
    const { buffer, byteOffset } = this.#slots;
    return new Uint8Array(buffer, byteOffset + (word + 2) * 4, 2 * CERTIFICATE_BYTES);
  }
}

/** Words of revocation bits, rounded up to an even number to align the doubles that follow. */
function markWords(rows: number): number {
  return ((rows + 63) >>> 6) * 2;
}

/** A session's secret, for the thread that signs with it. Never written to disk. */
export interface Session {
  /** 1 to 65535, then again from 1. */
  readonly number: number;
  readonly seed: Uint8Array;
}

/** Sessions are numbered modulo this in the header of a batch. */
export const SESSION_NUMBERS = 65_536;
