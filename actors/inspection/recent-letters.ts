import type { CutDeadLetter } from "../../base/api/mesh/cut.ts";
import type { DeadLetter } from "../../base/api/mesh/dead-letter-api.ts";
import { isExpendable } from "../../base/api/mesh/dead-letter-reasons.ts";

/** Non-durable letters kept for listing and replay; older ones are only counted. */
export const KEPT_LETTERS = 10_000;
/** Limit on their encoded messages, bytes. A decoded message can take several times as much. */
export const MAX_LETTER_BYTES: number = 16 * 1024 * 1024;
/** Letters are dropped in large steps, so that a flood does not move the whole list for each letter. */
const SLACK = 1.25;

/** A letter's record before the journal has given it an origin. */
export type UnstoredRecord = Omit<CutDeadLetter, "origin">;

interface RecentLetter {
  readonly letter: DeadLetter;
  readonly bytes: number;
  readonly record: UnstoredRecord | undefined;
}

/** The latest dead letters that are not durable, oldest first. It enforces their limits. */
export class RecentLetters {
  #kept: RecentLetter[] = [];
  #bytes = 0;

  /** `bytes` is the size of the letter's encoded message. A stop stores the letter if it has a `record`. */
  add(letter: DeadLetter, bytes: number, record?: UnstoredRecord): void {
    this.#kept.push({ letter, bytes, record });
    this.#bytes += bytes;
    if (this.#kept.length <= KEPT_LETTERS * SLACK && this.#bytes <= MAX_LETTER_BYTES) return;
    this.#trim(({ reason }) => isExpendable(reason));
    this.#trim(() => true);
  }

  /** Deletes the oldest letters that match, until the others are within the limits. */
  #trim(matches: (letter: DeadLetter) => boolean): void {
    let count = this.#kept.length;
    this.#kept = this.#kept.filter(({ letter, bytes }) => {
      const isFull = count > KEPT_LETTERS || this.#bytes > MAX_LETTER_BYTES / SLACK;
      if (!isFull || !matches(letter)) return true;
      count--;
      this.#bytes -= bytes;
      return false;
    });
  }

  get(id: number): DeadLetter | undefined {
    return this.#kept.find(({ letter }) => letter.id === id)?.letter;
  }

  /** Deletes the letters that match. */
  deleteWhere(matches: (letter: DeadLetter) => boolean): void {
    this.#kept = this.#kept.filter(({ letter }) => !matches(letter));
    this.#bytes = this.#kept.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The records that a stop stores. */
  records(): UnstoredRecord[] {
    return this.#kept.flatMap(({ record }) => record ?? []);
  }

  all(): DeadLetter[] {
    return this.#kept.map(({ letter }) => letter);
  }
}
