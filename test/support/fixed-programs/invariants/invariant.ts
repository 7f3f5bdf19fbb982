import type { Stamp } from "../entry-log.ts";
import type { History } from "../history.ts";

export interface Verdict {
  /** Reports a violation. The story is about the messages of `involved`. */
  fail(text: string, ...involved: Stamp[]): void;
  /** Counts a situation in which the invariant could have failed. */
  saw(situation: string): void;
}

export interface Invariant<Log = History> {
  name: string;
  /** The situations that the seeds must produce between them, or the check proves nothing. */
  needs: readonly string[];
  check(history: Log, verdict: Verdict): void;
}
