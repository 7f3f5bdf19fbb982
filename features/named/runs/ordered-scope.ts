import type { ByteString } from "../stores/ordered-keys.ts";
import { ActionScope } from "../tables/action-scope.ts";
import type { NamedThread } from "../thread.ts";
import type { Transaction } from "../transaction.ts";
import { currentReads } from "./steps.ts";

/** The scope of `ctx.tables`, whose reads keep their order in a replay: see `TableReads`. */
export class OrderedScope extends ActionScope {
  readonly #transaction: Transaction;

  constructor(thread: NamedThread, transaction: Transaction) {
    super(thread, transaction);
    this.#transaction = transaction;
  }

  readMemory(onOvertaken: () => void): Promise<void> {
    return currentReads(this.#transaction).add(undefined, onOvertaken);
  }

  onRead(key: ByteString, value: Uint8Array | undefined): void {
    this.#transaction.run?.changes?.onRowRead(key, value);
  }

  override readStore<T>(read: () => Promise<T>, onOvertaken?: () => void): Promise<T> {
    return currentReads(this.#transaction).add(super.readStore(read), onOvertaken);
  }
}
