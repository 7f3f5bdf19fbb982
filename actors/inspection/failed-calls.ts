import { bytesOf, type StoredLetter } from "./stored-letters.ts";

/** From this many letters, or bytes of theirs in memory, an agent that has one takes no one-way call from outside. */
export const MAX_FAILED_CALLS = 100_000;
export const MAX_FAILED_CALL_BYTES: number = 128 * 1024 * 1024;
/** Calls that were accepted earlier, or are scheduled, can still fail. Beyond these limits, the oldest letter is deleted. */
export const MAX_KEPT_CALLS = 200_000;
export const MAX_KEPT_CALL_BYTES: number = 512 * 1024 * 1024;
/** A call of at most this many bytes stays in memory, because its letter would shrink by too little. */
const SMALL_CALL_BYTES = 512;

/** The letter of a named agent's call. */
export interface FailedCall extends StoredLetter {
  /** The id under which the store has the call, or its large arguments. */
  readonly storedId?: string | undefined;
  /** If the store has the whole call: its size, bytes. The letter's record then has only a stub. */
  readonly offloadedBytes?: number | undefined;
}

/** The index of the dead letters of named agents' one-way calls, scheduled calls, signals and runs, oldest first. */
export class FailedCalls {
  /** Bytes of the letters' records, which are in memory. */
  memoryBytes = 0;
  /** The letters whose whole call is in the store, and the bytes of those calls. */
  offloadedCount = 0;
  offloadedBytes = 0;
  readonly #onEvict: (call: FailedCall) => void;
  /** Bytes that came from a journal, and have yet to move to the store. They were in memory anyway, so they evict nothing. */
  #restoredBytes = 0;
  readonly #byId = new Map<number, FailedCall>();
  readonly #countByAgent = new Map<string, number>();
  /** The letters whose call could move to the store. */
  readonly #offloadable = new Set<FailedCall>();

  /** `onEvict` is called for each letter that is deleted at a limit. */
  constructor(onEvict: (call: FailedCall) => void) {
    this.#onEvict = onEvict;
  }

  get count(): number {
    return this.#byId.size;
  }

  get isFull(): boolean {
    return this.count >= MAX_FAILED_CALLS || this.memoryBytes >= MAX_FAILED_CALL_BYTES;
  }

  /** Oldest first. */
  get offloadable(): Iterable<FailedCall> {
    return this.#offloadable;
  }

  /** Whether a new one-way call to this agent is refused. The failures of other agents do not stop it. */
  refuses(agent: string): boolean {
    return this.isFull && this.#countByAgent.has(agent);
  }

  /** Adds a letter, or replaces the one with its id, which keeps its place. */
  set(call: FailedCall): void {
    const earlier = this.#byId.get(call.letter.id);
    if (earlier !== undefined) this.#account(earlier, -1);
    this.#byId.set(call.letter.id, call);
    this.#account(call, 1);
    while (
      this.count > MAX_KEPT_CALLS ||
      this.memoryBytes - this.#restoredBytes > MAX_KEPT_CALL_BYTES
    ) {
      const [[id, oldest]] = this.#byId;
      this.delete(id);
      this.#onEvict(oldest);
    }
  }

  /** Adds a letter of an earlier run, or of a lost node. */
  restore(call: FailedCall): void {
    this.#restoredBytes += bytesOf(call.record);
    this.set(call);
  }

  get(id: number): FailedCall | undefined {
    return this.#byId.get(id);
  }

  delete(id: number): void {
    const call = this.#byId.get(id);
    if (call === undefined) return;
    this.#byId.delete(id);
    this.#account(call, -1);
  }

  /** Oldest first. */
  all(): FailedCall[] {
    return [...this.#byId.values()];
  }

  #account(call: FailedCall, change: 1 | -1): void {
    const { letter, record, storedId, offloadedBytes } = call;
    this.memoryBytes += change * bytesOf(record);
    this.#restoredBytes = Math.min(this.#restoredBytes, this.memoryBytes);
    if (offloadedBytes !== undefined) {
      this.offloadedCount += change;
      this.offloadedBytes += change * offloadedBytes;
    }
    const count = (this.#countByAgent.get(letter.target) ?? 0) + change;
    if (count === 0) this.#countByAgent.delete(letter.target);
    else this.#countByAgent.set(letter.target, count);
    if (change < 0) this.#offloadable.delete(call);
    else if (storedId === undefined && bytesOf(record) > SMALL_CALL_BYTES)
      this.#offloadable.add(call);
  }
}
