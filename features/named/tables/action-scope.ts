import type { ByteString } from "../stores/ordered-keys.ts";
import { fromStore } from "../stores/store-outages.ts";
import type { NamedThread } from "../thread.ts";
import type { Transaction } from "../transaction.ts";
import type { TableScope } from "./agent-table.ts";
import type { RowWrites } from "./pending-rows.ts";

/** A running action's access to its tables, which ends with the action. */
export class ActionScope implements TableScope {
  readonly #thread: NamedThread;
  readonly #transaction: Transaction;

  constructor(thread: NamedThread, transaction: Transaction) {
    this.#thread = thread;
    this.#transaction = transaction;
  }

  get activation(): Transaction["activation"] {
    this.#transaction.checkOpen();
    return this.#transaction.activation;
  }

  get rowWrites(): RowWrites | undefined {
    return this.#transaction.rowWrites;
  }

  writeRow(key: ByteString, value: Uint8Array | undefined): void {
    this.#transaction.checkOpen();
    this.#transaction.writeRow(key, value);
  }

  async readStore<T>(read: () => Promise<T>): Promise<T> {
    const transaction = this.#transaction;
    transaction.waits.open++;
    try {
      return await fromStore(this.#thread, transaction.cell, () => {
        transaction.checkOpen();
        return read();
      });
    } finally {
      transaction.endWait();
    }
  }
}
