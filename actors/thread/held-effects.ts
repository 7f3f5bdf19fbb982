import { endOfHold } from "../../mailbox/hold.ts";
import type { ThreadContext } from "./context.ts";
import type { TimerTarget } from "./timer-wheel.ts";

/** Delay before delivering the rest of the effects that found no space, ms. */
const RETRY_MS = 1;

/** The effects of acts that ran ahead, while they wait on their receivers' thread for T. Those of one T keep their order. */
export class HeldEffects<Effect> implements TimerTarget {
  readonly #thread: ThreadContext;
  readonly #deliver: (effects: readonly Effect[]) => number;
  readonly #byHold = new Map<number, Effect[]>();

  /** `deliver` returns how many of the effects it has taken. It gets the others again a little later. */
  constructor(thread: ThreadContext, deliver: (effects: readonly Effect[]) => number) {
    this.#thread = thread;
    this.#deliver = deliver;
  }

  /** The list to which an effect with this hold is added; undefined if its T has come and none waits ahead of it. */
  listFor(hold: number): Effect[] | undefined {
    const known = this.#byHold.get(hold);
    if (known !== undefined) return known;
    const nowMs = this.#thread.refreshClock();
    const atMs = endOfHold(hold, nowMs);
    return atMs > nowMs ? this.#wait(hold, [], atMs) : undefined;
  }

  /** The lists of all effects that wait. */
  get lists(): Iterable<Effect[]> {
    return this.#byHold.values();
  }

  #wait(hold: number, effects: Effect[], atMs: number): Effect[] {
    this.#byHold.set(hold, effects);
    this.#thread.releases.schedule(atMs, this, hold);
    return effects;
  }

  onTimer(hold: number): void {
    const effects = this.#byHold.get(hold | 0);
    if (effects === undefined) return;
    this.#byHold.delete(hold | 0);
    const taken = this.#deliver(effects);
    if (taken < effects.length)
      this.#wait(hold | 0, effects.slice(taken), this.#thread.nowMs + RETRY_MS);
  }

  /** Removes and returns all effects, because the thread ends. */
  takeAll(): Effect[] {
    const effects = [...this.#byHold.values()].flat() as Effect[];
    this.#byHold.clear();
    return effects;
  }
}
