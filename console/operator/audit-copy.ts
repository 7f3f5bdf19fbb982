import type { AuditStore, StoredAudit } from "../../base/api/services/store-api.ts";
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
export function auditCopy(
  source: AuditSink,
  store: AuditStore,
  nowMs: () => number,
): (entry: CopiedEntry) => void {
  /** Whether the store has caught up. */
  let isCaughtUp = false;
  /** Entries written during a catch-up. */
  let pending: CopiedEntry[] | undefined;
  let triedMs = Number.NEGATIVE_INFINITY;
  catchUp();

  function catchUp(): void {
    triedMs = nowMs();
    begin().catch(() => {
      // The store is unreachable, which the mesh reports. A later entry triggers a retry.
      pending = undefined;
    });
  }

  async function begin(): Promise<void> {
    const [newest] = await store.list(1, true);
    const held: CopiedEntry[] = [];
    pending = held;
    const last = numberIn(newest, source.log);
    const missing = await source.read({ after: last, limit: MAX_COPIED });
    const read = missing.at(-1)?.number ?? last;
    for (const entry of missing) store.add({ log: source.log, ...entry });
    for (const entry of held) if (entry.number > read) store.add(entry);
    pending = undefined;
    isCaughtUp = true;
  }

  /** Forwards an entry that was just written. */
  return function add(entry: CopiedEntry): void {
    if (isCaughtUp) store.add(entry);
    else if (pending !== undefined) pending.push(entry);
    else if (nowMs() - triedMs >= TRY_MS) catchUp();
  };
}

/** The number of a stored entry; 0 if it belongs to another log. */
function numberIn(stored: StoredAudit | undefined, log: string): number {
  const entry = stored?.entry as Partial<CopiedEntry> | undefined;
  return entry?.log === log && entry.number !== undefined ? entry.number : 0;
}
