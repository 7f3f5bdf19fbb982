import type { OperationRequestFacts } from "../../actors/sending/shared-payloads.ts";
import { MeshError, PayloadTooLargeError } from "../../base/api/actor/errors.ts";
import { changes } from "../orchestrator/operation-plan.ts";
import {
  type AgendaItem,
  type AgendaRecord,
  encodeItem,
  eventKeyOf,
  isRecord,
  keyOf,
  type ScheduleMark,
  windowEndOf,
} from "./agenda-record.ts";

/** Maximum records of operations that wait or are remembered, and their total size in bytes. */
export const MAX_RECORDS = 10_000;
const MAX_BYTES = 64 * 1024 * 1024;

/** Where the agenda's items outlast the process: the journal, or the store that nodes share. */
export interface AgendaKeeper {
  /** Maximum size of an item, bytes. */
  readonly maxBytes: number;
  /** Begins to write an item. */
  put(key: string, bytes: Uint8Array): void;
  /** Begins to delete an item, if it is stored. */
  delete(key: string): void;
  /** Resolves when all changes so far are stored. Rejects if they cannot be. */
  written(): Promise<void>;
}

/** The agenda's items in memory, and in its keeper. */
export class AgendaStore {
  /** Undefined if nothing outlasts the process. */
  keeper: AgendaKeeper | undefined;
  readonly #items = new Map<string, { readonly item: AgendaItem; readonly bytes: number }>();
  #bytes = 0;

  get items(): AgendaItem[] {
    return Array.from(this.#items.values(), ({ item }) => item);
  }

  get records(): AgendaRecord[] {
    return this.items.filter(isRecord);
  }

  /** The items that a mesh snapshot has. */
  get lasting(): AgendaItem[] {
    return this.items.filter((item) => !isRecord(item) || !isUnbegunOccurrence(item));
  }

  recordOf(request: OperationRequestFacts): AgendaRecord | undefined {
    return this.#items.get(eventKeyOf(request))?.item as AgendaRecord | undefined;
  }

  markOf(schedule: string): ScheduleMark | undefined {
    return this.#items.get(schedule)?.item as ScheduleMark | undefined;
  }

  /** Whether a record would outlast the process. */
  isStored({ operation: { verb = "sync" }, schedule }: AgendaRecord): boolean {
    return this.keeper !== undefined && (schedule !== undefined || changes({ verb }));
  }

  /**
   * Adds the record of a new call. At the limit, it replaces the oldest record whose window has ended by `nowMs`. Throws
   * MESH_TOO_MANY_OPERATIONS if there is none, and PayloadTooLargeError.
   */
  add(record: AgendaRecord, nowMs: number): void {
    const length = this.checkedSizeOf(record);
    while (this.#items.size >= MAX_RECORDS || this.#bytes + length > MAX_BYTES) {
      const oldest = this.records.find(
        (each) => each.phase !== "waiting" && !each.schedule && windowEndOf(each) < nowMs,
      );
      if (oldest === undefined)
        throw new MeshError(
          "MESH_TOO_MANY_OPERATIONS",
          `at most ${MAX_RECORDS} operations with ${MAX_BYTES} bytes can wait at once; issue a shorter plan, or declare schedules`,
        );
      this.remove(oldest);
    }
    this.put(record);
  }

  /** The size of a record, bytes. Throws PayloadTooLargeError if it cannot be stored. */
  checkedSizeOf(record: AgendaRecord): number {
    const { length } = encodeItem(record);
    if (length > this.#maxBytes) throw new PayloadTooLargeError(length, this.#maxBytes);
    return length;
  }

  /** Adds or replaces an item. False, and nothing has changed, if it is too large. */
  put(item: AgendaItem): boolean {
    const bytes = encodeItem(item);
    if (bytes.length > this.#maxBytes) return false;
    this.adopt(item, bytes.length);
    // An occurrence is made again from its schedule, which the next release may have changed.
    const isKept = !isRecord(item) || (this.isStored(item) && !isUnbegunOccurrence(item));
    if (isKept) this.keeper?.put(keyOf(item), bytes);
    else this.keeper?.delete(keyOf(item));
    return true;
  }

  /** Takes an item of this many bytes that the keeper has already. */
  adopt(item: AgendaItem, bytes: number): void {
    const key = keyOf(item);
    this.#bytes += bytes - (this.#items.get(key)?.bytes ?? 0);
    this.#items.set(key, { item, bytes });
  }

  remove(item: AgendaItem): void {
    const key = keyOf(item);
    this.#bytes -= this.#items.get(key)?.bytes ?? 0;
    this.#items.delete(key);
    this.keeper?.delete(key);
  }

  /** Empties the memory, and leaves the keeper as it is. */
  clear(): void {
    this.#items.clear();
    this.#bytes = 0;
  }

  get #maxBytes(): number {
    return this.keeper?.maxBytes ?? MAX_BYTES;
  }
}

function isUnbegunOccurrence({ schedule, phase }: AgendaRecord): boolean {
  return schedule !== undefined && phase === "waiting";
}
