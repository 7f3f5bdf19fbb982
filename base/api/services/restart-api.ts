/** Options of `mesh.restart`. */
export interface RestartOptions {
  /**
   * By default the agents continue from their last snapshots, and those without one start with `init`. False erases the
   * stored states, and starts every agent with `init`.
   */
  readonly keepState?: boolean;
  /**
   * Undo a restart of the same address, by its `resetId`: the agents that it reset restart with the states they had
   * before. The copies are in the workers' memory, so they end with the worker; each worker keeps those of its last
   * 100 restarts, up to `custodyBytes` in all. Rejects with MESH_NO_RESET when they are gone.
   *
   * With a `dataDir`, named agents can also be restored for a day after those copies are gone, as after a restart of
   * the process.
   */
  readonly restore?: string;
  /**
   * With `restore`, for named agents that have changed since their reset: true leaves them as they are, and lists them
   * in `skipped`. False overwrites them. By default they are overwritten while their worker still has its copy, and
   * skipped afterwards.
   */
  readonly skipChanged?: boolean;
}

/** What `mesh.restart` did. */
export interface RestartResult {
  /** The agents that have started again. */
  readonly restarted: number;
  /** The agents whose `init` or `restore` has failed: their number, and one of them with its error. Absent if there are none. */
  readonly failed?: { readonly count: number; readonly address: string; readonly error: string };
  /** Stored states that were deleted, or replaced by `restore`. Absent in a mesh without a `dataDir`. */
  readonly statesReset?: number;
  /** Pass it as {@link RestartOptions.restore} to bring those states back. Absent when there were none. */
  readonly resetId?: string;
  /** Stored states that `restore` brought back. */
  readonly statesRestored?: number;
  /** The named agents that `restore` left as they are, because they have changed since. Absent if there are none. */
  readonly skipped?: readonly string[];
}
