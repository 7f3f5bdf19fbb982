import { NameMap } from "./name-map.ts";

/** So many are remembered. */
export const ACCEPTED_KEPT = 65_536;

/** Numbers for each: origin, sequence, sector. */
const STRIDE = 3;

/**
 * The durable messages that the sectors of a node were given last, by origin and sequence, which name each for ever:
 * what comes again, because its sender could not hear that it had come, is known.
 */
export class AcceptedMessages {
  readonly #kept: number;
  readonly #places = new NameMap<number>();
  /** In their order, as a ring. */
  #order = new Float64Array(32 * STRIDE);
  #next = 0;
  #count = 0;

  constructor(kept: number = ACCEPTED_KEPT) {
    this.#kept = kept;
  }

  has(origin: number, sequence: number): boolean {
    return this.#places.get(origin, sequence) !== undefined;
  }

  add(origin: number, sequence: number, sector: number): void {
    if (this.has(origin, sequence)) return;
    const place = this.#next;
    if (this.#count === this.#kept) this.#empty(place);
    else if (++this.#count * STRIDE > this.#order.length) this.#grow();
    this.#order[place * STRIDE] = origin;
    this.#order[place * STRIDE + 1] = sequence;
    this.#order[place * STRIDE + 2] = sector;
    this.#places.set(origin, sequence, place);
    this.#next = (place + 1) % this.#kept;
  }

  /** Forgets one: should it come, it is new. False when it was not known. */
  delete(origin: number, sequence: number): boolean {
    return this.#places.take(origin, sequence) !== undefined;
  }

  /** Forgets all of a sector. */
  forget(sector: number): void {
    for (let place = 0; place < this.#count; place++)
      if (this.#order[place * STRIDE + 2] === sector) this.#empty(place);
  }

  #empty(place: number): void {
    const origin = this.#order[place * STRIDE];
    const sequence = this.#order[place * STRIDE + 1];
    // Not one that was forgotten, and has come again.
    if (this.#places.get(origin, sequence) === place) this.#places.take(origin, sequence);
  }

  #grow(): void {
    const larger = new Float64Array(this.#order.length * 2);
    larger.set(this.#order);
    this.#order = larger;
  }
}
