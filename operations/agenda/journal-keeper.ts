import type { OperationJournal } from "../orchestrator/operation-journal.ts";
import type { AgendaKeeper } from "./agenda-store.ts";

/** Space for what an item has besides its payload, bytes. */
export const RECORD_ROOM_BYTES = 8192;

/** Keeps each item of a single node's agenda in its own record of the journal. */
export class JournalKeeper implements AgendaKeeper {
  readonly maxBytes: number;
  readonly #journal: OperationJournal;
  readonly #nextNumber: () => number;
  /** By key: the number of the item's record. */
  readonly #numbers = new Map<string, number>();

  /** `nextNumber` returns a number that no record of the journal has. */
  constructor(journal: OperationJournal, nextNumber: () => number, maxPayloadBytes: number) {
    this.maxBytes = maxPayloadBytes + RECORD_ROOM_BYTES;
    this.#journal = journal;
    this.#nextNumber = nextNumber;
  }

  /** Notes that the journal has an item under this number. */
  adopt(key: string, number: number): void {
    this.#numbers.set(key, number);
  }

  put(key: string, bytes: Uint8Array): void {
    const number = this.#numbers.get(key) ?? this.#nextNumber();
    this.#numbers.set(key, number);
    this.#journal.keep(number, bytes);
  }

  delete(key: string): void {
    const number = this.#numbers.get(key);
    if (number === undefined) return;
    this.#numbers.delete(key);
    this.#journal.forget(number);
  }

  written(): Promise<void> {
    return this.#journal.written();
  }
}
