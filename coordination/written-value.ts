/**
 * Values as JSON text that says the same wherever it is read: members in the order of their names, and what JSON has
 * no word for (dates, bytes, maps, sets, big integers, undefined, numbers that are not finite) under a name of its own. Two
 * values that are equal are written alike, so that their hashes can be compared.
 */

/** Names under which what JSON lacks is written; an object that has one as its only member is written as `$object`. */
const DATE = "$date";
const BYTES = "$bytes";
const BIGINT = "$bigint";
const NUMBER = "$number";
const UNDEFINED = "$undefined";
const OBJECT = "$object";
const TAGS: readonly string[] = [DATE, BYTES, BIGINT, NUMBER, UNDEFINED, OBJECT];

/** Nesting that is written; what lies deeper is an error, as a circle would be. */
const MAX_DEPTH = 200;

/** The value as text. TypeError, in the words of {@link whyUnwritable}, when it cannot be written. */
export function writeValue(value: unknown): string {
  const why = whyUnwritable(value);
  if (why !== undefined) throw new TypeError(`value: ${why}`);
  return JSON.stringify(plain(value, true));
}

/**
 * What the value means, to be compared: as it is written, but a member that is undefined is as one that is missing.
 * Undefined when it cannot be written, and so not be compared.
 */
export function writeMeaning(value: unknown): string | undefined {
  return whyUnwritable(value) === undefined ? JSON.stringify(plain(value, false)) : undefined;
}

/**
 * Why a value cannot be written: it has functions or symbols, or is nested too deeply, as a circle is. Undefined when
 * it can, also with `around` levels around it.
 */
export function whyUnwritable(value: unknown, around: number = 0): string | undefined {
  if (typeof value === "function" || typeof value === "symbol")
    return `expected data, got a ${typeof value}`;
  if (around > MAX_DEPTH) return `expected at most ${MAX_DEPTH} levels`;
  if (typeof value !== "object" || value === null || isBytes(value)) return undefined;
  for (const member of membersOf(value)) {
    const why = whyUnwritable(member, around + 1);
    if (why !== undefined) return why;
  }
  return undefined;
}

function isBytes(value: object): value is ArrayBuffer | ArrayBufferView {
  return value instanceof ArrayBuffer || ArrayBuffer.isView(value);
}

function membersOf(value: object): Iterable<unknown> {
  if (Array.isArray(value) || value instanceof Set || value instanceof Map) return value;
  return Object.values(value instanceof Error ? fieldsOf(value) : value);
}

/** What tells one error from another; not the stack, which differs for equal errors. */
function fieldsOf(error: Error): Record<string, unknown> {
  const { name, message, cause } = error;
  return { ...error, name, message, ...(cause !== undefined && { cause }) };
}

/** The value of such a text. SyntaxError when it is none. */
export function readValue(text: string): unknown {
  return revived(JSON.parse(text));
}

/** As JSON has it; `isExact`: with the members that are undefined. */
function plain(value: unknown, isExact: boolean): unknown {
  switch (typeof value) {
    case "number":
      return Number.isFinite(value) && !Object.is(value, -0) ? value : { [NUMBER]: spelled(value) };
    case "bigint":
      return { [BIGINT]: String(value) };
    case "undefined":
      return { [UNDEFINED]: true };
    case "object":
      return value === null ? null : plainObject(value, isExact);
    default:
      return value;
  }
}

function spelled(value: number): string {
  return Object.is(value, -0) ? "-0" : String(value);
}

function plainObject(value: object, isExact: boolean): unknown {
  if (value instanceof Date) return { [DATE]: value.getTime() };
  if (value instanceof Uint8Array) return { [BYTES]: bytesOf(value).toString("base64") };
  if (Array.isArray(value)) return Array.from(value, (item) => plain(item, isExact));
  const instance = plainInstance(value, isExact);
  if (instance !== undefined) return { [OBJECT]: instance };
  const given = value as Readonly<Record<string, unknown>>;
  const names = Object.keys(given)
    .filter((name) => isExact || given[name] !== undefined)
    .sort();
  const members: Record<string, unknown> = {};
  for (const name of names) {
    // As an own member, whatever its name is.
    Object.defineProperty(members, name, { value: plain(given[name], isExact), enumerable: true });
  }
  return names.length === 1 && TAGS.includes(names[0]) ? { [OBJECT]: members } : members;
}

/** A built-in type as its name and its parts. `$object` holds a list for nothing else, so older texts read as before. */
function plainInstance(value: object, isExact: boolean): unknown[] | undefined {
  if (isBytes(value)) {
    const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
    return [type, bytesOf(value).toString("base64")];
  }
  if (value instanceof RegExp) return ["RegExp", value.source, value.flags];
  if (value instanceof Error) return ["Error", plain(fieldsOf(value), isExact)];
  if (!(value instanceof Map || value instanceof Set)) return undefined;
  const items = Array.from<unknown, unknown>(value, (item) => plain(item, isExact));
  // The order of insertion is kept, but is no part of the meaning.
  const listed = isExact
    ? items
    : items
        .map((item) => JSON.stringify(item))
        .sort()
        .map((text) => JSON.parse(text));
  return [value instanceof Map ? "Map" : "Set", ...listed];
}

const VIEWS: readonly (new (buffer: ArrayBuffer) => ArrayBufferView)[] = [
  ...[Int8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array],
  ...[Float32Array, Float64Array, BigInt64Array, BigUint64Array, DataView],
];

/** The inverse of {@link plainInstance}. */
function revivedInstance([type, ...parts]: readonly unknown[]): unknown {
  if (type === "Map") return new Map(parts.map(revived) as [unknown, unknown][]);
  if (type === "Set") return new Set(parts.map(revived));
  if (type === "RegExp") return new RegExp(parts[0] as string, parts[1] as string);
  if (type === "Error")
    return Object.defineProperties(
      new Error(),
      Object.getOwnPropertyDescriptors(revived(parts[0])),
    );
  const { buffer } = new Uint8Array(Buffer.from(parts[0] as string, "base64"));
  const View = VIEWS.find(({ name }) => name === type);
  return View === undefined ? buffer : new View(buffer);
}

function bytesOf(value: ArrayBuffer | ArrayBufferView): Buffer {
  return ArrayBuffer.isView(value)
    ? Buffer.from(value.buffer, value.byteOffset, value.byteLength)
    : Buffer.from(value);
}

function revived(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(revived);
  const entries = Object.entries(value);
  if (entries.length === 1) {
    const [name, inner] = entries[0];
    switch (name) {
      case DATE:
        // JSON has null for the time of a date that is none.
        return new Date((inner as number | null) ?? Number.NaN);
      case BYTES:
        return Buffer.from(inner as string, "base64");
      case BIGINT:
        return BigInt(inner as string);
      case NUMBER:
        return Number(inner as string);
      case UNDEFINED:
        return undefined;
      case OBJECT:
        return Array.isArray(inner)
          ? revivedInstance(inner)
          : members(Object.entries(inner as object));
    }
  }
  return members(entries);
}

function members(entries: readonly (readonly [string, unknown])[]): Record<string, unknown> {
  return Object.fromEntries(entries.map(([name, inner]) => [name, revived(inner)]));
}
