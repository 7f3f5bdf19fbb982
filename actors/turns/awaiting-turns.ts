import type { AgentCell } from "../cell/cell.ts";
import { TurnEnd } from "../cell/turn-end.ts";

/** Called when the promise of a suspended turn settles. `isAtOnce`: see {@link AwaitingTurns.beginInCycle}. */
export type Resume = (
  cell: AgentCell,
  slot: number,
  value: unknown,
  error: unknown,
  isAtOnce: boolean,
) => void;

/** The `batch` of a suspension that belongs to none. */
const NO_BATCH = -1;
/** Batch numbers stay small integers for V8. */
const MAX_BATCH = 2 ** 30;

/** Maximum size of the pool of reusable {@link Suspension} objects. */
const MAX_KEPT = 32_768;

/** The built-in `then`: a promise's own may have been overridden. */
const { then } = Promise.prototype;
const SETTLED = Promise.resolve();

/** The wait of one turn for its promise. */
class Suspension {
  /** The next unused one. */
  next: Suspension | undefined = undefined;
  batch: number = NO_BATCH;
  readonly #turns: AwaitingTurns;
  #cell: AgentCell | undefined = undefined;
  #slot = 0;
  readonly #onValue = (value: unknown): void => this.#settle(value, undefined);
  readonly #onError = (error: unknown): void =>
    this.#settle(undefined, error ?? new Error("rejected without a reason"));

  constructor(turns: AwaitingTurns) {
    this.#turns = turns;
  }

  begin(cell: AgentCell, slot: number, promise: PromiseLike<unknown>): void {
    this.#cell = cell;
    this.#slot = slot;
    // A native promise settles only once. A second callback would resume the turn that has reused this object.
    if (promise instanceof Promise) then.call(promise, this.#onValue, this.#onError);
    else if (promise instanceof TurnEnd) promise.onSettled(this.#onValue, this.#onError);
    else then.call(Promise.resolve(promise), this.#onValue, this.#onError);
  }

  #settle(value: unknown, error: unknown): void {
    const cell = this.#cell as AgentCell;
    // Otherwise the pool would keep the states of agents that have been unloaded.
    this.#cell = undefined;
    this.#turns.end(this, cell, this.#slot, value, error);
  }
}

/**
 * The turns of a thread that await their promises. Thousands do at once, and the collector pauses the thread to copy
 * every object that a wait allocates, so the objects are pooled.
 */
export class AwaitingTurns {
  readonly #resume: Resume;
  #unused: Suspension | undefined = undefined;
  #unusedCount = 0;
  #size = 0;
  /** Changes once the promises that were settled at the end of a cycle have called back. */
  #batch = 0;
  #hasBatch = false;
  readonly #nextBatch = (): void => {
    this.#batch = (this.#batch + 1) % MAX_BATCH;
  };

  constructor(resume: Resume) {
    this.#resume = resume;
  }

  /** Promises that have not settled. */
  get size(): number {
    return this.#size;
  }

  /** Calls `resume` once, when the promise has settled. */
  begin(cell: AgentCell, slot: number, promise: PromiseLike<unknown>): void {
    this.#take(NO_BATCH).begin(cell, slot, promise);
  }

  /**
   * Like {@link begin}, and tells `resume` whether the promise was settled by {@link endCycle}, as that of an `async`
   * handler is which awaits nothing. Callbacks run in the order in which they were queued, which shows that.
   */
  beginInCycle(cell: AgentCell, slot: number, promise: PromiseLike<unknown>): void {
    this.#hasBatch = true;
    this.#take(this.#batch).begin(cell, slot, promise);
  }

  /** The turns of a cycle are over. */
  endCycle(): void {
    if (this.#hasBatch) then.call(SETTLED, this.#nextBatch);
    this.#hasBatch = false;
  }

  #take(batch: number): Suspension {
    const suspension = this.#unused ?? new Suspension(this);
    if (suspension === this.#unused) this.#unusedCount--;
    this.#unused = suspension.next;
    suspension.next = undefined;
    suspension.batch = batch;
    this.#size++;
    return suspension;
  }

  /** Takes back a suspension whose promise has settled, and resumes its turn. */
  end(suspension: Suspension, cell: AgentCell, slot: number, value: unknown, error: unknown): void {
    if (this.#unusedCount < MAX_KEPT) {
      suspension.next = this.#unused;
      this.#unused = suspension;
      this.#unusedCount++;
    }
    this.#size--;
    this.#resume(cell, slot, value, error, suspension.batch === this.#batch);
  }
}
