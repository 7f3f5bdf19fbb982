import type { CutDeadLetter } from "../../base/api/mesh/cut.ts";
import type { DeadLetter } from "../../base/api/mesh/dead-letter-api.ts";
import { isExpendable } from "../../base/api/mesh/dead-letter-reasons.ts";

/** Limits on stored dead letters and on their payload bytes. Beyond either, the oldest is deleted, but dropped and expired ones first. */
export const MAX_STORED_LETTERS = 100_000;
export const MAX_STORED_BYTES: number = 64 * 1024 * 1024;

/** A durable dead letter: as it is listed, and as it is stored. */
export interface StoredLetter {
  readonly letter: DeadLetter;
  readonly record: CutDeadLetter;
  /** Its target was a child of an earlier run, whose address may be another child's now. */
  readonly isOrphan: boolean;
}

/** The index of the durable dead letters in the journal, oldest first. It enforces their limit. */
export class StoredLetters {
  readonly #onEvict: (record: CutDeadLetter) => void;
  readonly #maxLetters: number;
  readonly #maxBytes: number;
  readonly #byId = new Map<number, StoredLetter>();
  /** The ids of the letters that are deleted first. */
  readonly #expendable = new Set<number>();
  #bytes = 0;

  /** `onEvict` is called for each letter deleted to make space. */
  constructor(
    onEvict: (record: CutDeadLetter) => void,
    maxLetters: number = MAX_STORED_LETTERS,
    maxBytes: number = MAX_STORED_BYTES,
  ) {
    this.#onEvict = onEvict;
    this.#maxLetters = maxLetters;
    this.#maxBytes = maxBytes;
  }

  get count(): number {
    return this.#byId.size;
  }

  /** The size of their encoded messages. */
  get bytes(): number {
    return this.#bytes;
  }

  add(stored: StoredLetter): void {
    this.#byId.set(stored.letter.id, stored);
    this.#bytes += bytesOf(stored.record);
    if (isExpendable(stored.record.reason)) this.#expendable.add(stored.letter.id);
    while (this.#byId.size > this.#maxLetters || this.#bytes > this.#maxBytes) {
      const [id] = this.#expendable.size > 0 ? this.#expendable : this.#byId.keys();
      const oldest = this.#byId.get(id) as StoredLetter;
      this.delete(id);
      this.#onEvict(oldest.record);
    }
  }

  get(id: number): StoredLetter | undefined {
    return this.#byId.get(id);
  }

  delete(id: number): void {
    const stored = this.#byId.get(id);
    if (stored === undefined) return;
    this.#byId.delete(id);
    this.#expendable.delete(id);
    this.#bytes -= bytesOf(stored.record);
  }

  /** Oldest first. */
  all(): StoredLetter[] {
    return [...this.#byId.values()];
  }
}

/** The size of a letter's encoded message, bytes. */
export function bytesOf({ payload }: CutDeadLetter): number {
  return payload !== undefined && "bytes" in payload ? payload.bytes.length : 0;
}
