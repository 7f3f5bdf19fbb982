import { createHash } from "node:crypto";
import type { ConflictPriority, ConflictType } from "../../coordination/conflicts/conflict.ts";
import type {
  ConflictRecord,
  ConflictState,
  EntryKind,
  InboxNote,
  LogEntry,
  OperationEntry,
  QuarantineNote,
  Resolution,
} from "../../coordination/conflicts/conflict-entry.ts";
import type { ChainHead } from "../../coordination/conflicts/log-chain.ts";
import { writeValue } from "../../coordination/conflicts/written-value.ts";
import type { StoredAudit } from "./store-api.ts";

/** An entry to be appended, with the quarantined data that goes with a conflict. */
export interface Append {
  readonly entry: LogEntry;
  /** Serialized value (`base/coordination/conflicts/written-value.ts`) to quarantine under the conflict's id. */
  readonly data?: string;
}

/** Selects conflicts; all given fields must match. */
export interface ConflictFilter {
  readonly agent?: string;
  readonly type?: ConflictType;
  /** Exactly this priority. */
  readonly priority?: ConflictPriority;
  readonly state?: ConflictState;
  /** From this time on, ms since the epoch. */
  readonly sinceMs?: number;
  /** Before this time, ms since the epoch. */
  readonly untilMs?: number;
  /** Only conflicts that this node recorded. Default: those of all nodes. */
  readonly own?: boolean;
  /** Default 100. */
  readonly limit?: number;
}

/** A conflict with its current state. */
export interface Conflict {
  readonly record: ConflictRecord;
  readonly state: ConflictState;
  /** The latest resolution entry. */
  readonly resolution?: Resolution;
  /** The node that recorded it, unless that is this node. */
  readonly elsewhere?: string;
}

/** The conflicts of one minute. */
export interface ConflictMinute {
  /** The middle of that minute, ms since the epoch. */
  readonly atMs: number;
  /** Includes those that a record only counts, in `alsoUnnamed`. */
  readonly count: number;
  /** The node that recorded them, unless that is this node. */
  readonly elsewhere?: string;
}

/** Quarantined data. */
export interface Held {
  readonly conflictId: string;
  readonly atMs: number;
  readonly bytes: number;
  /** The serialized value. */
  readonly data: string;
}

/** How much data is in quarantine. */
export interface HeldSums {
  readonly count: number;
  readonly bytes: number;
}

/** The logged result of an operation. */
export interface RecordedOperation extends OperationEntry {
  /** The node that recorded it, if that is another node of a shared store. */
  readonly elsewhere?: string;
}

/** External facts to verify a log against, in addition to its hash chain and signatures. */
export interface LogExpectation {
  /** Key fingerprints, one of which must have signed the log. Default: the key stored next to the log. */
  readonly signers?: readonly string[];
  /** The hash and position of the log's last entry at some earlier time. The log must still contain that entry. */
  readonly head?: ChainHead;
}

/** The result of verifying the whole log. */
export interface Verification {
  readonly ok: boolean;
  /** Entries that passed verification. */
  readonly entries: number;
  readonly head: ChainHead;
  /** Fingerprint of the key that signed the last entry; absent for an in-memory log. */
  readonly signer?: string | undefined;
  /**
   * Number of entries at the start of the log that were written unsigned. Changes to them are detected only if they
   * were made after the log was first signed.
   */
  readonly takenOver?: number | undefined;
  /** The chain of each node; absent for a single-node log. */
  readonly chains?: readonly (ChainHead & {
    readonly node: string;
    readonly signer?: string | undefined;
  })[];
  /** The first fault and its position. */
  readonly fault?: string;
  readonly elapsedMs: number;
}

/** A conflict with all its resolution and quarantine entries. */
export interface ConflictHistory extends Conflict {
  readonly resolutions: readonly Resolution[];
  readonly quarantine: readonly QuarantineNote[];
}

/**
 * The port for append-only conflict storage. Once {@link append} resolves, its entries survive a crash of the process.
 * Every implementation passes `test/support/conflict-log-contract.ts`.
 */
