import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Change, Transaction } from "../transaction.ts";
import type { Entry } from "./records.ts";

/** A period in which any change of the state is attributed to `steps`. */
interface Watch {
  readonly steps: Set<Entry>;
  /** The encoded state when the period began; undefined if that was the committed state, null if it has no encoding. */
  readonly before: Uint8Array | null | undefined;
}

/** What the attempts of a step have written. */
export interface StepWrites {
  /** The encoded state before and after each period in which the step changed it. */
  readonly states: [before: Uint8Array, after: Uint8Array][];
  readonly changes: Change[];
}

/**
 * Finds the steps that change their action's transaction, because those must run again in a replay. The action's own
 * code may also change the state while a step runs, and a step blamed for that would be repeated needlessly. So the
 * state is compared only over periods in which the action's own code cannot run: from a step's start or its use of
 * `ctx.state` to its next `await`, and for as long as a step runs alone.
 */
export class StepChanges {
  readonly #transaction: Transaction;
  readonly #codec: StateCodec;
  readonly #enclosing: () => readonly Entry[];
  /** The running steps, and whether each has changed something. */
  readonly #running = new Map<Entry, boolean>();
  readonly #writes = new Map<Entry, StepWrites>();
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
    // The step may change the state through a reference that the action has taken earlier.
    else if (this.#transaction.hasState) this.#watchUntilAwait([step, ...outer]);
  }

  /** Returns whether the attempt has changed the transaction. */
  end(step: Entry): boolean {
    if (this.#watch?.steps.has(step)) this.endWatch();
    const hasChanged = this.#running.get(step) === true;
    this.#running.delete(step);
    return hasChanged;
  }

  /** Returns and forgets what a step has written. Call it when the step has its outcome. */
  takeWrites(step: Entry): StepWrites | undefined {
    if (this.#watch?.steps.has(step)) this.endWatch();
    const writes = this.#writes.get(step);
    this.#writes.delete(step);
    return writes;
  }

  /** Call it for a change other than of the state: a send, a row, an event or the schedule. */
  onChange(change: Change): void {
    if (this.#running.size === 0) return;
    for (const step of this.#blame(this.#enclosing())) this.#writesOf(step).changes.push(change);
  }

  /** Call it before code gets or replaces the state. */
  onStateAccess(): void {
    if (this.#running.size === 0) return;
    const steps = this.#enclosing();
    if (steps.length === 0) this.endWatch();
    else if (this.#watch !== undefined) for (const step of steps) this.#watch.steps.add(step);
    else this.#watchUntilAwait(steps);
  }

  #watchUntilAwait(steps: readonly Entry[]): void {
    const watch = this.#beginWatch(steps);
    queueMicrotask(() => this.#watch === watch && this.endWatch());
  }

  /** Call it before the action's own code runs. */
  endWatch(): void {
    const watch = this.#watch;
    this.#watch = undefined;
    if (watch === undefined || this.#transaction.isOver) return;
    const { before } = watch;
    if (before === undefined && !this.#transaction.hasChangedState(this.#codec)) return;
    const after = this.#encode();
    if (before && after ? Buffer.compare(before, after) === 0 : before === after) return;
    for (const step of this.#blame(watch.steps))
      if (before !== null && after !== null) this.#addStates(step, before, after);
  }

  #addStates(step: Entry, before: Uint8Array | undefined, after: Uint8Array): void {
    const { states } = this.#writesOf(step);
    const latest = states.at(-1);
    const from =
      before ?? this.#codec.copyOf(this.#transaction.activation.committedState(), "state");
    if (latest !== undefined && Buffer.compare(latest[1], from) === 0) latest[1] = after;
    else states.push([from, after]);
  }

  #writesOf(step: Entry): StepWrites {
    return getOrCreate(this.#writes, step, () => ({ states: [], changes: [] }));
  }

  #beginWatch(steps: readonly Entry[]): Watch {
    const before = this.#transaction.hasState ? this.#encode() : undefined;
    this.#watch = { steps: new Set(steps), before };
    return this.#watch;
  }

  /** Returns those of the steps that are running. */
  #blame(steps: Iterable<Entry>): Entry[] {
    const running = [...steps].filter((step) => this.#running.has(step));
    for (const step of running) this.#running.set(step, true);
    return running;
  }

  #encode(): Uint8Array | null {
    try {
      return this.#codec.copyOf(this.#transaction.activation.state, "state");
    } catch {
      // The state cannot be encoded, which is allowed until the commit. No change can be detected in such a state.
      return null;
    }
  }
}
