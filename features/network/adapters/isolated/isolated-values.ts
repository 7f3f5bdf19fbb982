// Validates msgpack from an untrusted process before it is decoded. One byte can decode to a hundred bytes of heap, and
// references can expand a few bytes without limit.
import { TAGGED_EXTENSION } from "../../../../mailbox/values/tagged-values.ts";

/** Maximum values per frame, including those nested in arrays and objects. */
const MAX_VALUES = 1 << 18;

/** Bytes after each token from 0xc0 up: the data size for fixed-size types, otherwise the size of the length field. */
const BEHIND: readonly number[] = [
  ...[0, 0, 0, 0], // nil, never used, false, true
  ...[1, 2, 4], // binary
  ...[1, 2, 4], // extensions
  ...[4, 8, 1, 2, 4, 8, 1, 2, 4, 8], // numbers
  ...[1, 2, 4, 8, 16], // fixed-length extensions
  ...[1, 2, 4], // strings
  ...[2, 4, 2, 4], // arrays, maps
];
/** Extension types for `undefined` and dates. All other msgpackr extensions decode or refer to other values. */
const PLAIN_EXTENSIONS: readonly number[] = [0, 0xff];

/** Throws RangeError unless the bytes are exactly one msgpack value, with allowed extensions and within the limit. */
export function checkValues(bytes: Buffer): void {
  let at = 0;
  let values = 0;
  for (let due = 1; due > 0; due--) {
    if (at >= bytes.length) throw new RangeError("a truncated value");
    if (++values > MAX_VALUES) throw new RangeError(`a frame of more than ${MAX_VALUES} values`);
    const token = bytes[at++];
    if (token < 0x80 || token >= 0xe0) continue;
    if (token < 0x90) due += 2 * (token - 0x80);
    else if (token < 0xa0) due += token - 0x90;
    else if (token < 0xc0) at += token - 0xa0;
    else {
      const behind = BEHIND[token - 0xc0];
      const isExtension = (token >= 0xc7 && token <= 0xc9) || (token >= 0xd4 && token <= 0xd8);
      const hasLength = (token >= 0xc4 && token <= 0xc9) || token >= 0xd9;
      const count = hasLength ? bytes.readUIntBE(at, behind) : behind;
      if (hasLength) at += behind;
      if (token >= 0xdc) due += token >= 0xde ? 2 * count : count;
      else at += count;
      if (!isExtension) continue;
      const type = bytes[at++ - count];
      // One value follows it. How far its references expand, only the decoded value shows.
      if (type === TAGGED_EXTENSION && token === 0xd4) due++;
      else if (!PLAIN_EXTENSIONS.includes(type)) throw new RangeError(`an extension ${type}`);
    }
  }
  if (at !== bytes.length) throw new RangeError("trailing bytes after a value");
}

/** RangeError when a decoded frame has too many parts, counting an object once for each reference to it. */
export function checkExpansion(frame: unknown): void {
  const due: unknown[] = [frame];
  for (let values = 1; due.length > 0;) {
    const value = due.pop();
    if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) continue;
    for (const member of membersOf(value)) {
      if (++values > MAX_VALUES) throw new RangeError(`a frame of more than ${MAX_VALUES} values`);
      due.push(member);
    }
  }
}

function membersOf(value: object): Iterable<unknown> {
  if (Array.isArray(value) && Object.values(value).length === value.length) return value;
  if (value instanceof Map || value instanceof Set) return value;
  return Object.getOwnPropertyNames(value).map((name) => Reflect.get(value, name));
}
