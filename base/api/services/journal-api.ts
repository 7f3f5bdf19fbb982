/** A disk whose syncs take this long is reported as slow, ms. */
export const SLOW_SYNC_MS = 250;

/** The status of the journal, which stores durable messages and states. */
export interface JournalStatus {
  /** `failing`: the disk cannot be written, and nothing durable is accepted until it can. */
  readonly state: "running" | "failing" | "stopped";
  /** Why it is failing. */
  readonly error?: string;
  /** Number of this run of the mesh on its data directory, from 1. */
  readonly run: number;
  /** Batches written by this run; each waits for the disk once. */
  readonly batches: number;
  /** Size of all segments, rounded up to whole KiB. */
  readonly bytes: number;
  /** The usual time of the disk's last three syncs, or that of the running sync if it is longer, ms. */
  readonly syncMs?: number;
  /**
   * What a day at the rate of the last ten minutes writes, bytes. On Linux this counts all files of the process, in whole
   * pages; elsewhere only the journal.
   */
  readonly bytesPerDay?: number;
  /** What this run recovered at its start. */
  readonly restored: JournalRestored;
}

/** What a mesh found in its journal when it started. */
export interface JournalRestored {
  /** Agents that came back with their state. */
  readonly agents: number;
  /** Messages that were delivered again. */
  readonly messages: number;
  /** Operations that were resumed. */
  readonly operations: number;
  /** Time that reading took, ms. */
  readonly elapsedMs: number;
  /** Bytes of a partly written batch, which had not been acknowledged. */
  readonly tornBytes: number;
  /** The previous run stopped gracefully; true if there was none. */
  readonly cleanly: boolean;
}

/** `mesh.journal`: undefined on a mesh without a `dataDir`. */
export interface Journal {
  status(): JournalStatus;
  /** Resolves when everything submitted so far is on disk; rejects with MESH_JOURNAL_DISK if the write fails. */
  flushed(): Promise<void>;
}
