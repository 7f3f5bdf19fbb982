/** Options of `mesh.freeze`. */
export interface FreezeOptions {
  /**
   * Path of the file to save the state to, or false to save none. Default: a new file in `frozen/` of the data
   * directory, or none without a data directory. State is saved only when the whole mesh is frozen.
   */
  readonly file?: string | false;
  /**
   * How long to wait for all workers to pause, ms. Default 10,000.
   *
   * A worker that is late is named and pauses at its next boundary, or is replaced by the watchdog. No state is saved
   * until a freeze reaches all workers.
   */
  readonly timeoutMs?: number;
}

/** The result of freezing a mesh or a part of it. */
export interface FreezeResult extends Frozen {
  /** Time from the request until every worker had paused, ms. */
  readonly barrierMs: number;
  /** Turns that are awaiting something; they continue after the thaw. */
  readonly suspended: number;
  /**
   * Outside agents that may still act at T; absent if there are none. They are the devices that did not confirm the
   * withdrawal of their acts before T or within 2 s, and the agents of `http` and `nats` adapters that have been sent a T.
   */
  readonly unstopped?: number;
  /** The saved state; undefined for a partial freeze, and while a worker is late. */
  readonly preserved?: Preserved;
}

/** A summary of a mesh snapshot's contents. */
export interface Preserved {
  /** The file; undefined if the mesh snapshot is only in this process's memory. */
  readonly file?: string;
  readonly bytes?: number;
  /** How long it took to write, ms. */
  readonly writeMs?: number;
  /** Saved states, without those of named agents. */
  readonly snapshots: number;
  /** The number of named agents by kind, whether active or stored. Only with `kinds` or `remoteKinds`. */
  readonly named?: Readonly<Record<string, number>>;
  /** Agents whose state is not saved: after a start from the file they begin with `init`. */
  readonly withoutSnapshot: number;
  /** Those of them that have had a turn. The others have only the state that `init` makes again. */
  readonly losingState: number;
  readonly messages: number;
  /** Events of `ctx.emit` that a listener has not finished. */
  readonly events: number;
  readonly timers: number;
  /** Spawned children. */
  readonly children: number;
  /**
   * Timers, spawned children and events that are not saved, because a child's behavior is not exported by an agent module
   * or custody is full. After a start from the file, a missing child is reported as `lost`.
   */
  readonly unkept: number;
  /** Operations that run or wait. A mesh that starts from the file resumes them. */
  readonly operations: number;
}

/** What is frozen, and since when. */
export interface Frozen {
  /** `all`, or the address of a sector, a cluster or an agent. */
  readonly scope: string;
  readonly sinceMs: number;
  /** Agents that get no turns. */
  readonly agents: number;
  /** Workers that have not paused yet; each pauses when its current turn yields. */
  readonly late: readonly LateWorker[];
  readonly file?: string;
  /** Set during the short pause for a backup or a live snapshot, which ends without a thaw. */
  readonly isForSnapshot?: true;
}

/** A worker that the freeze has not reached. */
export interface LateWorker {
  /** `worker-1` */
  readonly worker: string;
  /** The agent that is blocking it, if known. */
  readonly address?: string;
  /** How long the worker has been running without a point at which it could pause, ms. */
  readonly sinceMs: number;
}

/** The result of a thaw. */
export interface ThawResult {
  readonly scope: string;
  /** Agents that resume. Excludes those that are still frozen with another part or with the whole mesh. */
  readonly agents: number;
  /** How long it was frozen, ms. Its timers and TTLs are postponed by this time. */
  readonly stoodMs: number;
  /** Time from the request until every worker had resumed, ms. */
  readonly thawMs: number;
}

/** Describes the late workers for an error message. */
export function describeLateWorkers(late: readonly LateWorker[]): string {
  return late
    .map(({ worker, address, sinceMs }) => {
      const who = address === undefined ? "" : `, held up by ${address}`;
      return `${worker} has not reached a turn boundary for ${Math.round(sinceMs)} ms${who}`;
    })
    .join("; ");
}
