import type { Departures } from "./departures.ts";
import type { Operation } from "./operation.ts";
import type { Entry } from "./stored/records.ts";

/** The hooks by which a run's top-level history reports to the run. The histories inside steps and tools have none. */
export interface Supervision {
  /**
   * Fails the run because the code has not asked for `missing`, an effect of an earlier attempt. `instead` is what the
   * code asks for now.
   */
  depart(missing: Entry, instead: Operation | undefined): void;
  /**
   * Fails the run because the code asks for a step whose stored outcome may be another step's. See {@link
   * Departures.isAmbiguous}.
   */
  departAmbiguous(step: Operation): void;
  /** Fails the run because the code asks for an operation whose entry another one has taken. See `Run.displaced`. */
  departDisplaced(operation: Operation): void;
  readonly departures: Departures;
  /** Called when an interruption is written to the history. Returns the name for the interruption's entry. */
  onInterrupted(isFinal: boolean): string;
  /**
   * Begins to stop the work that must end before an interruption, such as children, and returns whether all of it has
   * ended. If not, the run calls `continue` when it has.
   */
  mayInterrupt(): boolean;
  /** Called before the action gets the outcome of an earlier attempt. */
  onReplayed(entry: Entry): void;
  /** Called before the action gets an outcome that no earlier attempt had. */
  onNewOutcome(): void;
  /** Called when the action has all outcomes so far, and waits. */
  onWaiting(): void;
  /** Whether the action listens to `ctx.signal`, and so notices an interruption even if it awaits no operation. */
  isListening(): boolean;
  abortSignal(error: unknown): void;
}
