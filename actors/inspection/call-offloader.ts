import type { CutDeadLetter } from "../../base/api/mesh/cut.ts";
import type { Call } from "../../base/api/named/call.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { stubOf } from "./call-stub.ts";
import type { FailedCall, FailedCalls } from "./failed-calls.ts";
import { bytesOf } from "./stored-letters.ts";

/** Beyond this many bytes of failed calls in memory, the oldest move to the store. */
export const MAX_CALL_BYTES_IN_MEMORY: number = 32 * 1024 * 1024;
/** Limits on one write to the store, which delays its other requests. */
const BATCH_CALLS = 256;
const BATCH_BYTES = 8 * 1024 * 1024;
/** The pause after a failure of the store, ms. */
const RETRY_MS = 10_000;
/** Interval at which the store is told which calls are still needed, ms. */
const RENEW_MS = 86_400_000;

/** The part of the named agents' store that has the calls of dead letters. Each method rejects with the store's error. */
export interface CallStorage {
  /** Limit on the bytes of all calls in it. */
  readonly maxBytes: number;
  /** Durably stores all calls or none, and resolves to their ids. */
  put(calls: readonly Uint8Array[]): Promise<readonly string[]>;
  /** Undefined if the store has lost the call. */
  read(id: string): Promise<Uint8Array | undefined>;
  remove(ids: readonly string[]): Promise<void>;
  /** Keeps these from expiring. What no letter refers to, such as after a crash, does expire. */
  renew(ids: readonly string[]): Promise<void>;
}

/** The parts of the mesh that {@link CallOffloader} uses. */
export interface OffloaderHost {
  nowMs(): number;
  /** The message of a stored letter; throws when it cannot be decoded. */
  decode(record: CutDeadLetter): unknown;
  /** Whether the mesh has halted or is paused. A mesh snapshot reads the letters and the store at different times of its pause. */
  isPaused(): boolean;
  onStoreError(error: unknown): void;
}

/** A call that is in the store, and the letter that has yet to refer to it. */
export interface OffloadedCall {
  readonly call: FailedCall;
  readonly id: string;
  readonly stub: Call;
  readonly record: CutDeadLetter;
}

/**
 * Moves the calls of the oldest dead letters to the store. The journal remains the commit point: a call is written
 * before its letter refers to it, and deleted after its letter has ended.
 */
export class CallOffloader {
  readonly #host: OffloaderHost;
  readonly #calls: FailedCalls;
  readonly #storage: CallStorage;
  readonly #replace: (offloaded: OffloadedCall) => boolean;
  /** Encodes without the shapes of this journal, because a letter may move to another. */
  readonly #codec = PayloadCodec.forwarding();
  readonly #written: OffloadedCall[] = [];
  /** The ids of the calls that no letter needs any more. */
  readonly #unneeded: string[] = [];
  #writing: Promise<void> | undefined;
  #removing: Promise<void> | undefined;
  #retryAtMs = Number.NEGATIVE_INFINITY;
  #renewAtMs = Number.NEGATIVE_INFINITY;

  /** `replace` makes a letter refer to its stored call, or returns false if it cannot do that yet. */
  constructor(
    host: OffloaderHost,
    calls: FailedCalls,
    storage: CallStorage,
    replace: (offloaded: OffloadedCall) => boolean,
  ) {
    this.#host = host;
    this.#calls = calls;
    this.#storage = storage;
    this.#replace = replace;
  }

