import type { Waiter } from "../../../base/platform/pending-requests.ts";
import type { LoadQueue } from "../admission/load-queue.ts";
import type { StoreAccess, StoredAgent } from "../stores/store.ts";

/** Maximum agents, and maximum bytes of records, in one request to the store. */
const BATCH_AGENTS = 512;
const BATCH_BYTES = 1024 * 1024;
/** Maximum number of concurrent requests to the store. */
const OPEN_REQUESTS = 4;

type Request = Waiter<StoredAgent | undefined> & { readonly name: string };

/**
 * Reads agents' records from the store in batches. It keeps only a few MiB in flight and pauses while unloading or the
 * actions are behind, so a burst of calls loads agents no faster than others leave memory.
 */
export class RecordRequests {
  readonly #store: StoreAccess;
  readonly #loads: LoadQueue;
  /**
   * The waiting requests by agent name, oldest first. A name has two if its agent restarted while it was being loaded.
   */
  readonly #waiting = new Map<string, Request[]>();
  #readers = 0;

  constructor(store: StoreAccess, loads: LoadQueue) {
    this.#store = store;
    this.#loads = loads;
  }

  /** Resolves to undefined if the agent is not stored. Rejects with the store's error. */
  fetch(name: string): Promise<StoredAgent | undefined> {
    return new Promise((resolve, reject) => {
      const earlier = this.#waiting.get(name) ?? [];
      this.#waiting.set(name, [...earlier, { name, resolve, reject }]);
      if (this.#readers < OPEN_REQUESTS) void this.#read();
    });
  }

  async #read(): Promise<void> {
    this.#readers++;
    for (;;) {
      // Even without a backlog this waits a moment, so that the loads of one cycle are collected into one request.
      await this.#loads.whenReadable();
      let batch = this.#takeBatch();
      if (batch.length === 0) break;
      while (batch.length > 0) batch = await this.#answer(batch);
    }
    this.#readers--;
  }

  #takeBatch(): Request[][] {
    const batch: Request[][] = [];
    for (const [name, requests] of this.#waiting) {
      this.#waiting.delete(name);
      if (batch.push(requests) === BATCH_AGENTS) break;
    }
    return batch;
  }

  /** Resolves to the part of the batch that did not fit into the store's reply. */
  async #answer(batch: Request[][]): Promise<Request[][]> {
    try {
      const names = batch.map(([{ name }]) => name);
      const agents = await this.#store.load(names, BATCH_BYTES);
      // Fail on an empty reply. Retrying would loop forever without yielding to the event loop.
      if (agents.length === 0)
        throw new Error(`the store answered for none of ${names.length} agents`);
      for (const [i, agent] of agents.entries()) for (const { resolve } of batch[i]) resolve(agent);
      if (agents.length < batch.length) await this.#loads.whenReadable();
      return batch.slice(agents.length);
    } catch (error) {
      for (const { reject } of batch.flat()) reject(error);
      return [];
    }
  }
}
