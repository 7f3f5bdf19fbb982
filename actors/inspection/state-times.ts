import { downReason } from "../../base/coordination/registry/agent-health.ts";
import { rowsInUse } from "../../base/coordination/registry/registry.ts";
import type { ThreadView } from "../thread/memory.ts";

/** What a sample keeps of a row. Zero means that it has not been sampled. */
const UP = 1;
const DOWN = 2;

/** Since when each agent has been up or down, to within the second between two samples. On main. */
export class StateTimes {
  readonly #view: ThreadView;
  readonly #states: Uint8Array;
  /** For a named row: the hash of the name that was in it. For a child's row: the tag of that child. */
  readonly #hashes: Int32Array;
  readonly #sinceMs: Float64Array;

  constructor(view: ThreadView) {
    const { rows } = view.topology;
    this.#view = view;
    this.#states = new Uint8Array(rows);
    this.#hashes = new Int32Array(rows);
    this.#sinceMs = new Float64Array(rows);
  }

  /** Notes the changes of all rows; call it about once a second. */
  sample(nowMs: number): void {
    const { topology, registry } = this.#view;
    for (let row = 0; row < topology.agents; row++) this.#note(row, nowMs);
    for (let row = topology.spawnBase, end = rowsInUse(registry); row < end; row++)
      this.#note(row, nowMs);
  }

  /** Has the next agent in a row count from its own start. */
  forget(row: number): void {
    this.#states[row] = 0;
  }

  /** When a row's agent last went up or down, ms. A change that no sample has seen yet counts from `nowMs`. */
  sinceMs(row: number, nowMs: number): number {
    this.#note(row, nowMs);
    return this.#sinceMs[row];
  }

  /** Returns no time, which would be allocated for each row of each sample. */
  #note(row: number, nowMs: number): void {
    const { registry, names } = this.#view;
    const state = downReason(registry, row) === undefined ? UP : DOWN;
    const hash =
      names !== undefined && names.kindOf(row) >= 0 ? names.hashAt(row) : registry.childTag[row];
    if (state !== this.#states[row] || hash !== this.#hashes[row]) {
      this.#states[row] = state;
      this.#hashes[row] = hash;
      this.#sinceMs[row] = nowMs;
    }
  }
}
