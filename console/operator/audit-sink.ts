/** Where the audit log is written. */
import { randomBytes } from "node:crypto";
import {
  type ChainHead,
  EMPTY_CHAIN,
  extendChain,
} from "../../base/coordination/conflicts/log-chain.ts";
import type { AuditEntry, NumberedEntry } from "./audit-entry.ts";

/** Entries that a log without a file keeps. */
const MAX_IN_MEMORY = 1_000;

/** A destination for entries. A mesh without a data directory keeps them in memory only. */
export interface AuditSink {
  /** Appends an entry and returns its number. `isUrgent` asks for a sync before the logged action runs. */
  write(entry: AuditEntry, isUrgent: boolean): number;
  /** The newest matching entries, oldest first. */
  read(query: AuditQuery): Promise<NumberedEntry[]>;
  /** The log's id. */
  readonly log: string;
  readonly head: ChainHead;
  close(): void;
}

/** Keeps the latest entries in memory, chained like those on disk, for a mesh without a data directory. */
export class MemoryAudit implements AuditSink {
  readonly log: string = randomBytes(16).toString("hex");
  readonly entries: NumberedEntry[] = [];
  head: ChainHead = EMPTY_CHAIN;

  write(entry: AuditEntry): number {
    this.head = extendChain(this.head, JSON.stringify(entry));
    if (this.entries.push({ number: this.head.count, ...entry }) > MAX_IN_MEMORY)
      this.entries.shift();
    return this.head.count;
  }

  async read(query: AuditQuery): Promise<NumberedEntry[]> {
    return this.entries.filter((entry) => fits(entry.number, entry, query)).slice(-query.limit);
  }

  close(): void {}
}

/** A filter for audit entries. */
export interface AuditQuery {
  readonly who?: string | undefined;
  readonly what?: string | undefined;
  readonly outcome?: string | undefined;
  readonly number?: number | undefined;
  /** Only entries after this number. */
  readonly after?: number | undefined;
  /** Maximum number of entries; the newest are kept. */
  readonly limit: number;
}

/** Whether an entry matches the query. */
export function fits(number: number, entry: AuditEntry, query: AuditQuery): boolean {
  if (query.after !== undefined && number <= query.after) return false;
  if (query.number !== undefined) return number === query.number;
  if (query.what === undefined && entry.what === "checkpoint") return false;
  return (
    (query.who === undefined || entry.who === query.who) &&
    (query.what === undefined || entry.what === query.what) &&
    (query.outcome === undefined || entry.outcome === query.outcome)
  );
}
