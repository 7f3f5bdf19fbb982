import type { Random } from "../../base/api/actor/ports.ts";
import { seededRandom } from "../../base/platform/clock.ts";

/** An independent random stream for one aspect of a run: drawing from it does not affect the other streams. */
export class SeededRandom {
  readonly #random: Random;

  /** `name` identifies the stream; the same seed and name give the same numbers. */
  constructor(seed: number, name: string) {
    let mixed = 0x811c9dc5 ^ (seed % 2 ** 32);
    for (const char of `${Math.floor(seed / 2 ** 32)}/${name}`)
      mixed = Math.imul(mixed ^ char.charCodeAt(0), 0x01000193);
    this.#random = seededRandom(mixed);
    // Discard the first values, which are similar for neighbouring seeds.
    for (let i = 0; i < 3; i++) this.#random.next();
  }

  /** Uniform in [0, 1). */
  next(): number {
    return this.#random.next();
  }

  /** True with this probability. */
  happens(probability: number): boolean {
    return probability > 0 && this.#random.next() < probability;
  }

  /** A whole number from 0 to `count` − 1. */
  below(count: number): number {
    return Math.floor(this.#random.next() * count);
  }

  /** Uniform between two numbers. */
  between(from: number, to: number): number {
    return from + this.#random.next() * (to - from);
  }

  /** An exponentially distributed waiting time with this mean. */
  wait(mean: number): number {
    return -Math.log(1 - this.#random.next()) * mean;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)];
  }
}
