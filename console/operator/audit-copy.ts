import type { AuditStore, StoredAudit } from "../../api/services/store-api.ts";
import type { NumberedEntry } from "./audit-entry.ts";
import type { AuditSink } from "./audit-sink.ts";

/** Maximum missing entries copied to the store in a catch-up. */
const MAX_COPIED = 5_000;
/** Minimum interval between catch-up attempts, ms. */
const TRY_MS = 10_000;

/** An entry in the shared store, with the id of its log and its number in that log. */
export interface CopiedEntry extends NumberedEntry {
  readonly log: string;
}

/**
 * Replicates an audit log to the store that nodes share. The log on disk is authoritative: it is written first, and
 * entries that the store missed during an outage or a crash are read back from it.
 */
export class AuditCopy {
  readonly #source: AuditSink;
  readonly #store: AuditStore;
  readonly #nowMs: () => number;
  /** Whether the store has caught up. */
  #isCaughtUp = false;
  /** Entries written during a catch-up. */
  #held: CopiedEntry[] | undefined;
  #triedMs = Number.NEGATIVE_INFINITY;

  constructor(source: AuditSink, store: AuditStore, nowMs: () => number) {
    this.#source = source;
    this.#store = store;
    this.#nowMs = nowMs;
    this.#catchUp();
  }

  /** Forwards an entry that was just written. */
  add(entry: CopiedEntry): void {
    if (this.#isCaughtUp) this.#store.add(entry);
    else if (this.#held !== undefined) this.#held.push(entry);
    else if (this.#nowMs() - this.#triedMs >= TRY_MS) this.#catchUp();
  }

  #catchUp(): void {
    this.#triedMs = this.#nowMs();
    this.#begin().catch(() => {
      // The store is unreachable, which the mesh reports. A later entry triggers a retry.
      this.#held = undefined;
    });
  }

  async #begin(): Promise<void> {
    const [newest] = await this.#store.list(1, true);
    const held: CopiedEntry[] = [];
    this.#held = held;
    const last = numberIn(newest, this.#source.log);
    const missing = await this.#source.read({ after: last, limit: MAX_COPIED });
    const read = missing.at(-1)?.number ?? last;
    for (const entry of missing) this.#store.add({ log: this.#source.log, ...entry });
    for (const entry of held) if (entry.number > read) this.#store.add(entry);
    this.#held = undefined;
    this.#isCaughtUp = true;
  }
}

/** The number of a stored entry; 0 if it belongs to another log. */
function numberIn(stored: StoredAudit | undefined, log: string): number {
  const entry = stored?.entry as Partial<CopiedEntry> | undefined;
  return entry?.log === log && entry.number !== undefined ? entry.number : 0;
}
