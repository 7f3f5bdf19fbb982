/**
 * The names that spawned children were given, in shared memory, so that every thread can show them.
 *
 *   a row: ├ length, u8 ┼ text, UTF-8 ┤
 *
 * The child's thread writes. The text is only for display, so a read that overlaps a write is not guarded against.
 */
import type { Topology } from "../../base/coordination/topology/topology.ts";

const ROW_BYTES = 48;
/** A name may come from a user's data, and is shown in terminals and typed in shells. */
const UNSAFE = /[^\p{L}\p{N}_.@+-]/gu;

/** Bytes of the shared memory of {@link ChildNames}. Only the pages of children with names are touched. */
export function childNamesBytes({ spawnCapacity }: Topology): number {
  return spawnCapacity * ROW_BYTES;
}

/** One thread's view of the names. */
export class ChildNames {
  readonly #bytes: Buffer;
  readonly #spawnBase: number;

  constructor(memory: SharedArrayBuffer, { spawnBase }: Topology) {
    this.#bytes = Buffer.from(memory);
    this.#spawnBase = spawnBase;
  }

  /** Sets the name of a row's new child. It is shortened to fit, and other than plain characters become `_`. */
  set(row: number, name: string | undefined): void {
    const at = (row - this.#spawnBase) * ROW_BYTES;
    if (name === undefined && this.#bytes[at] === 0) return;
    const shown = (name ?? "").slice(0, ROW_BYTES).replaceAll(UNSAFE, "_");
    this.#bytes[at] = this.#bytes.write(shown, at + 1, ROW_BYTES - 1);
  }

  /** What follows the address of a row: a slash and its child's name, or nothing. */
  suffixOf(row: number): string {
    const at = (row - this.#spawnBase) * ROW_BYTES;
    if (at < 0 || !(this.#bytes[at] > 0)) return "";
    return `/${this.#bytes.toString("utf8", at + 1, at + 1 + this.#bytes[at])}`;
  }
}
