import type { FrameMemory } from "./ring.ts";

/** Two views of the same memory. */
export type WordMemory = Pick<FrameMemory, "words" | "bytes">;

/** Up to this many bytes, a loop is faster than allocating a view of the source. */
const BY_WORDS = 1_024;

/** Copies `length` bytes between word offsets. May also overwrite the remaining bytes of the last word. */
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

/** Whether `length` bytes at two word offsets are equal. */
export function equalBytes(
  one: WordMemory,
  word: number,
  other: WordMemory,
  otherWord: number,
  length: number,
): boolean {
  if (length > BY_WORDS) {
    const bytes = one.bytes.subarray(word * 4, word * 4 + length);
    return Buffer.compare(bytes, other.bytes.subarray(otherWord * 4, otherWord * 4 + length)) === 0;
  }
  const count = length >>> 2;
  for (let i = 0; i < count; i++)
    if (one.words[word + i] !== other.words[otherWord + i]) return false;
  for (let i = count * 4; i < length; i++)
    if (one.bytes[word * 4 + i] !== other.bytes[otherWord * 4 + i]) return false;
  return true;
}

/** Copies `count` words from `source` to `words`; the ranges must not overlap. */
export function copyWords(
  source: Int32Array,
  word: number,
  words: Int32Array,
  toWord: number,
  count: number,
): void {
  if (count >= 8) copyMany(source, word, words, toWord, count);
  else for (let i = 0; i < count; i++) words[toWord + i] = source[word + i];
}

/**
 * Unrolled by eight because V8 rechecks both arrays and polls for interrupts in each iteration, which costs more than
 * copying a word.
 */
function copyMany(
  source: Int32Array,
  word: number,
  words: Int32Array,
  toWord: number,
  count: number,
): void {
  const end = (word + count) | 0;
  // V8 copies shared memory byte by byte unless both ranges are aligned alike.
  if (4 * count > BY_WORDS && ((word ^ toWord) & 1) === 0) {
    words.set(source.subarray(word, end), toWord);
    return;
  }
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
