/**
 * Each agent's most recent error, as one line of text in shared memory, so that listings show it while workers hang.
 *
 *   ├ time, f64 per agent ┼ length, u8 per agent ┼ excess failures, u8 per agent ┼ text, MAX_ERROR_BYTES per agent ┤
 *
 * Any thread may write. The text is only for display, so a read that overlaps a write is not guarded against.
 */

import type { LastError } from "../../base/coordination/registry/agent-health.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";

/** Bytes of UTF-8 that are kept of an error. */
const MAX_ERROR_BYTES = 160;
const HEAD_BYTES = Float64Array.BYTES_PER_ELEMENT + 2;
/** An agent keeps failing once its recent failures outnumber its other answers by this many. */
const FAILING_FROM = 5;
/** The cap on that excess, so that a few answers make up for any number of earlier failures. */
const MAX_EXCESS_FAILURES = 10;

/** Maximum rows of children that keep an error. Each reserves address space, and `spawnCapacity` may be 32 times this. */
const MAX_CHILD_ROWS = 2 ** 20;

function rowsOf({ spawnBase, spawnCapacity }: Topology): number {
  return spawnBase + Math.min(spawnCapacity, MAX_CHILD_ROWS);
}

/** Bytes of the shared memory of {@link LastErrors}. Only the pages of agents that have failed are touched. */
export function lastErrorsBytes(topology: Topology): number {
  return rowsOf(topology) * (HEAD_BYTES + MAX_ERROR_BYTES);
}

/** One thread's view of the last errors of the topology's agents and of their children. */
export class LastErrors {
  readonly #atMs: Float64Array;
  readonly #lengths: Uint8Array;
  readonly #excessFailures: Uint8Array;
  readonly #texts: Buffer;

  constructor(memory: SharedArrayBuffer, topology: Topology) {
    const agents = rowsOf(topology);
    this.#atMs = new Float64Array(memory, 0, agents);
    this.#lengths = new Uint8Array(memory, this.#atMs.byteLength, agents);
    this.#excessFailures = new Uint8Array(memory, this.#atMs.byteLength + agents, agents);
    this.#texts = Buffer.from(memory, agents * HEAD_BYTES);
  }

  /** Records the first line of `text` as a row's last error, at `atMs` of the mesh clock. */
  set(row: number, text: string, atMs: number): void {
    if (row < 0 || row >= this.#atMs.length) return;
    const [line] = text.slice(0, MAX_ERROR_BYTES).split("\n", 1);
    this.#lengths[row] = this.#texts.write(line, row * MAX_ERROR_BYTES, MAX_ERROR_BYTES);
    this.#atMs[row] = atMs;
  }

  /** Undefined if the row's agent has had no error. */
  of(row: number): LastError | undefined {
    if (!(this.#lengths[row] > 0)) return undefined;
    const from = row * MAX_ERROR_BYTES;
    const message = this.#texts.toString("utf8", from, from + this.#lengths[row]);
    return { message, atMs: this.#atMs[row] };
  }

  /** When a row's last error happened, ms; −Infinity if there was none. */
  timeOf(row: number): number {
    return this.#lengths[row] > 0 ? this.#atMs[row] : Number.NEGATIVE_INFINITY;
  }

  /** Counts an answer of a row's device or service. Only the row's worker may call it. */
  countAnswer(row: number, isFailure: boolean): void {
    const excess = this.#excessFailures[row];
    if (isFailure) this.#excessFailures[row] = Math.min(MAX_EXCESS_FAILURES, excess + 1);
    else if (excess > 0) this.#excessFailures[row] = excess - 1;
  }

  /** Whether a row's device or service keeps answering with errors. */
  isFailing(row: number): boolean {
    return this.#excessFailures[row] >= FAILING_FROM;
  }

  /** Erases a row's error, because its agent has left. */
  clear(row: number): void {
    if (this.#excessFailures[row] > 0) this.#excessFailures[row] = 0;
    if (!(this.#lengths[row] > 0)) return;
    this.#lengths[row] = 0;
    this.#texts.fill(0, row * MAX_ERROR_BYTES, (row + 1) * MAX_ERROR_BYTES);
  }
}
