import type { MessageName } from "../../mailbox/journal-entry.ts";

/** What counts against a message if the process ends while this note is in the file of attempts. */
export interface AttemptNote extends MessageName {
  /** Deaths during its turn. */
  readonly deaths: number;
  /** Deaths after its turn, which undid that turn. What the turn sent may have caused them. */
  readonly lateDeaths: number;
}

/** The open file of attempts, and the notes at its first places; cloneable. */
export interface AttemptPlan {
  readonly descriptor: number;
  readonly notes: readonly AttemptNote[];
}
