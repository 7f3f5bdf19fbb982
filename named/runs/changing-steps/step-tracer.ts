/** Reports which step's code the thread runs, after an `await` or in a callback. */
import { createHook } from "node:async_hooks";
import type { Entry } from "../stored/records.ts";

/** After this many callbacks, the traces of dead agents are ended. Their steps may never return. */
const SWEEP_CALLBACKS = 100_000;

/** The part of a run that follows its steps. `entries` are a step and its enclosing steps. */
export interface StepObserver {
  /** Code of a step is about to run. */
  onEnter(entries: readonly Entry[]): void;
  /** Code of a step is running, possibly without an `onEnter`. It must not use the codec's scratch buffer. */
  onSeen(entries: readonly Entry[]): void;
  /** A step's callback has returned. */
  onReturn(): void;
  /** Code outside the run's steps is about to run. */
  onLeave(): void;
  /** Ends its trace if a restart or a stop has ended its agent. */
  closeIfDead(): void;
}

/** The step that some code is inside of. */
export interface TracedScope {
  readonly run: { readonly changes: StepObserver | undefined };
  readonly entries: readonly Entry[];
}

/** One for each thread. Its hooks slow every promise of the thread, so they are enabled only while a run needs them. */
export class StepTracer {
  /** The scope of the running code. */
  readonly scopeNow: () => TracedScope | undefined;
  /** The scopes of the callbacks in progress, because one may call another. */
  readonly #stack: (TracedScope | undefined)[] = [];
  readonly #callbacks = createHook({
    before: () => this.enter(this.scopeNow()),
    after: () => this.exit(),
  });
  /**
   * Node announces no continuation of an `await` that began before the hooks were enabled. Such code is noticed at its
   * end, when it awaits again or returns.
   */
  readonly #promises = createHook({
    init: () => this.#notice(),
    promiseResolve: () => this.#notice(),
  });
  /** The observers that have had an `onSeen` since the last callback. */
  readonly #noticed = new Set<StepObserver>();
  readonly #traced = new Set<StepObserver>();
  #untilSweep = SWEEP_CALLBACKS;
  #lateTraces = 0;
  #latest: StepObserver | undefined;

  constructor(scopeNow: () => TracedScope | undefined) {
    this.scopeNow = scopeNow;
  }

  /** Starts a trace, and returns the function that ends it. `isLate` says that a step is already awaiting something. */
  start(observer: StepObserver, isLate: boolean): () => void {
    if (this.#traced.add(observer).size === 1) this.#callbacks.enable();
    if (isLate && this.#lateTraces++ === 0) this.#promises.enable();
    return () => {
      if (isLate && --this.#lateTraces === 0) this.#promises.disable();
      this.#traced.delete(observer);
      if (this.#traced.size > 0) return;
      this.#callbacks.disable();
      this.#stack.length = 0;
      this.#noticed.clear();
      this.#latest = undefined;
    };
  }

  /** Call it before a step's function, and {@link exit} when that has returned. */
  enter(scope: TracedScope | undefined): void {
    if (this.#traced.size === 0) return;
    this.#stack.push(scope);
    this.#switchTo(scope);
  }

  exit(): void {
    this.#stack.pop();
    if (this.#stack.length > 0) this.#switchTo(this.#stack.at(-1));
    else this.#latest?.onReturn();
    if (--this.#untilSweep > 0) return;
    this.#untilSweep = SWEEP_CALLBACKS;
    for (const observer of this.#traced) observer.closeIfDead();
  }

  #switchTo(scope: TracedScope | undefined): void {
    const observer = scope?.run.changes;
    if (this.#noticed.size > 0) {
      for (const each of this.#noticed) each.onLeave();
      this.#noticed.clear();
    }
    if (observer !== this.#latest) this.#latest?.onLeave();
    this.#latest = observer;
    if (scope !== undefined) observer?.onEnter(scope.entries);
  }

  #notice(): void {
    const scope = this.#stack.length === 0 ? this.scopeNow() : undefined;
    if (scope?.run.changes === undefined) return;
    this.#noticed.add(scope.run.changes);
    scope.run.changes.onSeen(scope.entries);
  }
}
