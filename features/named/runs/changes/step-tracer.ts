/** Reports which step's code the thread runs, after an `await` or in a callback. */
import { createHook } from "node:async_hooks";

/** After this many callbacks, the traces of dead agents are ended. Their steps may never return. */
const SWEEP_CALLBACKS = 100_000;

/** The part of a run that follows its steps. */
export interface StepObserver<Step> {
  /** Code of this step is about to run. */
  onEnter(step: Step): void;
  /** A step's callback has returned. */
  onReturn(): void;
  /** Code outside the run's steps is about to run. */
  onLeave(): void;
  /** Ends its trace if a restart or a stop has ended its agent. */
  closeIfDead(): void;
}

/**
 * One for each thread. Its hooks slow every promise of the thread, so they are enabled only while a run needs them. Node
 * announces no continuation of an `await` that began before that.
 */
export class StepTracer<Step extends { readonly observer: StepObserver<Step> }> {
  /** The step that the running code is inside of. */
  readonly stepNow: () => Step | undefined;
  /** The steps of the callbacks in progress, because one may call another. */
  readonly #stack: (Step | undefined)[] = [];
  readonly #hook = createHook({ before: () => this.#before(), after: () => this.#after() });
  readonly #traced = new Set<StepObserver<Step>>();
  #latest: StepObserver<Step> | undefined;
  #untilSweep = SWEEP_CALLBACKS;

  constructor(stepNow: () => Step | undefined) {
    this.stepNow = stepNow;
  }

  start(observer: StepObserver<Step>): void {
    if (this.#traced.size === 0) this.#hook.enable();
    this.#traced.add(observer);
  }

  stop(observer: StepObserver<Step>): void {
    if (this.#latest === observer) this.#latest = undefined;
    if (!this.#traced.delete(observer) || this.#traced.size > 0) return;
    this.#hook.disable();
    this.#stack.length = 0;
  }

  /** Notes whose step runs now. That observer gets `onLeave` before any other code that is announced. */
  switchTo(observer: StepObserver<Step> | undefined): void {
    if (observer !== this.#latest) this.#latest?.onLeave();
    this.#latest = observer;
  }

  #before(): void {
    const step = this.stepNow();
    this.#stack.push(step);
    this.#enter(step);
  }

  #after(): void {
    this.#stack.pop();
    if (this.#stack.length > 0) this.#enter(this.#stack.at(-1));
    else this.#latest?.onReturn();
    if (--this.#untilSweep > 0) return;
    this.#untilSweep = SWEEP_CALLBACKS;
    for (const observer of this.#traced) observer.closeIfDead();
  }

  #enter(step: Step | undefined): void {
    const isTraced = step !== undefined && this.#traced.has(step.observer);
    this.switchTo(isTraced ? step.observer : undefined);
    if (isTraced) step.observer.onEnter(step);
  }
}
