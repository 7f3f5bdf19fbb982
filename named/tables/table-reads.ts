import { afterMicrotasks } from "../../platform/scheduler.ts";

/** What {@link TableReads} needs of a `Transaction`. */
interface ReadingTransaction {
  activeReaders: number;
  readonly cell: { readonly host: { readonly thread: { touch(): void; nudge(): void } } };
}

/** A read whose result the code has not got. */
interface OpenRead {
  /** Undefined until the read has its result. */
  deliver: (() => void) | undefined;
  next: OpenRead | undefined;
}

/**
 * The reads that the code of one action, or of one step, awaits. A row may be in memory in one attempt and in the store in
 * the next. So that a replay takes the same path, reads end in order, each after the code has finished reacting to the
 * previous one, and before the code's next outcome.
 */
export class TableReads {
  /** Called once, when the code has reacted to all results so far. */
  onIdle: (() => void) | undefined = undefined;
  /** Whether the code is about to get a result, or still reacts to one. */
  #isDelivering = false;
  readonly #transaction: ReadingTransaction;
  #first: OpenRead | undefined = undefined;
  #last: OpenRead | undefined = undefined;

  constructor(transaction: ReadingTransaction) {
    this.#transaction = transaction;
  }

  get isOpen(): boolean {
    return this.#isDelivering || this.#first !== undefined;
  }

  /** Settles as `read` does, in its turn. Omit it for a row that is in memory. */
  add<T = void>(read?: Promise<T>): Promise<T> {
    const open: OpenRead = { deliver: undefined, next: undefined };
    if (this.#last === undefined) this.#first = open;
    else this.#last.next = open;
    this.#last = open;
    return new Promise((resolve, reject) => {
      if (read === undefined) this.#onResult(open, resolve as () => void);
      else
        read.then(
          (value) => this.#onResult(open, () => resolve(value)),
          (error) => this.#onResult(open, () => reject(error)),
        );
    });
  }

  #onResult(open: OpenRead, deliver: () => void): void {
    open.deliver = deliver;
    if (this.#isDelivering || open !== this.#first) return;
    this.#isDelivering = true;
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
    const open = this.#first;
    if (open?.deliver === undefined) {
      const { onIdle } = this;
      this.#isDelivering = false;
      this.#transaction.activeReaders--;
      this.onIdle = undefined;
      onIdle?.();
      return;
    }
    this.#first = open.next;
    if (open === this.#last) this.#last = undefined;
    open.deliver();
    this.#deliverSoon();
  }
}

/** An action's transaction, or an attempt of a step. */
export interface TableReader {
  readonly tableReads?: TableReads | undefined;
}
