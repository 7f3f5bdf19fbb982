/** What an action has awaited. A `request` is a `ctx.ask`, `all` or `delegate`, or a call of a device. */
export type RunEntryType =
  | "step"
  | "tool"
  | "call"
  | "read"
  | "request"
  | "model"
  | "sleep"
  | "cancel";

/** A run that has not ended, or whose history is kept for another attempt. */
export interface RunSummary {
  /** `kind:key` */
  readonly agent: string;
  readonly id: string;
  readonly action: string;
  /** A `retrying` run waits for its scheduled call. A `failed` one waits for a replay, or a repeat of its key. */
  readonly status: "open" | "retrying" | "failed" | "cancelled";
  /** ms since the epoch. */
  readonly startedMs: number;
  /** Attempts that have ended with an error, and a summary of the last one. */
  readonly failures: number;
  readonly error?: string;
  /** It has been cancelled, and has not finished compensating. */
  readonly isCancelled?: true;
  /** Set while an open run is suspended: when it continues at the latest, ms since the epoch. */
  readonly wakeMs?: number;
  /** When its history may be deleted, ms since the epoch; absent if it waits for an operator. */
  readonly expiresMs?: number;
}

/** One thing that a run has awaited. */
export interface RunEntry {
  readonly type: RunEntryType;
  /** A step's or tool's name, `kind:key.action`, or the action that has cancelled the run. */
  readonly name: string;
  /** 0, or the number of steps and tools that it is inside of. */
  readonly depth: number;
  /** What a step has passed to other systems. */
  readonly id?: string;
  /** ms since the epoch; without `endedMs` it is in progress, or was cut off. */
  readonly startedMs: number;
  readonly endedMs?: number;
  readonly attempts: number;
  /** Its result, printed, or a summary of its latest error. */
  readonly result?: string;
  readonly error?: string;
  /** The next attempt gets this outcome again. Otherwise it runs again. */
  readonly isKept: boolean;
}

/** A run with its history. */
export interface RunDetails extends RunSummary {
  /** Its arguments, printed. */
  readonly args: string;
  /** The agent that called it, if one did. */
  readonly caller?: string;
  /** The `ctx.progress` of an open run, printed. */
  readonly progress?: string;
  /** In the order in which they began: the last 1,000. */
  readonly history: readonly RunEntry[];
  /** The number of earlier entries. */
  readonly omitted: number;
  /** When it was read, ms since the epoch. */
  readonly shownMs: number;
}

/** Which runs to list. */
export interface RunQuery {
  /** A kind, or one agent as `kind:key`. Default: all. */
  readonly agent?: string | undefined;
  readonly status?: RunSummary["status"] | undefined;
  /** Default 100. */
  readonly limit?: number | undefined;
}

/** The runs of all nodes. Methods reject with MESH_STORE, MESH_SECTOR_SILENT, and for an unknown id MESH_RUN_NOT_FOUND. */
export interface Runs {
  /** By kind and key. Rejects with InvalidOptionError or MESH_UNKNOWN_KIND. */
  list(query?: RunQuery): Promise<RunSummary[]>;
  show(agent: string, id: string): Promise<RunDetails>;
  /**
   * Cancels a run, so that its `catch` can compensate, and resolves when the agent has been told. A run that has
   * failed again after its cancellation is deleted instead.
   */
  cancel(agent: string, id: string): Promise<void>;
  /** Starts another attempt of a run that is not open, and resolves when the agent has been told. */
  replay(agent: string, id: string): Promise<void>;
}
