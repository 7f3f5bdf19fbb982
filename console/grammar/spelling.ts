/**
 * Typo correction. An unknown word becomes the common word at edit distance 1 (2 for long words), if there is exactly
 * one. Short words are corrected only for transposed, doubled or missing letters.
 */

import { editDistance } from "../../base/coordination/nearest.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";

/** Shorter words have too many neighbors. */
const SHORTEST = 4;
/** Below this length, a substituted letter makes another word: "alice" is not "alive". */
const SURE = 7;
/** From this length on, a word may have two typos. */
const LONG = 10;

/** A spelling corrector over the training vocabulary. */
export class Spelling {
  /** Known words, which are never corrected. */
  readonly #knownWords: ReadonlySet<string>;
  /** Common words, by length. */
  readonly #common = new Map<number, Set<string>>();
  readonly #found = new Map<string, string>();

  constructor(said: Iterable<string>, common: Iterable<string>) {
    this.#knownWords = new Set(said);
    for (const word of common) {
      getOrCreate(this.#common, word.length, () => new Set()).add(word);
    }
  }

  knows(word: string): boolean {
    return this.#knownWords.has(word);
  }

  isCommon(word: string): boolean {
    return this.#common.get(word.length)?.has(word) === true;
  }

  /** Corrects a lowercase word, or returns it unchanged. */
  right(word: string): string {
    if (word.length < SHORTEST || this.#knownWords.has(word) || !/^[a-z]{4,20}$/.test(word))
      return word;
    return getOrCreate(this.#found, word, () => this.#corrected(word) ?? word);
  }

  #corrected(word: string): string | undefined {
    const most = word.length >= LONG ? 2 : 1;
    const near: { readonly known: string; readonly distance: number }[] = [];
    for (let length = word.length - most; length <= word.length + most; length++)
      for (const known of this.#common.get(length) ?? []) {
        if (known[0] !== word[0] && !(known[0] === word[1] && known[1] === word[0])) continue;
        const distance = editDistance(word, known);
        if (distance <= most) near.push({ known, distance });
      }
    const least = Math.min(...near.map(({ distance }) => distance));
    const best = near.filter(({ distance }) => distance === least).map(({ known }) => known);
    // Transposed, missing and doubled letters are the likeliest typos.
    const likeliest = best.filter(
      (one) =>
        lettersOf(one) === lettersOf(word) ||
        (word.length > SHORTEST && (single(one) === single(word) || lacks(word, one))),
    );
    const likely = likeliest.length > 0 ? likeliest : best;
    // Inflections of one word count as one candidate.
    const rivals = likely.filter(
      (one) => !likely.some((other) => other !== one && one.startsWith(other)),
    );
    if (rivals.length !== 1 || (word.length < SURE && likeliest.length === 0)) return undefined;
    return least > 1 && rivals[0][0] !== word[0] ? undefined : rivals[0];
  }
}

function lettersOf(word: string): string {
  return [...word].sort().join("");
}

/** Whether `word` is `known` with one letter removed. */
function lacks(word: string, known: string): boolean {
  return (
    known.length === word.length + 1 &&
    [...known].some((_, at) => known.slice(0, at) + known.slice(at + 1) === word)
  );
}

function single(word: string): string {
  return word.replaceAll(/(.)\1/g, "$1");
}
