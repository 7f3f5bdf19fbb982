/** An agent with waiting messages that has finished none for ten seconds, or for three times its usual turn. */
export interface StalledAgent {
  /** The agent's address, or that of a sector whose calls wait for room to load their named agents. */
  readonly address: string;
  /** Messages that wait. */
  readonly messages: number;
  /** Time without progress, ms. */
  readonly sinceMs: number;
  /** What blocks the agent: the agents that it awaits, its own description (`ctx.waitsFor`), or another cause. */
  readonly waitsFor: string;
}

/** The backlogs of this node. */
export interface BacklogStatus {
  /** The messages that wait because their mailboxes are full; absent when there are none. */
  readonly overflow?: {
    readonly messages: number;
    readonly bytes: number;
    /** The option `overflowBytes`. */
    readonly limitBytes: number;
    /** Messages for agents that are behind are being refused. */
    readonly isFull: boolean;
  };
  /** Agents that make no progress: their number, and the first ten. Absent when there are none. */
  readonly stalled?: { readonly count: number; readonly agents: readonly StalledAgent[] };
}
