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

/** The stored form of a set of rows below `count`: a bit for each. */
export function bytesOfRows(rows: Iterable<number>, count: number): Uint8Array {
  const bytes = new Uint8Array(Math.ceil(count / 8));
  for (const row of rows) bytes[row >>> 3] |= 1 << (row & 7);
  return bytes;
}

/** The inverse of {@link bytesOfRows}, ascending. */
export function rowsOfBytes(bytes: Uint8Array): number[] {
  const rows: number[] = [];
  for (let row = 0; row < bytes.length * 8; row++)
    if ((bytes[row >>> 3] & (1 << (row & 7))) !== 0) rows.push(row);
  return rows;
}
