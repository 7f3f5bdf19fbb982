/**
 * The hash chain that makes a log tamper-evident: each entry's hash covers the previous hash and its own text.
 *
 *   hash(n) = SHA-256( hash(n − 1) ‖ number ‖ text )        hash(0) = 64 zeros
 *
 * Changing, dropping, inserting or swapping entries changes every later hash. Truncation leaves a shorter valid chain,
 * so it is detected with an anchor: an earlier count and hash that are stored elsewhere.
 */
import { createHash } from "node:crypto";

/** Hash before the first entry. */
export const CHAIN_START: string = "0".repeat(64);

/** A position in a chain: the number of entries up to it, and the hash of the last one. */
export interface ChainHead {
  readonly count: number;
  /** Hexadecimal, 64 digits. */
  readonly hash: string;
}

export const EMPTY_CHAIN: ChainHead = Object.freeze({ count: 0, hash: CHAIN_START });

/** The hash of entry `number` (from 1) with this text, following the hash `previous`. */
export function chainHash(previous: string, number: number, text: string): string {
  return createHash("sha256").update(`${previous}${number}\n${text}`).digest("hex");
}

/** The chain with one more entry. */
export function extendChain(head: ChainHead, text: string): ChainHead {
  const count = head.count + 1;
  return { count, hash: chainHash(head.hash, count, text) };
}

/** Verifies a log from its beginning and reports the first entry that was altered. */
export class ChainCheck {
  readonly #anchor: ChainHead;
  #head: ChainHead;
  #fault: string | undefined;

  /** `anchor` is a position that the log must contain. `from` is where the log starts if its beginning was pruned. */
  constructor(anchor: ChainHead = EMPTY_CHAIN, from: ChainHead = EMPTY_CHAIN) {
    this.#anchor = anchor;
    this.#head = from;
  }

  /** Checks the next entry; false if the chain is broken here or earlier. */
  add(number: number, text: string, hash: string): boolean {
    if (this.#fault !== undefined) return false;
    const head = extendChain(this.#head, text);
    if (number !== head.count)
      this.#fault = `entry ${head.count}: missing, the next one is ${number}`;
    else if (head.hash !== hash)
      this.#fault = `entry ${number}: its hash does not match its text and the hash of entry ${number - 1}`;
    else if (number === this.#anchor.count && hash !== this.#anchor.hash)
      this.#fault = `entry ${number}: does not match the last entry recorded in the anchor`;
    else this.#head = head;
    return this.#fault === undefined;
  }

  /** Finishes the check. Returns the fault, or undefined if the whole log is intact. */
  end(): string | undefined {
    const { count } = this.#head;
    if (this.#fault === undefined && count < this.#anchor.count)
      this.#fault =
        `entry ${count + 1}: truncated; the log ends at ${count}, ` +
        `but the anchor records ${this.#anchor.count}`;
    return this.#fault;
  }

  /** The last entry that verified. */
  get head(): ChainHead {
    return this.#head;
  }
}
