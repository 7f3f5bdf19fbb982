import type { FinishedTasks } from "../../base/api/mesh/task-api.ts";

/** Totals of the finished tasks, by capability and class. */
export class FinishedTotals {
  /** By capability bit and class; at most 64 times 6. */
  readonly #totals = new Map<string, FinishedTasks>();

  /** An agent of this class has finished a task that required the capabilities in `needs`. */
  add(needs: readonly number[], agentClass: number, elapsedMs: number): void {
    for (const bit of needs) {
      const key = `${bit} ${agentClass}`;
      const { finished = 0, sumMs = 0 } = this.#totals.get(key) ?? {};
      this.#totals.set(key, { bit, agentClass, finished: finished + 1, sumMs: sumMs + elapsedMs });
    }
  }

  /** All totals, for reporting to other nodes. */
  get all(): readonly FinishedTasks[] {
    return [...this.#totals.values()];
  }
}
