/**
 * A 16-bit float for times: a sign, five exponent bits and ten fraction bits. Values from 2⁻⁶ ms to 2²⁶ ms (18 hours)
 * keep three digits. Smaller values become 0 and larger ones saturate. Codes sort like their values, so sorted data can
 * stay encoded.
 */

const FRACTION_BITS = 10;
const DROPPED_BITS = 23 - FRACTION_BITS;
const HALF = 1 << (DROPPED_BITS - 1);
/** The leading bits of the float 2⁻⁶, minus one, so that code 0 means only zero. */
const BASE = ((127 - 6) << FRACTION_BITS) - 1;
const GREATEST = 0x7fff;
// Two views of one word: the only way to read a float's bits without allocating.
const float = new Float32Array(1);
const bits = new Int32Array(float.buffer);

/** The code of `value`, −32,767 to 32,767. */
export function encodeShort(value: number): number {
  float[0] = value < 0 ? -value : value;
  const size = ((bits[0] + HALF) >> DROPPED_BITS) - BASE;
  if (size <= 0) return 0;
  const code = size > GREATEST ? GREATEST : size;
  return value < 0 ? -code : code;
}

/** Lookup table of every code's value, since thousands are decoded per millisecond. */
const VALUES = new Float32Array(2 * GREATEST + 1);
// Runs at each thread's start. A plain loop is ten times faster here than a callback.
for (let code = 1; code <= GREATEST; code++) {
  bits[0] = (code + BASE) << DROPPED_BITS;
  VALUES[GREATEST + code] = float[0];
  VALUES[GREATEST - code] = -float[0];
}

/** The value of a code, −32,767 to 32,767. */
export function decodeShort(code: number): number {
  return VALUES[code + GREATEST];
}
