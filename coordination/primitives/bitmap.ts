/** Bitmaps of 32-bit words. */

/** Words of one bitmap with a bit for each agent of a sector. */
export function mapWords(agents: number): number {
  return (agents + 31) >>> 5;
}

/** Bits set in a word. */
export function popCount(word: number): number {
  let bits = word - ((word >>> 1) & 0x55555555);
  bits = (bits & 0x33333333) + ((bits >>> 2) & 0x33333333);
  return Math.imul((bits + (bits >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}
