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

/**
 * An agent that works, but gets at least as many messages as it finishes, and has ten or more that need at least ten
 * seconds. With five minutes of work, it is listed even while it catches up.
 */
export interface LaggingAgent {
  readonly address: string;
  /** Messages that wait. */
  readonly messages: number;
  /** The time that they need at its recent speed, ms. */
  readonly waitMs: number;
}

/** Accepted messages that a stop has neither finished nor kept. */
export interface DroppedMessages {
  readonly count: number;
  /** The numbers of the five agents that have lost the most. */
  readonly agents: Readonly<Record<string, number>>;
  /** The same as a sentence, with the ways to keep such messages. */
  readonly text: string;
}

/** The events of `ctx.emit` that a listener has not finished. */
export interface EventBacklog {
  /** Their number, the number of their agents, and the size of the whole backlog. */
  readonly waiting: number;
  readonly agents: number;
  readonly bytes: number;
  /** The oldest, and the time since it was emitted. */
  readonly oldest: { readonly agent: string; readonly name: string; readonly ageMs: number };
  /** The number of agents whose next event a listener has failed on. */
  readonly failing: number;
  /** The text of the error of the oldest such event. */
  readonly error?: string;
  /** Calls of listeners that have failed since the start. */
  readonly failures: number;
  /** False while the events wait for the app to add a listener. */
  readonly hasListener: boolean;
  /** `ctx.emit` refuses the turns of agents that have a backlog. */
  readonly isFull: boolean;
}

/** The backlogs of this node, and the events that wait on any node. */
export interface BacklogStatus {
  /** Absent while no event waits. In the status of several nodes, it is the sum of `eventsByNode`. */
  readonly events?: EventBacklog;
  /** With several nodes: the backlog of each node that has one. Another node's figures are about a second old. */
  readonly eventsByNode?: readonly (EventBacklog & { readonly node: string })[];
  /** Present once a stop has dropped messages. */
  readonly droppedAtStop?: DroppedMessages;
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
  /** Agents that fall behind: their number, and the ten with the most work. Absent when there are none. */
  readonly lagging?: { readonly count: number; readonly agents: readonly LaggingAgent[] };
  /** Turns that have awaited something for five seconds or more: their number, and the ten oldest. Absent when there are none. */
  readonly longTurns?: {
    readonly count: number;
    readonly agents: readonly { readonly address: string; readonly sinceMs: number }[];
  };
}
