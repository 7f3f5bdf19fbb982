/** MessagePack's binary values, for callers that move the bytes themselves. */

/** The marker of one with a length of one byte. Those for two and four bytes follow it. */
const BINARY_8 = 0xc4;

/** The size of the header before `length` bytes. */
export function binaryHeadBytes(length: number): number {
  return length < 0x100 ? 2 : length < 0x10000 ? 3 : 5;
}

/** Writes that header at `at`, in its shortest form unless `headBytes` is given. */
export function writeBinaryHead(
  bytes: Uint8Array,
  at: number,
  length: number,
  headBytes: number = binaryHeadBytes(length),
): void {
  bytes[at] = BINARY_8 + ((headBytes - 1) >> 1);
  for (let i = headBytes - 1, rest = length; i > 0; i--, rest >>>= 8) bytes[at + i] = rest;
}

/** A view of the bytes in an encoded binary value. Throws TypeError for any other value. */
export function binaryIn(encoded: Uint8Array): Uint8Array {
  const size = encoded[0] - BINARY_8;
  if (!(size >= 0 && size <= 2)) throw new TypeError(`no binary value: marker=${encoded[0]}`);
  return encoded.subarray(1 + (1 << size));
}
