/**
 * Canonical JSON for values. Properties are sorted by name, and types that JSON lacks (dates, bytes, maps, sets, big
 * integers, undefined, non-finite numbers) are wrapped in tags. Equal values give equal text, so their hashes can be
 * compared.
 */

/** How to read each tag. An object whose only property is a tag name is escaped with `$object`. */
const TAGS: Readonly<Record<string, (inner: never) => unknown>> = {
  // JSON writes the time of an invalid date as null.
  $date: (ms: number | null) => new Date(ms ?? Number.NaN),
  $bytes: (base64: string) => Buffer.from(base64, "base64"),
  $bigint: BigInt,
  $number: Number,
  $undefined: () => undefined,
  $object: (inner: object) => (Array.isArray(inner) ? revivedInstance(inner) : members(inner)),
};

/** Deepest nesting allowed. The limit also catches circular values. */
const MAX_DEPTH = 200;

/** Serializes a value. Throws a TypeError with the reason from {@link whyUnwritable} if it cannot. */
export function writeValue(value: unknown): string {
  const why = whyUnwritable(value);
  if (why !== undefined) throw new TypeError(`value: ${why}`);
  return JSON.stringify(plain(value, true));
}

/**
 * Serializes a value for comparison, treating an undefined property as missing. Returns undefined if the value cannot
 * be serialized, and so cannot be compared.
 */
export function writeMeaning(value: unknown): string | undefined {
  return whyUnwritable(value) === undefined ? JSON.stringify(plain(value, false)) : undefined;
}

/**
 * Why a value cannot be serialized: it contains functions or symbols, or is circular or nested too deeply. Returns
 * undefined if it can be, even inside `around` further levels.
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

/** The fields that identify an error. The stack is left out, because it differs for equal errors. */
function fieldsOf(error: Error): Record<string, unknown> {
  const { name, message, cause } = error;
  return { ...error, name, message, ...(cause !== undefined && { cause }) };
}

/** Parses the output of {@link writeValue}. Throws SyntaxError for invalid JSON. */
export function readValue(text: string): unknown {
  return revived(JSON.parse(text));
}

/** Converts a value to JSON types. `isExact` keeps undefined properties. */
function plain(value: unknown, isExact: boolean): unknown {
  switch (typeof value) {
    case "number":
      if (Object.is(value, -0)) return { $number: "-0" };
      return Number.isFinite(value) ? value : { $number: String(value) };
    case "bigint":
      return { $bigint: String(value) };
    case "undefined":
      return { $undefined: true };
    case "object":
      return value === null ? null : plainObject(value, isExact);
    default:
      return value;
  }
}

function plainObject(value: object, isExact: boolean): unknown {
  if (value instanceof Date) return { $date: value.getTime() };
  if (value instanceof Uint8Array) return { $bytes: bytesOf(value).toString("base64") };
  if (Array.isArray(value)) return Array.from(value, (item) => plain(item, isExact));
  const instance = plainInstance(value, isExact);
  if (instance !== undefined) return { $object: instance };
  const given = value as Readonly<Record<string, unknown>>;
  const names = Object.keys(given)
    .filter((name) => isExact || given[name] !== undefined)
    .sort();
  // This defines own properties, so a name such as `__proto__` is safe.
  const object = Object.fromEntries(names.map((name) => [name, plain(given[name], isExact)]));
  return isTag(names) ? { $object: object } : object;
}

function isTag(names: readonly string[]): boolean {
  return names.length === 1 && Object.hasOwn(TAGS, names[0]);
}

/** A built-in type as its name and parts. No other `$object` holds a list, so older texts still parse the same. */
function plainInstance(value: object, isExact: boolean): unknown[] | undefined {
  if (isBytes(value)) {
    const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
    return [type, bytesOf(value).toString("base64")];
  }
  if (value instanceof RegExp) return ["RegExp", value.source, value.flags];
  if (value instanceof Error) return ["Error", plain(fieldsOf(value), isExact)];
  if (!(value instanceof Map || value instanceof Set)) return undefined;
  const items = Array.from<unknown, unknown>(value, (item) => plain(item, isExact));
  // Insertion order is stored, but ignored for comparison.
  const texts = isExact ? undefined : items.map((item) => JSON.stringify(item)).sort();
  const listed = texts?.map((text) => JSON.parse(text)) ?? items;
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
  const names = Object.keys(value);
  return isTag(names) ? TAGS[names[0]](Object.values(value)[0] as never) : members(value);
}

function members(object: object): Record<string, unknown> {
  return Object.fromEntries(Object.entries(object).map(([name, inner]) => [name, revived(inner)]));
}