  /** Does what is due. Call it after each new letter, and about once a second. */
  proceed(): void {
    if (this.#host.isPaused()) return;
    this.#replaceWritten();
    if (this.#host.nowMs() < this.#retryAtMs) return;
    this.#removeUnneeded();
    if (this.#writing !== undefined || this.#written.length > 0) return;
    const batch = this.#nextBatch();
    if (batch.length === 0) return;
    this.#writing = this.#inBackground(this.#write(batch), () => {
      this.#writing = undefined;
    });
  }

  /** Like {@link proceed}, and once a day keeps the letters' calls and large arguments from expiring. */
  tick(): void {
    this.proceed();
    const nowMs = this.#host.nowMs();
    if (nowMs < this.#renewAtMs || nowMs < this.#retryAtMs) return;
    this.#renewAtMs = nowMs + RENEW_MS;
    const ids = this.#calls.all().flatMap(({ storedId }) => storedId ?? []);
    this.#storage.renew(ids).catch((error) => {
      this.#renewAtMs = nowMs;
      this.#onFailure(error);
    });
  }

  /** The whole call of an offloaded letter; undefined if the store has lost it. Rejects with the store's error. */
  async read({ record, storedId }: FailedCall): Promise<unknown> {
    const bytes = await this.#storage.read(storedId as string);
    return bytes && this.#host.decode({ ...record, payload: { bytes } });
  }

  /** Deletes in the background what the store had for letters that have ended. */
  release(ids: readonly string[]): void {
    for (const id of ids) this.#unneeded.push(id);
    this.proceed();
  }

  /**
   * Resolves when the current write and the deletions have ended, or wait for the end of a pause or an outage. Undefined
   * if none is in progress.
   */
  settled(): Promise<void> | undefined {
    return (this.#writing ?? this.#removing) && this.#untilSettled();
  }

  async #untilSettled(): Promise<void> {
    // A write may be for a letter that has gone meanwhile, and is then followed by a deletion.
    await this.#writing;
    while (this.#removing !== undefined) await this.#removing;
  }

  #nextBatch(): FailedCall[] {
    const calls = this.#calls;
    const batch: FailedCall[] = [];
    if (calls.memoryBytes <= MAX_CALL_BYTES_IN_MEMORY) return batch;
    const roomBytes = Math.min(BATCH_BYTES, this.#storage.maxBytes - calls.offloadedBytes);
    let bytes = 0;
    for (const call of calls.offloadable) {
      if (bytes >= roomBytes || batch.length === BATCH_CALLS) break;
      batch.push(call);
      bytes += bytesOf(call.record);
    }
    return batch;
  }

  async #write(batch: readonly FailedCall[]): Promise<void> {
    // Decoded again: a listener may have changed the message that is listed.
    const messages = batch.map(({ record }) => this.#host.decode(record) as Call);
    const encoded = messages.map((message) => this.#codec.encodeBytes(message));
    const ids = await this.#storage.put(encoded);
    for (const [i, call] of batch.entries()) {
      const stub = stubOf(messages[i], ids[i], encoded[i].length);
      const record = { ...call.record, payload: { bytes: this.#codec.encodeBytes(stub) } };
      this.#written.push({ call, id: ids[i], stub, record });
    }
  }

  #replaceWritten(): void {
    while (this.#written.length > 0) {
      const [offloaded] = this.#written;
      const { call, id } = offloaded;
      if (this.#calls.get(call.letter.id) !== call) this.#unneeded.push(id);
      else if (!this.#replace(offloaded)) return;
      this.#written.shift();
    }
  }

  #removeUnneeded(): void {
    if (this.#removing !== undefined || this.#unneeded.length === 0) return;
    const ids = this.#unneeded.slice(0, BATCH_CALLS);
    const removal = this.#storage.remove(ids).then(() => void this.#unneeded.splice(0, ids.length));
    this.#removing = this.#inBackground(removal, () => {
      this.#removing = undefined;
    });
  }

  /** A failure is reported, and the work is repeated later, because the letters are unchanged. */
  async #inBackground(work: Promise<void>, onEnd: () => void): Promise<void> {
    await work.catch((error) => this.#onFailure(error));
    onEnd();
    this.proceed();
  }

  #onFailure(error: unknown): void {
    this.#retryAtMs = this.#host.nowMs() + RETRY_MS;
    this.#host.onStoreError(error);
  }
}
