/** Finds the asks of a worker's ordinary actions by their ids. */

/** A power of two. The low bits of an id differ between the asks that are open at one time. */
const PLACES = 4096;

/** An ask that an action has sent. */
export interface SentAsk<Log> {
  readonly log: Log;
  readonly id: number;
  /** The slot of the ask's note. */
  readonly slot: number;
  /** The id under which the action's latest attempt waits for the answer. */
  waitingId: number;
  /** The slot of the answer's note; 0 until it has come. */
  answerSlot: number;
}

/**
 * It is no plain Map, because a Map whose keys change with each call keeps its deleted values alive through the
 * collections of the young generation.
 */
export class SentAsks<Log> {
  readonly #latest: (SentAsk<Log> | undefined)[] = Array(PLACES).fill(undefined);
  /** Asks that have lost their place while an answer could still be needed. */
  readonly #displaced = new Map<number, SentAsk<Log>>();

  add(ask: SentAsk<Log>): void {
    const earlier = this.#latest[ask.id & (PLACES - 1)];
    if (earlier !== undefined && (earlier.answerSlot === 0 || earlier.waitingId !== earlier.id))
      this.#displaced.set(earlier.id, earlier);
    this.#latest[ask.id & (PLACES - 1)] = ask;
  }

  /** May be undefined once the ask's answer has been noted. */
  get(id: number): SentAsk<Log> | undefined {
    const latest = this.#latest[id & (PLACES - 1)];
    if (latest?.id === id) return latest;
    return this.#displaced.size === 0 ? undefined : this.#displaced.get(id);
  }

  delete({ id }: SentAsk<Log>): void {
    if (this.#latest[id & (PLACES - 1)]?.id === id) this.#latest[id & (PLACES - 1)] = undefined;
    else if (this.#displaced.size > 0) this.#displaced.delete(id);
  }
}
