import { endOfEmbargo } from "../../mailbox/embargo.ts";
import type { ThreadContext } from "./context.ts";
import type { TimerTarget } from "./timer-wheel.ts";

/** Delay before delivering the rest of the effects that found no space, ms. */
const RETRY_MS = 1;

/** The effects of acts that ran ahead, while they wait on their receivers' thread for T. Those of one T keep their order. */
export class EmbargoedEffects<Effect> implements TimerTarget {
  readonly #thread: ThreadContext;
  readonly #deliver: (effects: Effect[]) => number;
  readonly #byEmbargo = new Map<number, Effect[]>();
  readonly #whenDue: (release: () => void) => void;

  /**
   * `deliver` returns how many of the effects it has taken. It gets the others again a little later. `whenDue` may put a
   * delivery off until later in the cycle.
   */
  constructor(
    thread: ThreadContext,
    deliver: (effects: Effect[]) => number,
    whenDue = (release: () => void): void => release(),
  ) {
    this.#whenDue = whenDue;
    this.#thread = thread;
    this.#deliver = deliver;
  }

  /** The list to which an effect with this embargo is added; undefined if its T has come and none waits ahead of it. */
  listFor(embargo: number): Effect[] | undefined {
    const known = this.#byEmbargo.get(embargo);
    if (known !== undefined) return known;
    const nowMs = this.#thread.refreshClock();
    const atMs = endOfEmbargo(embargo, nowMs);
    return atMs > nowMs ? this.#wait(embargo, [], atMs) : undefined;
  }

  /** The lists of all effects that wait. */
  get lists(): Iterable<Effect[]> {
    return this.#byEmbargo.values();
  }

  #wait(embargo: number, effects: Effect[], atMs: number): Effect[] {
    this.#byEmbargo.set(embargo, effects);
    this.#thread.releases.schedule(atMs, this, embargo);
    return effects;
  }

  onTimer(embargo: number): void {
    this.#whenDue(() => this.#release(embargo | 0));
  }

  #release(embargo: number): void {
    const effects = this.#byEmbargo.get(embargo);
    if (effects === undefined) return;
    this.#byEmbargo.delete(embargo);
    const taken = this.#deliver(effects);
    if (taken < effects.length)
      this.#wait(embargo, effects.slice(taken), this.#thread.nowMs + RETRY_MS);
  }

  /** Removes and returns all effects, because the thread ends. */
  takeAll(): Effect[] {
    const effects = [...this.#byEmbargo.values()].flat() as Effect[];
    this.#byEmbargo.clear();
    return effects;
  }
}
