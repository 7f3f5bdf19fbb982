/** What an action has awaited. A `request` is a `ctx.ask`, `all` or `delegate`, or a call of a device. A `signal`
 * is the arrival of one, and a `receive` the wait for one. */
export type RunEntryType =
  | "step"
  | "tool"
  | "call"
  | "read"
  | "request"
  | "model"
  | "sleep"
  | "receive"
  | "signal"
  | "cancel";

/** A run that has not ended, or whose history is kept for another attempt. */
export interface RunSummary {
  /** The address of the run's agent, `kind:key`. */
  readonly agent: string;
  readonly id: string;
  readonly action: string;
  /**
   * A `retrying` run waits for its scheduled retry. A `failed` one waits for a replay, or for a call with the same
   * idempotency key.
   */
  readonly status: "open" | "retrying" | "failed" | "cancelled";
  /** When the run started, ms since the epoch. */
  readonly startedMs: number;
  /** Number of attempts that have ended with an error. `error` is a summary of the last error. */
  readonly failures: number;
  readonly error?: string;
  /** The run has been cancelled, and has not finished undoing its earlier steps. */
  readonly isCancelled?: true;
  /** Set while an open run is suspended: when it continues at the latest, ms since the epoch. */
  readonly wakeMs?: number;
  /** When its history may be deleted, ms since the epoch; absent if it waits for an operator. */
  readonly expiresMs?: number;
}

/** One thing that a run has awaited. */
export interface RunEntry {
  readonly type: RunEntryType;
  /** A step's or tool's name, `kind:key.action`, the names of signals, or the action that has cancelled the run. */
  readonly name: string;
  /** Number of steps and tools that this entry is nested in; 0 at the top level. */
  readonly depth: number;
  /** A step's `id`, which its function can pass to other systems as an idempotency key. */
  readonly id?: string;
  /** When the entry began, ms since the epoch. Without `endedMs` it is in progress, or was cut off. */
  readonly startedMs: number;
  readonly endedMs?: number;
  readonly attempts: number;
  /** The entry's result as text. `error` is a summary of its latest error. */
  readonly result?: string;
  readonly error?: string;
  /** For a `signal`: what has become of it. */
  readonly delivery?: "waiting" | "received" | "dead letter";
  /** For a `receive` that is waiting with a timeout: when that passes, ms since the epoch. */
  readonly timeoutAtMs?: number;
  /** Whether the run's next attempt reuses this outcome. If false, the entry runs again. */
  readonly isKept: boolean;
}

/** A run with its history. */
export interface RunDetails extends RunSummary {
  /** The run's arguments, as text. */
  readonly args: string;
  /** The agent that started the run, if an agent did. */
  readonly caller?: string;
  /** The `ctx.progress` of an open run, printed. */
  readonly progress?: string;
  /** The names of the signals that an open run waits for, if any. */
  readonly awaitedSignals?: readonly string[];
  /** The last 1,000 entries of the history, in the order in which they began. */
  readonly history: readonly RunEntry[];
  /** The number of earlier entries that `history` leaves out. */
  readonly omitted: number;
  /** When these details were read, ms since the epoch. */
  readonly shownMs: number;
}

/** Which runs to list. */
export interface RunQuery {
  /** A kind, or one agent as `kind:key`. Default: all. */
  readonly agent?: string | undefined;
  readonly status?: RunSummary["status"] | undefined;
  /** Maximum runs listed. Default 100. */
  readonly limit?: number | undefined;
}

/** The runs of all nodes. Methods reject with MESH_STORE, MESH_SECTOR_SILENT, and for an unknown id MESH_RUN_NOT_FOUND. */
export interface Runs {
  /** Lists runs, sorted by kind and key. Rejects with InvalidOptionError or MESH_UNKNOWN_KIND. */
  list(query?: RunQuery): Promise<RunSummary[]>;
  show(agent: string, id: string): Promise<RunDetails>;
  /**
   * Cancels a run, so that its `catch` can undo earlier steps, and resolves when the agent has been told. An open run
   * that has caught an earlier cancellation is interrupted again. One that has failed since is deleted instead.
   */
  cancel(agent: string, id: string): Promise<void>;
  /**
   * Starts another attempt of a run that is not open, and removes its dead letter. If the run has failed with
   * MESH_REPLAY_DIFFERS, that attempt accepts the change. Resolves when the agent has been told.
   */
  replay(agent: string, id: string): Promise<void>;
}
