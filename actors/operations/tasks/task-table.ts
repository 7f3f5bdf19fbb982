import type { DelegationResult } from "../../../api/mesh/operation-api.ts";
import type { FinishedTasks } from "../../../api/mesh/task-api.ts";
import { Deferred } from "../../../platform/promises.ts";

/** An open delegation. */
export interface Entry {
  /** Capabilities that it requires, by bit. */
  readonly needs: readonly number[];
  /** Settles when the delegation has ended; undefined when it has failed. */
  readonly ended: Promise<DelegationResult | undefined>;
  /** The current attempt; undefined between two tries. */
  at: Attempt | undefined;
}

/** One try, at one agent. */
export interface Attempt {
  readonly agent: number;
  readonly startedMs: number;
  /** Its predicted p95 duration, ms. */
  readonly expectedMs: number;
  /** Number of the ask, by which the agent's worker knows it; 0 until it is sent. */
  ask: number;
  /** Reassigns the task to the next best agent and returns that agent; −1 if there is none. */
  readonly move: () => number;
}

/** Tracks open delegations, and totals of finished tasks by class and capability. */
export class TaskTable {
  readonly #running = new Set<Entry>();
  /** By capability bit and class; at most 64 times 6. */
  readonly #done = new Map<string, FinishedTasks>();

  /** The open delegations that are at an agent, with their current attempts, oldest first. */
  get placed(): readonly { readonly entry: Entry; readonly at: Attempt }[] {
    return [...this.#running].flatMap((entry) => (entry.at ? { entry, at: entry.at } : []));
  }

  /** Lists a delegation as open while `run` carries it out. */
  async track<V>(
    needs: readonly number[],
    run: (entry: Entry) => Promise<DelegationResult<V>>,
  ): Promise<DelegationResult<V>> {
    const ended = new Deferred<DelegationResult | undefined>();
    const entry: Entry = { needs, ended: ended.promise, at: undefined };
    this.#running.add(entry);
    let result: DelegationResult<V> | undefined;
    try {
      result = await run(entry);
      return result;
    } finally {
      this.#running.delete(entry);
      ended.resolve(result);
    }
  }

  /** An agent of this class has finished a task. */
  finished(needs: readonly number[], agentClass: number, elapsedMs: number): void {
    for (const bit of needs) {
      const key = `${bit} ${agentClass}`;
      const { finished = 0, sumMs = 0 } = this.#done.get(key) ?? {};
      this.#done.set(key, { bit, agentClass, finished: finished + 1, sumMs: sumMs + elapsedMs });
    }
  }

  /** All totals, for reporting to other nodes. */
  get done(): readonly FinishedTasks[] {
    return [...this.#done.values()];
  }
}
