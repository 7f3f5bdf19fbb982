import { checkWholeNumber } from "../../base/api/actor/errors.ts";
import type { EndedOperation, Live } from "../../base/api/services/live-api.ts";
import type { RecordedOperation } from "../../base/api/services/trace-api.ts";
import type { OperationEntry } from "../../base/coordination/conflicts/conflict-entry.ts";
import type { Gather } from "../orchestrator/gather.ts";
import type { GatherWatcher } from "../orchestrator/gather-ports.ts";

/** Default and maximum number of operations listed. */
const DEFAULT_LIMIT = 50;
export const MAX_OPERATIONS = 10_000;
/** With this many entries waiting for the store, the rest of the buffer is reserved for conflicts. */
const MAX_WAITING = 10_000;

/** The store that the nodes share. */
export interface OperationStore {
  /** `waiting` is the number of entries that are not written yet. */
  storeStatus(): { readonly waiting: number };
  recordOperation(operation: OperationEntry): void;
  /** Newest first. */
  operations(limit: number): Promise<readonly RecordedOperation[]>;
}

/**
 * The history of operations. With a shared store it has all ended operations of all nodes; otherwise the recent ones in
 * memory.
 */
export class PastOperations implements GatherWatcher {
  readonly #live: Live;
  readonly #store: () => OperationStore;
  readonly #isShared: boolean;
  readonly #isSuperseded: (gather: Gather) => boolean;

  /** `isSuperseded` says that another node has taken over an operation of this one. */
  constructor(
    live: Live,
    store: () => OperationStore,
    isShared: boolean,
    isSuperseded: (gather: Gather) => boolean,
  ) {
    this.#isSuperseded = isSuperseded;
    this.#live = live;
    this.#store = store;
    this.#isShared = isShared;
  }

  ended(gather: Gather): void {
    // Only the node that coordinates an operation to its end records it, once and in full.
    if (gather.plan.isPart !== true && !this.#isSuperseded(gather)) this.recordLast();
  }

  /** Adds the operation that has just ended to the shared store, if there is one. */
  recordLast(): void {
    if (!this.#isShared) return;
    const store = this.#store();
    const last = this.#live.endedOperations().at(-1);
    if (last === undefined || store.storeStatus().waiting >= MAX_WAITING) return;
    store.recordOperation(entryOf(last));
  }

  /** Ids of operations that another node began, of which only a part is known here. */
  get parts(): readonly string[] {
    return this.#live.endedOperations().flatMap(({ id, isPart }) => (isPart === true ? [id] : []));
  }

  /** Newest first. InvalidOptionError for an invalid limit. */
  async list(limit: number = DEFAULT_LIMIT): Promise<readonly RecordedOperation[]> {
    checkWholeNumber("limit", limit, 1, MAX_OPERATIONS);
    if (this.#isShared) return this.#store().operations(limit);
    return this.#live.endedOperations().toReversed().slice(0, limit).map(entryOf);
  }
}

function entryOf(operation: EndedOperation): OperationEntry {
  const { id, verb, strategy, createdMs, arrivalMs = 0, endedMs, end, agents } = operation;
  const { planned: _, sent: __, ...counts } = agents;
  const times = { createdMs, ...(arrivalMs > 0 && { arrivalMs }), endedMs };
  return { operationId: id, verb, strategy, ...times, end, ...counts };
}