export interface ConflictLog {
  /**
   * Appends entries atomically and resolves when they are durable. Rejects if the write failed or its outcome is
   * unknown. To retry without duplicates, repeat the call with `after`, the length of the log before the write.
   */
  append(entries: readonly Append[], after?: number): Promise<ChainHead>;
  /** The head of the hash chain, which gives the length of the log. */
  head(): Promise<ChainHead>;
  /** Newest first. */
  list(filter: ConflictFilter): Promise<readonly Conflict[]>;
  /** How many conflicts match, whatever the filter's `limit`. */
  total(filter: ConflictFilter): Promise<number>;
  /** The conflicts of all nodes from `sinceMs` on, in no order. A minute may have several entries. */
  minutes(sinceMs: number): Promise<readonly ConflictMinute[]>;
  /** The conflict with this id, and its history. */
  get(conflictId: string): Promise<ConflictHistory | undefined>;
  /** Notes of inbox items, in order: of open items only, or of all. By default, those that this node wrote. */
  inbox(
    openOnly: boolean,
    writers?: InboxWriters,
    only?: InboxSelection,
  ): Promise<readonly InboxNote[]>;
  /** Quarantined data, newest first, without the data itself. */
  held(limit: number): Promise<readonly Omit<Held, "data">[]>;
  heldOf(conflictId: string): Promise<Held | undefined>;
  /** Deletes quarantined data; the log entries about it remain. */
  drop(conflictIds: readonly string[]): Promise<void>;
  /** How much is held. */
  heldSums(): Promise<HeldSums>;
  /** Ids of the quarantined data to evict to meet these limits: resolved conflicts only, oldest first. */
  surplus(maxCount: number, maxBytes: number): Promise<readonly string[]>;
  /** Operation results, newest first. */
  operations(limit: number): Promise<readonly RecordedOperation[]>;
  /** Audit entries of all meshes that share the log, or with `own` only this node's; newest first. */
  audits(limit: number, own?: boolean): Promise<readonly StoredAudit[]>;
  /** How many entries there are of a kind. */
  count(kind: EntryKind): Promise<number>;
  /** Verifies the whole hash chain. */
  verify(expected?: LogExpectation): Promise<Verification>;
  close(): Promise<void>;
}

/** The synchronous form of {@link ConflictLog}, for the thread that owns the file and for the in-memory log. */
export type ConflictFile = {
  readonly [Name in keyof ConflictLog]: (
    ...args: Parameters<ConflictLog[Name]>
  ) => Awaited<ReturnType<ConflictLog[Name]>>;
};

export const LOG_VERBS: readonly (keyof ConflictLog)[] = Object.freeze([
  "append",
  "head",
  "list",
  "total",
  "minutes",
  "get",
  "inbox",
  "held",
  "heldOf",
  "drop",
  "heldSums",
  "surplus",
  "operations",
  "audits",
  "count",
  "verify",
  "close",
]);

/** Serializes an entry. A conflict's record includes the hash of its quarantined data. */
export function entryText({ entry, data }: Append): string {
  if (data === undefined || entry.kind !== "conflict") return writeValue(entry);
  return writeValue({ ...entry, record: { ...entry.record, dataHash: dataHash(data) } });
}

/** SHA-256 of serialized quarantined data. */
export function dataHash(data: string): string {
  return createHash("sha256").update(data).digest("hex");
}

/** The data that these entries put into quarantine. */
export function heldBy(entries: readonly Append[]): Held[] {
  return entries.flatMap(({ entry, data }) => {
    if (data === undefined || entry.kind !== "conflict") return [];
    const { conflictId, atMs } = entry.record;
    return { conflictId, atMs, bytes: Buffer.byteLength(data), data };
  });
}

/** The ids to evict from `mayGo`, in order, so that the quarantine fits its limits. */
export function surplusOf(
  { count, bytes }: HeldSums,
  mayGo: readonly Omit<Held, "data">[],
  maxCount: number,
  maxBytes: number,
): readonly string[] {
  const surplus: string[] = [];
  for (const held of mayGo) {
    if (count - surplus.length <= maxCount && bytes <= maxBytes) break;
    surplus.push(held.conflictId);
    bytes -= held.bytes;
  }
  return surplus;
}

/** Builds a conflict's history; the last resolution gives its state. */
export function historyOf(
  record: ConflictRecord,
  resolutions: readonly Resolution[],
  quarantine: readonly QuarantineNote[],
): ConflictHistory {
  const resolution = resolutions[resolutions.length - 1];
  const state = resolution?.state ?? "open";
  return { record, state, ...(resolution && { resolution }), resolutions, quarantine };
}

/** The length of a {@link ConflictMinute}, ms. */
export const MINUTE_MS = 60_000;

/** Conflicts listed when no limit is given. */
export const DEFAULT_LIMIT = 100;

/** Wraps a synchronous log in the asynchronous interface. */
export function promised(file: ConflictFile): ConflictLog {
  return forwardingLog((verb, args) => Reflect.apply(file[verb], file, args));
}

/** A log whose methods all go to `call`. What that throws becomes a rejection. */
export function forwardingLog(
  call: (verb: keyof ConflictLog, args: unknown[]) => unknown,
): ConflictLog {
  return Object.fromEntries(
    LOG_VERBS.map((verb) => [verb, async (...args: unknown[]) => call(verb, args)]),
  ) as never;
}

/** Narrows a query of inbox notes, so that it does not read the inbox's history. */
export interface InboxSelection {
  /** Only the notes of this item. */
  readonly itemId?: string;
  /** Only the notes of items whose id is one of these, or continues one with a dash. None may begin with another. */
  readonly idPrefixes?: readonly string[];
  /** Only this many notes, the oldest. */
  readonly limit?: number;
}

/** In a shared store: the nodes whose inbox items are read, and the further nodes whose comments and decisions count. */
export interface InboxWriters {
  readonly openedBy: readonly string[];
  readonly changedBy: readonly string[];
}
