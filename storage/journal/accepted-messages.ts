import { NameMap } from "./name-map.ts";

/** Default number of messages remembered. */
export const ACCEPTED_KEPT = 65_536;

/** Numbers per message: origin, sequence, sector. */
const STRIDE = 3;

/**
 * The durable messages most recently accepted for a node's sectors, by their permanent id (origin and sequence). It
 * detects duplicates that a sender resends because it missed the acknowledgement.
 */
export class AcceptedMessages {
  readonly #kept: number;
  readonly #places = new NameMap<number>();
  /** A ring buffer, in arrival order. */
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

  /** Forgets a message, so that it counts as new if it arrives again. False if it was not known. */
  delete(origin: number, sequence: number): boolean {
    return this.#places.take(origin, sequence) !== undefined;
  }

  /** Forgets all messages of a sector. */
  forget(sector: number): void {
    for (let place = 0; place < this.#count; place++)
      if (this.#order[place * STRIDE + 2] === sector) this.#empty(place);
  }

  #empty(place: number): void {
    const origin = this.#order[place * STRIDE];
    const sequence = this.#order[place * STRIDE + 1];
    // Keep a message that was forgotten and has since been added at another position.
    if (this.#places.get(origin, sequence) === place) this.#places.take(origin, sequence);
  }

  #grow(): void {
    const larger = new Float64Array(this.#order.length * 2);
    larger.set(this.#order);
    this.#order = larger;
  }
}
