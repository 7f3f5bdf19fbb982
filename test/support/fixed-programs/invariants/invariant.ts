import type { Entry, History } from "../history.ts";

export interface Verdict {
  /** Reports a violation. The story is about the messages of `involved`. */
  fail(text: string, ...involved: Entry[]): void;
  /** Counts a situation in which the invariant could have failed. */
  saw(situation: string): void;
}

export interface Invariant {
  name: string;
  /** The situations that the seeds must produce between them, or the check proves nothing. */
  needs: readonly string[];
  check(history: History, verdict: Verdict): void;
}
