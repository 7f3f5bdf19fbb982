/**
 * The names that are frozen one by one, in shared memory. Rows are reused, so a worker marks a row whenever one of these
 * agents gets it. Only main writes the list.
 *
 *   ├ sequence ┼ bytes used ┤ then for each name: ├ length (2 bytes) ┼ UTF-8 ┤
 */

import { RouteMark, type RouteMarks } from "../../base/coordination/routing/routes.ts";
import { fence } from "../../mailbox/fence.ts";
import { MAX_NAME_BYTES } from "./names.ts";

/** Maximum sectors, clusters and agents frozen separately at one time. For more, freeze the whole mesh. */
export const MAX_PARTS = 1000;

/**
 * The sequence is odd while the list changes (a seqlock). The writer's order is the odd sequence, a fence, the list, and
 * the even sequence. A reader's is the sequence, the list, a fence, and the sequence again.
 */
const [SEQUENCE, BYTES_USED] = [0, 1];
const HEADER_BYTES = 8;
const LENGTH_BYTES = 2;

/** Bytes of the shared memory of {@link FrozenNames}; a multiple of 8. */
export const FROZEN_NAMES_BYTES: number =
  HEADER_BYTES + MAX_PARTS * (LENGTH_BYTES + MAX_NAME_BYTES);

/** One thread's view of the frozen names. */
export class FrozenNames {
  readonly #words: Int32Array;
  readonly #bytes: Buffer;
  /** The list as of `#sequence`. */
  #names: ReadonlySet<string> = new Set();
  #sequence = 0;

  constructor(memory: SharedArrayBuffer, byteOffset: number) {
    this.#words = new Int32Array(memory, byteOffset, 2);
    this.#bytes = Buffer.from(memory, byteOffset + HEADER_BYTES, FROZEN_NAMES_BYTES - HEADER_BYTES);
  }

  /** Replaces the list. Main only. Throws RangeError if the names do not fit. */
  publish(names: readonly string[]): void {
    const used = names.reduce((sum, name) => sum + LENGTH_BYTES + Buffer.byteLength(name), 0);
    if (used > this.#bytes.length)
      throw new RangeError(
        `frozen names: expected at most ${this.#bytes.length} bytes, got ${used}`,
      );
    Atomics.add(this.#words, SEQUENCE, 1);
    fence();
    let at = 0;
    for (const name of names) {
      const length = this.#bytes.write(name, at + LENGTH_BYTES);
      at = this.#bytes.writeUInt16LE(length, at) + length;
    }
    this.#words[BYTES_USED] = used;
    Atomics.add(this.#words, SEQUENCE, 1);
  }

  /** Makes a row's mark say whether the agent `name` is frozen; undefined for an empty row. Call on the row's thread. */
  markRow({ marks }: RouteMarks, row: number, name: string | undefined): void {
    this.#refresh();
    if (name !== undefined && this.#names.has(name)) Atomics.or(marks, row, RouteMark.NAME_FROZEN);
    else if ((marks[row] & RouteMark.NAME_FROZEN) !== 0)
      Atomics.and(marks, row, ~RouteMark.NAME_FROZEN);
  }

  #refresh(): void {
    // Main writes without pausing, so this loop waits for one write at most.
    for (;;) {
      const sequence = Atomics.load(this.#words, SEQUENCE);
      if (sequence === this.#sequence) return;
      const copy = Buffer.from(this.#bytes.subarray(0, this.#words[BYTES_USED]));
      fence();
      if (sequence % 2 !== 0 || Atomics.load(this.#words, SEQUENCE) !== sequence) continue;
      this.#names = new Set(namesIn(copy));
      this.#sequence = sequence;
    }
  }
}

function* namesIn(bytes: Buffer): Iterable<string> {
  for (let at = 0; at < bytes.length;) {
    const from = at + LENGTH_BYTES;
    at = from + bytes.readUInt16LE(at);
    yield bytes.toString("utf8", from, at);
  }
}
