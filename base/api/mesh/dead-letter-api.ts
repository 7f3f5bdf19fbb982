export type DeadLetterReason =
  | "mailbox-full"
  | "dropped-oldest"
  | "expired"
  | "stopped"
  | "quarantined"
  | "poison"
  | "unknown-actor"
  | "undecodable"
  | "mesh-stopping"
  | "capability"
  | "circuit-open"
  /** A `volatile` message whose worker died. */
  | "volatile"
  /** The message's sender is revoked, or does not run on the thread that sent it (see {@link MeshOptions.trust}). */
  | "untrusted"
  /** The message was for an agent whose keys are revoked. */
  | "revoked"
  /** The receiving agent called `refuse`, and no caller was waiting for an answer. */
  | "refused"
  /**
   * A one-way call was sent to a service, and its answer was lost. Or a crash cut off the `later` of a turn that had changed or
   * sent something. A replay may repeat that.
   */
  | "uncertain"
  /** Its turn threw or was cut short by a restart, a stop or a `kill`. A stored state has none of its changes, unless its `later` has failed. */
  | "failed"
  /** It waited on a node that was cut off, while its sender moved on to another node, or a later, stored message of its sender did not wait for it. */
  | "overtaken"
  /**
   * A listener of `ctx.emit` has refused an event, has failed on it for 24 hours, or was removed. `target` is the event's agent,
   * and `message` is the event. A replay passes it to that listener, or if that is gone to all.
   */
  | "listener-failed";

export interface DeadLetter {
  readonly id: number;
  /** Name of the node that holds the letter; ids are per node. Absent in a single-process mesh. */
  readonly node?: string;
  readonly atMs: number;
  readonly reason: DeadLetterReason;
  readonly target: string;
  /** If the target is a child: its fixed ancestor. Absent for a letter that was stored before a restart. */
  readonly childOf?: string;
  readonly sender: string | undefined;
  readonly sequence: number;
  readonly priority: number;
  /** The decoded message, if it is still stored and can be decoded. */
  readonly message: unknown;
  /** For `listener-failed`: the text of the listener's last error. */
  readonly error?: string;
  /** Present when the message was durable: the letter is stored, and is listed again after a restart, with a new id. */
  readonly durable?: true;
  /** Present when the caller was told that this call timed out or was aborted, and so may have repeated it. */
  readonly callerGaveUp?: true;
  /** If a workflow failed: the id of its run, which a replay of this letter continues. */
  readonly run?: string;
  /** For a signal that its run has not received: the id of that run, which alone a replay of this letter can reach. */
  readonly signalRun?: string;
  /** Present when the call's arguments are in the store instead of `message`, because they are large or the dead letters
   * are many. A replay reads them from there. */
  readonly hasLargeArguments?: true;
}

/** Selects the dead letters that match all of its fields. It needs at least one. */
export interface DiscardFilter {
  readonly id?: number;
  readonly reason?: DeadLetterReason;
  /** An address, `lamp:*` for a kind, or a cluster, group or role of the tree. A name of the tree includes its agents' children. */
  readonly target?: string;
  /** The node that holds the letters. Default: this node for an `id`, and otherwise all. */
  readonly node?: string;
  /** Instead of the other fields: selects every letter. */
  readonly all?: boolean;
}

export interface DeadLetters {
  /** Lists the dead letters, newest first. */
  list(options?: {
    readonly reason?: DeadLetterReason;
    readonly target?: string;
    readonly limit?: number;
  }): readonly DeadLetter[];
  /** Counts by reason, since the start and in the current window. With `node`, for this node only. */
  summary(of?: "mesh" | "node"): {
    readonly total: Readonly<Record<DeadLetterReason, number>>;
    readonly window: Readonly<Record<DeadLetterReason, number>>;
    readonly windowMs: number;
    /** The letters that named agents' one-way calls, scheduled calls, signals and runs have now. */
    readonly failedCalls: {
      readonly count: number;
      /** Those whose call has moved from memory to the store. */
      readonly inStore: number;
      /** A node has reached their limit. It refuses one-way calls to the agents that have such a letter there. */
      readonly isFull: boolean;
    };
  };
  /**
   * Resends a dead letter to its target. True if it was accepted, which removes it from the list. For another node's
   * letter pass that node's name; MESH_NODE_SILENT if it does not answer. A durable letter is sent durably and at most
   * once, even across a crash. If the journal cannot be written (MESH_JOURNAL_DISK), the letter stays.
   * On several nodes, a replay that is not confirmed within a minute rejects with MESH_CALL_UNCERTAIN, and continues.
   *
   * A durable letter is sent from outside the mesh, with its priority and without a TTL. If it is refused at once, for
   * example by a full mailbox, the result is false and the letter stays; if it dies later, it becomes a new letter. A
   * letter that cannot be decoded, or was for a spawned child of an earlier run, cannot be replayed.
   */
  replay(id: number, node?: string): Promise<boolean>;
  /**
   * Replays the dead letters that match a filter, oldest first, and at most `limit` (default: all). Unless the filter
   * has a `reason`, it leaves out the calls whose caller was told that they timed out or were aborted, and `leftOut`
   * counts them. `remaining` counts the other letters that stay in the list. Rejects with InvalidOptionError, or as `replay` does.
   */
  replayAll(filter?: {
    readonly reason?: DeadLetterReason;
    /** An address, `lamp:*` for a kind, or a cluster, group or role of the tree. */
    readonly target?: string;
    readonly node?: string;
    readonly limit?: number;
  }): Promise<{ readonly replayed: number; readonly remaining: number; readonly leftOut?: number }>;
  /**
   * Durably deletes the dead letters that match a filter, with their arguments. `remaining` counts those that stay: a
   * letter that is being replayed, and that of a failed run, which ends with `runs.replay` or `runs.cancel`. Rejects with
   * InvalidOptionError, MESH_STOPPED, MESH_JOURNAL_DISK or MESH_NODE_SILENT.
   */
  discard(
    filter: DiscardFilter,
  ): Promise<{ readonly discarded: number; readonly remaining: number }>;
}
