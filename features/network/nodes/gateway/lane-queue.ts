import type { ThreadContext } from "../../../../actors/thread/context.ts";

/** Retry delay when there is no room, ms. */
const RETRY_MS = 1;

/**
 * Passes inter-node messages through main, onto its threads' lanes or from those into its custody. A message goes at
 * once if there is room, and otherwise waits in order.
 */
export class LaneQueue {
  readonly #thread: ThreadContext;
  readonly #blocked: (() => boolean)[] = [];
  #timer = 0;

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  get isEmpty(): boolean {
    return this.length === 0;
  }

  get length(): number {
    return this.#blocked.length;
  }

  /** `place` returns whether there was room. The caller must limit how much it queues. */
  place(place: () => boolean): void {
    if (this.#blocked.length === 0 && place()) return;
    this.#blocked.push(place);
    this.#retrySoon();
  }

  #retrySoon(): void {
    if (this.#timer !== 0) return;
    const { wheel, nowMs } = this.#thread;
    this.#timer = wheel.schedule(nowMs + RETRY_MS, { onTimer: () => this.#retry() }, 0);
  }

  #retry(): void {
    this.#timer = 0;
    let placed = 0;
    while (placed < this.#blocked.length && this.#blocked[placed]()) placed++;
    this.#blocked.splice(0, placed);
    if (this.#blocked.length > 0) this.#retrySoon();
  }
}
