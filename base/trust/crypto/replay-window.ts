const WORD_BITS = 32;
/** How far behind the highest number a number may be and still be checked for replay. */
const WINDOW = 1_024;

/**
 * A sliding anti-replay window, as in IPsec (RFC 4303, 3.4.3), for unique sequence numbers that may arrive slightly out
 * of order.
 */
export class ReplayWindow {
  readonly #bits = new Uint32Array(WINDOW / WORD_BITS);
  #highest = 0;

  /** True if the number was seen before, or is too old to tell. */
  has(number: number): boolean {
    if (number > this.#highest) return false;
    return number <= this.#highest - WINDOW || (this.#bits[wordOf(number)] & bitOf(number)) !== 0;
  }

  /** Records a number. Call only if {@link has} returned false. */
  add(number: number): void {
    // Clear the bits of the skipped numbers: they still belong to numbers that have left the window.
    if (number - this.#highest >= WINDOW) this.#bits.fill(0);
    else for (let at = this.#highest + 1; at < number; at++) this.#bits[wordOf(at)] &= ~bitOf(at);
    this.#highest = Math.max(this.#highest, number);
    this.#bits[wordOf(number)] |= bitOf(number);
  }
}

function wordOf(number: number): number {
  return Math.floor(number / WORD_BITS) % (WINDOW / WORD_BITS);
}

function bitOf(number: number): number {
  return 1 << (number % WORD_BITS);
}
