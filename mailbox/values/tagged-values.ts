/**
 * The encoded form of values that plain msgpack cannot represent: one extension, whose content is a list that begins
 * with a tag.
 */
import { leftOut, withLoss } from "./stand-ins.ts";

/** Number of the msgpack extension. */
export const TAGGED_EXTENSION = 65;

/** The first item of a tagged value, with the items that follow it. Stored on disk: never renumber. */
export const Tag = {
  /** No items. */
  MINUS_ZERO: 0,
  /** UTF-16LE bytes. */
  TEXT: 1,
  /** Key, value, key, value, … */
  OBJECT: 2,
  /** Key, value, key, value, … */
  MAP: 3,
  /** The members. */
  SET: 4,
  /** Class name, bytes. */
  BINARY: 5,
  /** Source, flags. */
  REGEXP: 6,
  /** Class name, count of non-enumerable properties, then key, value, … with those first. */
  ERROR: 7,
  /** Hexadecimal digits, after a minus sign if negative. */
  BIGINT: 8,
  /** The primitive. */
  BOXED: 9,
  /** The indexes of the holes, the length, that many items, then key, value, … of other properties. */
  ARRAY: 10,
  /** Id, value: the first occurrence of an object that occurs again. */
  SHARED: 11,
  /** Id of an earlier {@link Tag.SHARED}. */
  REFERENCE: 12,
  /** An object, the members that it lacks, and whether those are passed on. See `stand-ins.ts`. */
  WITH_LOSS: 13,
  /** Problem, error code, whether it was a function: a part of a step's outcome that was not stored. */
  LEFT_OUT: 14,
  /** A list of name and value pairs, and an object with further properties: `Headers` in a step's outcome. */
  HEADERS: 15,
} as const;

/** A tag and its items, ready for msgpack. An array, so that each level of nesting takes one stack frame less. */
export class Tagged extends Array<unknown> {}

/** Turns a finished list of a tag and its items into a {@link Tagged}. V8 fills a plain array several times faster than a subclass. */
export function tagged(list: unknown[]): Tagged {
  return Object.setPrototypeOf(list, Tagged.prototype);
}

type ViewClass = new (buffer: ArrayBuffer) => ArrayBufferView;

const VIEWS = new Map<string, ViewClass>(
  [
    ...[Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array],
    ...[Float32Array, Float64Array, BigInt64Array, BigUint64Array, DataView],
  ].map((Class: ViewClass) => [Class.name, Class]),
);

/** Whether {@link Tag.BINARY} can restore a view of this class on every supported Node version. */
export function isKnownView(className: string): boolean {
  return VIEWS.has(className);
}

/** The error classes that are restored as such, subclasses of `Error` first. */
export const ERROR_CLASSES: readonly (new (...args: never[]) => Error)[] = [
  ...[EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError, AggregateError],
  Error,
];

/** By id, the shared objects of the payload that is being decoded. */
const shared = new Map<unknown, unknown>();

/** Call after each payload, so that the next cannot refer to its objects. */
export function forgetShared(): void {
  if (shared.size > 0) shared.clear();
}

/** The value that a decoded list stands for. Throws when the list is malformed: it may come from another process. */
export function untagged(list: unknown): unknown {
  const items = listOf(list);
  const [tag, first, second] = items;
  switch (tag) {
    case Tag.MINUS_ZERO:
      return -0;
    case Tag.TEXT:
      return Buffer.from(bytesOf(first)).toString("utf16le");
    case Tag.OBJECT:
      return withProperties({}, items, 1);
    case Tag.MAP: {
      const map = new Map<unknown, unknown>();
      for (let i = 1; i < items.length; i += 2) map.set(items[i], items[i + 1]);
      return map;
    }
    case Tag.SET:
      return new Set(items.slice(1));
    case Tag.BINARY:
      return binaryOf(textOf(first), bytesOf(second));
    case Tag.REGEXP:
      return new RegExp(textOf(first), textOf(second));
    case Tag.ERROR:
      return errorOf(items);
    case Tag.BIGINT: {
      const digits = textOf(first);
      return digits.startsWith("-") ? -BigInt(`0x${digits.slice(1)}`) : BigInt(`0x${digits}`);
    }
    case Tag.BOXED:
      return Object(first);
    case Tag.ARRAY: {
      if (typeof second !== "number" || !(second >= 0)) throw malformed("a length");
      const array = items.slice(3, 3 + second);
      for (const hole of listOf(first)) if (typeof hole === "number") delete array[hole];
      return withProperties(array, items, 3 + array.length);
    }
    case Tag.SHARED:
      shared.set(first, second);
      return second;
    case Tag.REFERENCE:
      if (shared.has(first)) return shared.get(first);
      throw malformed("a reference to an earlier object");
    case Tag.WITH_LOSS:
      return withLoss(recordOf(first), {
        members: recordOf(second) as Record<string, string>,
        isPassedOn: items[3] === true,
      });
    case Tag.LEFT_OUT:
      return leftOut(textOf(first), { code: textOf(second), isFunction: items[3] === true });
    case Tag.HEADERS:
      return Object.assign(new Headers(listOf(first) as [string, string][]), recordOf(second));
    default:
      throw malformed("a known tag");
  }
}

function binaryOf(className: string, bytes: Uint8Array): ArrayBuffer | ArrayBufferView {
  // A view of the payload is copied, which also aligns it. Bytes with a whole buffer are the decoder's own copy.
  const isCopy = bytes.byteLength === bytes.buffer.byteLength;
  const buffer = (isCopy ? bytes : new Uint8Array(bytes)).buffer as ArrayBuffer;
  if (className === "ArrayBuffer") return buffer;
  const View = VIEWS.get(className);
  if (View === undefined) throw malformed("the name of a typed array");
  return new View(buffer);
}

function errorOf(items: readonly unknown[]): Error {
  const [, className, hidden] = items;
  const Class = ERROR_CLASSES.find(({ name }) => name === className);
  if (Class === undefined || typeof hidden !== "number") throw malformed("an error");
  const error: Error = Object.setPrototypeOf(new Error(), Class.prototype);
  // The stack would point at the decoder.
  delete error.stack;
  return withProperties(error, items, 3, hidden);
}

/** Defines the properties listed from `from` on; the first `hidden` are not enumerable. No key reaches a prototype. */
function withProperties<T extends object>(
  target: T,
  items: readonly unknown[],
  from: number,
  hidden = 0,
): T {
  for (let i = from; i < items.length; i += 2) {
    Object.defineProperty(target, textOf(items[i]), {
      value: items[i + 1],
      enumerable: i >= from + 2 * hidden,
      writable: true,
      configurable: true,
    });
  }
  return target;
}

function listOf(item: unknown): unknown[] {
  if (Array.isArray(item)) return item;
  throw malformed("a list");
}

function recordOf(item: unknown): object {
  if (Object.getPrototypeOf(item ?? 0) === Object.prototype) return item as object;
  throw malformed("an object");
}

function textOf(item: unknown): string {
  if (typeof item === "string") return item;
  throw malformed("text");
}

function bytesOf(item: unknown): Uint8Array {
  if (item instanceof Uint8Array) return item;
  throw malformed("bytes");
}

function malformed(expected: string): RangeError {
  return new RangeError(`tagged value: expected ${expected}, got something else`);
}
