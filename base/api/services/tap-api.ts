/** What a tap reports. Values are text, as `inspect` prints them. */

/** One turn of a tapped agent. */
export interface TappedTurn {
  readonly type: "turn";
  /** When it began, ms since the epoch. */
  readonly timeMs: number;
  /** From the call of its handler to its end, including what it awaited, ms. */
  readonly durationMs: number;
  /** `operation` is the `receive` of a cascade or another operation, and `act` is its act. */
  readonly kind: "tell" | "ask" | "timer" | "signal" | "operation" | "act";
  /** An agent's name, `outside`, or the id of an operation. */
  readonly from: string;
  readonly message: string;
  readonly end: TurnEnd;
  /** The first 20 messages and events that it sent. */
  readonly sent: readonly TappedSend[];
  /** The first 20 changes of its state. */
  readonly changes: readonly StateChange[];
  /** The sends and the changes beyond those; absent if there are none. */
  readonly moreSent?: number;
  readonly moreChanges?: number;
  /** The fields that are too large to compare, or are proxies. */
  readonly uncompared?: readonly string[];
  /** The turn was rolled back, so its changes did not last. */
  readonly isUndone?: true;
}

/** How a turn has ended. `text` is the answer, the conflict or the error. */
export interface TurnEnd {
  readonly outcome: "ready" | "conflict" | "refused" | "failed" | "later" | "stashed" | "put-back";
  readonly text?: string;
}

/** A message or an event of a tapped turn. */
export interface TappedSend {
  readonly kind: "tell" | "ask" | "delegate" | "emit";
  /** The receiver, or the event's name. A delegated task has none. */
  readonly to?: string;
  readonly message: string;
  /** It was refused, or its turn was rolled back before it left. */
  readonly isDropped?: true;
}

/** A changed field, such as `limits.high` or `window[3]`. A new one has no `before`, and a deleted one no `after`. */
export interface StateChange {
  readonly field: string;
  readonly before?: string;
  readonly after?: string;
  /** Instead of `before`, for a field in which many values have changed: their number. */
  readonly count?: number;
}

/** The answer of a turn that had returned `later`. */
export interface TappedAnswer extends Pick<TappedTurn, "timeMs" | "from" | "message" | "end"> {
  readonly type: "answer";
}

/** Turns that came faster than the tap could report them. */
export interface SkippedTurns {
  readonly type: "skipped";
  readonly turns: number;
}

/** The agent's worker was replaced, the agent moved, or the tap was not read for a minute. Turns may be missing. */
export interface TapGap {
  readonly type: "gap";
}

/** One report of a tap. */
export type TapEntry = TappedTurn | TappedAnswer | SkippedTurns | TapGap;
