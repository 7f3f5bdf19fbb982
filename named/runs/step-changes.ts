import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";
import { digestOf, type Entry } from "./records.ts";

/** A period in which any change of the state is attributed to `steps`. */
interface Watch {
  readonly steps: Set<Entry>;
  /** A digest of the state when the period began; undefined if that was the committed state. */
  readonly before: unknown;
}

/**
 * Finds the steps that change their action's transaction, because those must run again in a replay. The action's own
 * code may also change the state while a step runs, and a step blamed for that would be repeated needlessly. So the
 * state is compared only over periods in which the action's own code cannot run: from a step's use of `ctx.state` to
 * its next `await`, and from the start of a step that runs alone.
 */
export class StepChanges {
  readonly #transaction: Transaction;
  readonly #codec: StateCodec;
  readonly #enclosing: () => readonly Entry[];
  /** The running steps, and whether each has changed something. */
  readonly #running = new Map<Entry, boolean>();
  #watch: Watch | undefined;

  /** `enclosing` gives the steps that the running code is inside of. */
  constructor(transaction: Transaction, codec: StateCodec, enclosing: () => readonly Entry[]) {
    this.#transaction = transaction;
    this.#codec = codec;
    this.#enclosing = enclosing;
  }

  /** Call it before an attempt of a step. `outer` are the steps that it is inside of. */
  begin(step: Entry, outer: readonly Entry[]): void {
    this.endWatch();
    const isAlone = [...this.#running.keys()].every((each) => outer.includes(each));
    this.#running.set(step, false);
    if (isAlone) this.#beginWatch([step, ...outer]);
  }

  /** Returns whether the attempt has changed the transaction. */
  end(step: Entry): boolean {
    if (this.#watch?.steps.has(step)) this.endWatch();
    const hasChanged = this.#running.get(step) === true;
    this.#running.delete(step);
    return hasChanged;
  }

  /** Call it for a change other than of the state: a send, a row, an event or the schedule. */
  onChange(): void {
    if (this.#running.size > 0) this.#blame(this.#enclosing());
  }

  /** Call it before code gets or replaces the state. */
  onStateAccess(): void {
    if (this.#running.size === 0) return;
    const steps = this.#enclosing();
    if (steps.length === 0) this.endWatch();
    else if (this.#watch !== undefined) for (const step of steps) this.#watch.steps.add(step);
    else {
      const watch = this.#beginWatch(steps);
      queueMicrotask(() => this.#watch === watch && this.endWatch());
    }
  }

  /** Call it before the action's own code runs. */
  endWatch(): void {
    const watch = this.#watch;
    this.#watch = undefined;
    if (watch === undefined || this.#transaction.isOver) return;
    const hasChanged =
      watch.before === undefined
        ? this.#transaction.hasChangedState(this.#codec)
        : watch.before !== this.#digest();
    if (hasChanged) this.#blame(watch.steps);
  }

  #beginWatch(steps: readonly Entry[]): Watch {
    const before = this.#transaction.hasState ? this.#digest() : undefined;
    this.#watch = { steps: new Set(steps), before };
    return this.#watch;
  }

  #blame(steps: Iterable<Entry>): void {
    for (const step of steps) if (this.#running.has(step)) this.#running.set(step, true);
  }

  #digest(): unknown {
    const codec = this.#codec;
    try {
      return digestOf(codec.view(codec.encode(this.#transaction.activation.state, "state")));
    } catch {
      // The state cannot be encoded, which is allowed until the commit. No change can be detected in such a state.
      return null;
    }
  }
}
