/** An agent whose messages wait, and of which none has finished for ten seconds, or for three of its usual turns. */
export interface StalledAgent {
  /** The agent, or the sector whose calls wait for a row. */
  readonly address: string;
  /** Messages that wait. */
  readonly messages: number;
  /** Time without progress, ms. */
  readonly sinceMs: number;
  /** The agents that it awaits, its own description (`ctx.waitsFor`), or what else is in its way. */
  readonly waitsFor: string;
}

/** The backlogs of this node. */
export interface BacklogStatus {
  /** The messages that wait beyond their mailboxes; absent when there are none. */
  readonly overflow?: {
    readonly messages: number;
    readonly bytes: number;
    /** The option `overflowBytes`. */
    readonly limitBytes: number;
    /** Messages for agents that are behind are being refused. */
    readonly isFull: boolean;
  };
  /** Agents that make no progress, and the first ten; absent when there are none. */
  readonly stalled?: { readonly count: number; readonly agents: readonly StalledAgent[] };
}
