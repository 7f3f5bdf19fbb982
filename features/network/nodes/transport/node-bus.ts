import type { MessagingKind, SharedStoreKind } from "../../../../base/api/mesh/node-api.ts";
import type { BucketRecord, BucketWrite, LeaseWritten } from "../leases/lease-records.ts";

/** Concatenates byte arrays. */
export type Join = (parts: readonly Uint8Array[]) => Uint8Array;

/** Everything that connects the nodes: messaging, and the shared store. */
export interface NodeBus extends Messaging, SharedRecords {
  /** The server that carries the messages. Default "nats". */
  readonly messaging?: MessagingKind | undefined;
}

/** Ordered, at-most-once messages between nodes. */
export interface Messaging {
  readonly connected: boolean;
  /** Maximum message size, bytes. */
  readonly maxBytes: number;
  /**
   * Publishes to the other subscribers of `subject`. The message is dropped if there are none or the bus is
   * disconnected. `bytes` must not change during this event loop iteration. `join` puts `bytes`, with any headers
   * before them, in front of the rest of the message.
   */
  publish(subject: string, bytes: Uint8Array, join?: Join): void;
  /** The second token of `subject`, if it has one, must be `*`, which matches any token. */
  subscribe(subject: string, listener: (bytes: Uint8Array, subject: string) => void): void;
  close(): Promise<void>;
}

/** The shared store: one bucket of records, stored values, and logs. */
export interface SharedRecords {
  readonly sharedStore: SharedStoreKind;
  /**
   * Whether the store is usable. While false, the node continues without it. With PostgreSQL it stays true until the
   * node stops, because log operations wait out an outage.
   */
  readonly isStoreUp: boolean;
  /** Why the database refuses this node new connections or its statements; undefined while it does not. */
  refusal?(): string | undefined;
  /** How often other nodes have announced a write to the store. Absent if the store is in NATS itself. */
  readonly writesHeard?: number | undefined;
  /** Makes operations that wait out an outage fail instead, so that the node can stop. */
  stopWaiting?(): void;
  write(write: BucketWrite): Promise<LeaseWritten>;
  /** Reports every current record, then each change. Resolves once the current records have been reported. */
  watch(listener: RecordListener): Promise<void>;
  /** Stores a value under a name for any node to read. Resolves with false on failure. */
  keep(name: string, bytes: Uint8Array): Promise<boolean>;
  /** The value stored under a name; undefined if there is none. Rejects if the store is unavailable. */
  kept(name: string): Promise<Uint8Array | undefined>;
  /**
   * Lists the stored values, and then deletes those that `isObsolete` accepts, unless they were stored again meanwhile.
   * Rejects if the store is unavailable.
   */
  discardKept?: ((isObsolete: (name: string) => boolean) => Promise<void>) | undefined;
  /**
   * Appends an entry if the log's last entry is number `after`. Pass 0 for an empty log, or undefined to append
   * unconditionally. The result's `revision` is the new entry's number.
   */
  append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten>;
  /** The last entry of a log; undefined if it is empty. Rejects if the log is unavailable. */
  last(log: string): Promise<LogEntry | undefined>;
  /** The current entries of a log, in order, from number `from`. Rejects if the log is unavailable. */
  entries(log: string, from?: number): Promise<readonly LogEntry[]>;
  /** The logs with several entries, all older than `idleMs`. Rejects if the store is unavailable. */
  idleLogs?(idleMs: number): Promise<readonly string[]>;
  /** Deletes the entries before number `before`. */
  forget(log: string, before: number): Promise<void>;
  close(): Promise<void>;
}

export interface LogEntry {
  readonly number: number;
  /** When the entry was written, by the server's clock, ms. */
  readonly writtenMs: number;
  readonly bytes: Uint8Array;
}

export interface RecordListener {
  onEntry(key: string, value: BucketRecord, revision: number): void;
  /** The record was deleted, or holds something that no node of this mesh wrote. */
  onForeign(key: string, revision: number): void;
  /**
   * The server has lost its bucket or its last writes, so known revisions are void, and a record older than a known one
   * is reported as foreign. Also called once before the first record. `madeMs` is the creation time of the bucket that
   * the following records come from, by the server's clock.
   */
  onServerDataLoss(madeMs: number): void;
  /** Called with true once the records are available and have all been reported again, or false on disconnect. */
  onConnection(connected: boolean): void;
}
