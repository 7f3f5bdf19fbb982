import type { FrameMemory } from "./ring.ts";

/** Two views of the same memory. */
export type WordMemory = Pick<FrameMemory, "words" | "bytes">;

/** Up to here a loop is faster than a view of what is copied, which has to be made; bytes. */
const BY_WORDS = 1_024;

/** Copies `length` bytes from one word to another; what follows them, up to a whole word, may be anything. */
export function copyBytes(
  from: WordMemory,
  word: number,
  to: WordMemory,
  toWord: number,
  length: number,
): void {
  if (length <= BY_WORDS) copyWords(from.words, word, to.words, toWord, (length + 3) >>> 2);
  else to.bytes.set(from.bytes.subarray(word * 4, word * 4 + length), toWord * 4);
}

/**
 * Copies `count` of `source` into `words`, without overlap. Eight in a turn of the loop: in each turn V8 looks at both
 * arrays anew and at its interrupts, which costs more than a word does.
 */
export function copyWords(
  source: Int32Array,
  word: number,
  words: Int32Array,
  toWord: number,
  count: number,
): void {
  const end = (word + count) | 0;
  let from = word | 0;
  let to = toWord | 0;
  for (; ((from + 8) | 0) <= end; from = (from + 8) | 0, to = (to + 8) | 0) {
    words[to] = source[from];
    words[(to + 1) | 0] = source[(from + 1) | 0];
    words[(to + 2) | 0] = source[(from + 2) | 0];
    words[(to + 3) | 0] = source[(from + 3) | 0];
    words[(to + 4) | 0] = source[(from + 4) | 0];
    words[(to + 5) | 0] = source[(from + 5) | 0];
    words[(to + 6) | 0] = source[(from + 6) | 0];
    words[(to + 7) | 0] = source[(from + 7) | 0];
  }
  while (from < end) words[to++] = source[from++];
}
