/** Keys whose byte order is the order of their values, so that every store sorts them alike. */

/** Bytes as a string with one character per byte, so that `<` compares them and they can be keys of a Map. */
export type ByteString = string;

/** The keys with `from` ≤ key < `to`: the first `limit`, or with `reverse` the last. */
export interface KeyRange {
  readonly from: ByteString;
  readonly to: ByteString;
  readonly reverse: boolean;
  readonly limit: number;
}

/** A value that has an order. */
export type Scalar = null | boolean | number | string;

/** Sorts after the first byte of any encoded scalar or UTF-8 text. */
export const HIGHEST: ByteString = "\xff";

/** The first byte of an encoded scalar. */
const Type = { NULL: "\x01", BOOLEAN: "\x02", NUMBER: "\x03", TEXT: "\x04" } as const;
const PRINTABLE_ASCII = /^[ -~]*$/;
const double = Buffer.alloc(8);

/** The UTF-8 of a text. */
export function utf8Of(text: string): ByteString {
  return PRINTABLE_ASCII.test(text) ? text : Buffer.from(text).toString("latin1");
}

/** Converts the bytes to a Buffer, for a parameter of an SQL statement. */
export function blobOf(bytes: ByteString): Buffer {
  return Buffer.from(bytes, "latin1");
}

/** The inverse of {@link blobOf}, for the blob of any driver. */
export function byteStringOf(blob: unknown): ByteString {
  return Buffer.from(blob as Uint8Array).toString("latin1");
}

/** Encodes a scalar so that byte order is value order. That order is kept if UTF-8 text is appended. */
export function encodeScalar(value: Scalar): ByteString {
  if (value === null) return Type.NULL;
  if (typeof value === "boolean") return Type.BOOLEAN + Number(value);
  if (typeof value === "string")
    return `${Type.TEXT}${utf8Of(value).replaceAll("\0", `\0${HIGHEST}`)}\0`;
  // Adding 0 turns −0 into 0.
  double.writeDoubleBE(value + 0);
  flipDouble(value < 0);
  return Type.NUMBER + double.toString("latin1");
}

/** The inverse of {@link encodeScalar} for a number or a text. */
export function decodeKey(bytes: ByteString): number | string {
  if (bytes[0] === Type.TEXT)
    return blobOf(bytes.slice(1, -1).replaceAll(`\0${HIGHEST}`, "\0")).toString();
  double.write(bytes.slice(1), "latin1");
  flipDouble(double[0] < 0x80);
  return double.readDoubleBE();
}

/** The rest of a range, after a page that ended with the key `last`. */
export function rangeAfter(range: KeyRange, last: ByteString): KeyRange {
  return range.reverse ? { ...range, to: last } : { ...range, from: `${last}\0` };
}

/** IEEE 754 numbers sort as bytes once positive ones have their sign flipped, and negative ones every bit. */
function flipDouble(isNegative: boolean): void {
  if (isNegative) for (let i = 0; i < 8; i++) double[i] ^= 0xff;
  else double[0] ^= 0x80;
}
