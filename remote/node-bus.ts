import type { BucketRecord, BucketWrite, LeaseWritten } from "./lease-records.ts";

/** Puts parts one behind the other. */
export type Join = (parts: readonly Uint8Array[]) => Uint8Array;

/** What nodes need of whatever carries their words: at most once, in order, and one bucket of records for all. */
export interface NodeBus {
  /** Whether it carries anything at this moment. */
  readonly connected: boolean;
  /** Longest message that it carries, bytes. */
  readonly maxBytes: number;
  /**
   * Says something to whoever else listens at `subject`; nothing when nobody does, or nothing is carried. Nobody may
   * alter `bytes` in this turn of the event loop. `join` puts them, and what has to stand before them, ahead of more
   * that is said.
   */
  publish(subject: string, bytes: Uint8Array, join?: Join): void;
  /** `*` stands for one part of a subject. */
  subscribe(subject: string, listener: (bytes: Uint8Array, subject: string) => void): void;
  write(write: BucketWrite): Promise<LeaseWritten>;
  /** Hears of every record as it is, and of each change; resolves when all that stand now have been told. */
  watch(listener: RecordListener): Promise<void>;
  /** Keeps something under a name for whoever comes next; false when it could not be kept. */
  keep(name: string, bytes: Uint8Array): Promise<boolean>;
  /** What is kept under a name; undefined when nothing is, or cannot be had. */
  kept(name: string): Promise<Uint8Array | undefined>;
  /**
   * Puts an entry behind `after`, the last one of a log; 0 where it has none yet, undefined behind whatever is there.
   * `revision` is the number of the new one.
   */
  append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten>;
  /** The last entry of a log; undefined where it has none. Rejects when that cannot be known. */
  last(log: string): Promise<LogEntry | undefined>;
  /** All entries that a log has at this moment, in order, from number `from` on. Rejects when they cannot be had. */
  entries(log: string, from?: number): Promise<readonly LogEntry[]>;
  /** Lets go of the entries before this one. */
  forget(log: string, before: number): Promise<void>;
  close(): Promise<void>;
}

export interface LogEntry {
  readonly number: number;
  /** When it was written, by the clock of whatever keeps the log, ms. */
  readonly writtenMs: number;
  readonly bytes: Uint8Array;
}

export interface RecordListener {
  onEntry(key: string, value: BucketRecord, revision: number): void;
  /** Something stands there that no node of this mesh has written, or nothing any more. */
  onForeign(key: string, revision: number): void;
  /**
   * Of which bucket the records are that are told from now on: at first, and when it is another one, because the server
   * has lost the last. `madeMs` is when it was made, by the server's clock. Also when the same bucket has lost its last
   * writes: known revisions are void then too, and a record older than a known one is reported as foreign.
   */
  onBucket(madeMs: number): void;
  /** Records can be had again, all of them told; or no more. */
  onConnection(connected: boolean): void;
}
