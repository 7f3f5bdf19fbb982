import { afterMicrotasks } from "../../../base/platform/scheduler.ts";

/** What {@link TableReads} needs of a `Transaction`. */
interface ReadingTransaction {
  activeReaders: number;
  readonly cell: { readonly host: { readonly thread: { touch(): void; nudge(): void } } };
}

/** The reads that the code has begun before the first of them could have ended, had its row been at hand. */
interface Batch {
  /** In the order of the reads; each gives the code its result. */
  readonly deliveries: (() => void)[];
  /** How many reads still wait for the store. */
  pending: number;
}

/**
 * The reads that the code of one action, or of one step, awaits. A row may be in memory in one attempt and in the store in
 * the next. So that a replay takes the same path, reads that begin together end together: in order, once the code has
 * nothing else to do, and before its next outcome. Reads that begin later end after the code has reacted to those.
 */
export class TableReads {
  /** Called once, when the code has reacted to all results so far. */
  onIdle: (() => void) | undefined = undefined;
  readonly #transaction: ReadingTransaction;
  readonly #beforeResults: (() => void) | undefined;
  readonly #batches: Batch[] = [];
  /** The `onOvertaken` of the reads that have begun since the last results. */
  readonly #behind: [batch: Batch, onOvertaken: () => void][] = [];
  /** The batch that new reads join. */
  #growing: Batch | undefined = undefined;
  /** Whether the code may be about to get results, or still reacts to them. */
  #isActive = false;

  constructor(transaction: ReadingTransaction, beforeResults?: () => void) {
    this.#transaction = transaction;
    this.#beforeResults = beforeResults;
  }

  get isOpen(): boolean {
    return this.#isActive || this.#batches.length > 0;
  }

  /**
   * Settles as `read` does, with its batch. Omit it for a row that is in memory. `onOvertaken` is called once if the code
   * gets the results of earlier reads meanwhile, just before the first.
   */
  add<T = void>(read?: Promise<T>, onOvertaken?: () => void): Promise<T> {
    const batch = this.#growing ?? this.#beginBatch();
    if (onOvertaken !== undefined && this.#batches.length > 1)
      this.#behind.push([batch, onOvertaken]);
    return new Promise((resolve, reject) => {
      const index = batch.deliveries.push(resolve as () => void) - 1;
      if (read === undefined) return;
      const onResult = (deliver: () => void): void => {
        batch.deliveries[index] = deliver;
        if (--batch.pending === 0) this.#activate();
      };
      batch.pending++;
      read.then(
        (value) => onResult(() => resolve(value)),
        (error) => onResult(() => reject(error)),
      );
    });
  }

  #beginBatch(): Batch {
    this.#growing = { deliveries: [], pending: 0 };
    queueMicrotask(() => {
      this.#growing = undefined;
    });
    this.#batches.push(this.#growing);
    this.#activate();
    return this.#growing;
  }

  #activate(): void {
    if (this.#isActive) return;
    this.#isActive = true;
    this.#transaction.activeReaders++;
    this.#deliverSoon();
  }

  #deliverSoon(): void {
    afterMicrotasks(() => this.#deliver());
    const { thread } = this.#transaction.cell.host;
    thread.touch();
    thread.nudge();
  }

  #deliver(): void {
    if (this.#batches[0]?.pending === 0) {
      const first = this.#batches.shift() as Batch;
      for (const [batch, onOvertaken] of this.#behind.splice(0)) if (batch !== first) onOvertaken();
      this.#beforeResults?.();
      for (const deliver of first.deliveries) deliver();
      this.#deliverSoon();
      return;
    }
    const { onIdle } = this;
    this.#isActive = false;
    this.#transaction.activeReaders--;
    this.onIdle = undefined;
    onIdle?.();
  }
}

/** An action's transaction, or an attempt of a step. */
export interface TableReader {
  readonly tableReads?: TableReads | undefined;
}
