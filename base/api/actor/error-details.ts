/** Errors as plain data of a bounded size, so that they can cross threads, processes and nodes. */

import { attempt } from "../../coordination/primitives/values.ts";

/** What was thrown, with its causes. */
export interface ErrorDetails {
  /** `NonError` for a thrown value that is not an Error. */
  readonly name: string;
  readonly message: string;
  readonly code?: string | number;
  readonly stack?: string;
  /** The error's other own properties that are strings, finite numbers or booleans, such as `status` or `syscall`. */
  readonly properties?: Readonly<Record<string, string | number | boolean>>;
  readonly cause?: ErrorDetails;
  /** The errors of an AggregateError. */
  readonly errors?: readonly ErrorDetails[];
}

/** Maximum size of the details as JSON, bytes. */
export const MAX_DETAILS_BYTES = 8192;

/** Limits of one attempt to fit an error into its size. */
interface Limits {
  /** Maximum characters of a message or a property. */
  readonly text: number;
  /** Maximum lines of a stack below the message. */
  readonly frames: number;
  readonly properties: number;
  /** Maximum number of errors, including causes and aggregated errors. */
  readonly errors: number;
}

/** Ever tighter limits. They are tried in order until the details fit. */
const LIMITS: readonly Limits[] = [
  { text: 1000, frames: 30, properties: 12, errors: 10 },
  { text: 500, frames: 8, properties: 8, errors: 6 },
  { text: 300, frames: 4, properties: 4, errors: 5 },
  { text: 150, frames: 2, properties: 2, errors: 3 },
  { text: 80, frames: 1, properties: 0, errors: 2 },
  { text: 40, frames: 1, properties: 0, errors: 1 },
  { text: 20, frames: 0, properties: 0, errors: 1 },
];

const NON_ERROR = "NonError";
const MAX_NAME = 100;
const MAX_FRAME = 400;
/** A stack of up to this many characters is kept unchanged, if it fits. */
const WHOLE_STACK = 3000;
const OWN_FIELDS = new Set(["name", "message", "code", "stack", "cause", "errors", "__proto__"]);
const FIRST_FRAME = /\n\s+at /;
const SURROGATE = /[\ud800-\udfff]/;

/** Describes any thrown value in at most `maxBytes` of JSON. `maxBytes` must be at least 400. Never throws. */
export function describeError(thrown: unknown, maxBytes: number = MAX_DETAILS_BYTES): ErrorDetails {
  let details: ErrorDetails | undefined;
  for (const limits of LIMITS) {
    details = detailsOf(thrown, limits, new Set());
    if (Buffer.byteLength(JSON.stringify(details)) <= maxBytes) break;
  }
  return details as ErrorDetails;
}

/** The message of any thrown value, at most `length` characters. Never throws. */
export function thrownMessage(thrown: unknown, length: number): string {
  const message = read(thrown, "message");
  return cut(typeof message === "string" ? message : textOf(thrown), length);
}

/** `TypeError: fetch failed`; only the message for a value that is not an Error. */
export function summaryOf({ name, message }: ErrorDetails): string {
  return name === NON_ERROR ? message : `${name}: ${message}`;
}

const BUILT_IN = new Map<string, new (message: string) => Error>(
  [TypeError, RangeError, SyntaxError, ReferenceError, URIError, EvalError].map((type) => [
    type.name,
    type,
  ]),
);

/**
 * An Error with these details, which may come from an untrusted process. It is an instance of JavaScript's built-in
 * class of that name, or else of Error.
 */
export function reviveError(details: ErrorDetails, depth: number = 0): Error {
  const { name, message, code, stack, properties, cause, errors } = details;
  const text = String(message);
  // Skip capturing a stack: it would be replaced anyway, and formatting it is most of the cost.
  const { stackTraceLimit } = Error;
  Reflect.set(Error, "stackTraceLimit", undefined);
  const error = new (BUILT_IN.get(name) ?? Error)(text);
  Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  const hide = (key: string, value: unknown): void => {
    Object.defineProperty(error, key, { value, writable: true, configurable: true });
  };
  const revive = (inner: ErrorDetails): Error => reviveError(Object(inner), depth + 1);
  hide("name", String(name));
  hide(
    "stack",
    typeof stack === "string" ? stack : `${error.name}: ${error.message.split("\n", 1)[0]}`,
  );
  Object.assign(error, isCode(code) && { code }, propertiesOf(properties, LIMITS[0]));
  if (depth >= LIMITS[0].errors) return error;
  if (cause !== undefined) hide("cause", revive(cause));
  if (Array.isArray(errors)) hide("errors", errors.slice(0, LIMITS[0].errors).map(revive));
  return error;
}

/** Keeps only names, messages and codes, because stacks and properties reveal the server's files and addresses. */
export function withoutInternals(details: ErrorDetails): ErrorDetails {
  const { name, message, code, cause, errors } = details;
  return {
    name,
    message,
    ...(code !== undefined && { code }),
    ...(cause && { cause: withoutInternals(cause) }),
    ...(errors && { errors: errors.map(withoutInternals) }),
  };
}

/** The details as lines for people: the stack, the code and properties, then each cause. */
export function formatError(details: ErrorDetails): string {
  const { stack = summaryOf(details), code, properties, cause, errors = [] } = details;
  const facts = Object.entries({ ...(code !== undefined && { code }), ...properties });
  return [
    stack,
    ...facts.map(([name, value]) => `    ${name}: ${JSON.stringify(value)}`),
    ...errors.map((each) => `Includes: ${formatError(each)}`),
    ...(cause === undefined ? [] : [`Caused by: ${formatError(cause)}`]),
  ].join("\n");
}

function detailsOf(thrown: unknown, limits: Limits, seen: Set<unknown>): ErrorDetails {
  seen.add(thrown);
  const message = thrownMessage(thrown, limits.text);
  const [name, code, stack, cause, errors] = ["name", "code", "stack", "cause", "errors"].map(
    (key) => read(thrown, key),
  );
  // Not `instanceof`: an error may come from another realm.
  const isError = typeof name === "string" && typeof read(thrown, "message") === "string";
  const inner = (value: unknown): ErrorDetails[] =>
    value === undefined || seen.has(value) || seen.size >= limits.errors
      ? []
      : [detailsOf(value, limits, seen)];
  const [causeDetails] = inner(cause);
  const aggregated = attempt(
    () => (Array.isArray(errors) ? errors.slice(0, limits.errors).flatMap(inner) : []),
    [],
  );
  const properties = attempt(() => propertiesOf(thrown, limits), {});
  const short = Math.min(MAX_NAME, limits.text);
  const head = { name: isError ? cut(name, short) : NON_ERROR, message };
  return {
    ...head,
    ...(isCode(code) && { code: typeof code === "string" ? cut(code, short) : code }),
    ...(hasFrames(stack) && limits.frames > 0 && { stack: stackOf(stack, limits) }),
    ...(Object.keys(properties).length > 0 && { properties }),
    ...(causeDetails && { cause: causeDetails }),
    ...(aggregated.length > 0 && { errors: aggregated }),
  };
}

/** A stack without frames only repeats the message. */
function hasFrames(stack: unknown): stack is string {
  return typeof stack === "string" && stack.includes("\n");
}

/** Cuts the message and the frames separately, so that a long message does not push the frames out. */
function stackOf(stack: string, limits: Limits): string {
  // The usual stack, which needs no cutting.
  if (limits === LIMITS[0] && stack.length <= WHOLE_STACK) return cut(stack, WHOLE_STACK);
  const at = stack.search(FIRST_FRAME);
  const head = cut(at < 0 ? stack : stack.slice(0, at), limits.text + MAX_NAME);
  const frames = at < 0 ? [] : stack.slice(at + 1).split("\n", limits.frames);
  return [head, ...frames.map((frame) => cut(frame, MAX_FRAME))].join("\n");
}

function propertiesOf(value: unknown, limits: Limits): Record<string, string | number | boolean> {
  const properties: Record<string, string | number | boolean> = {};
  if (typeof value !== "object" || value === null || Symbol.iterator in value) return properties;
  let count = 0;
  for (const key of Object.keys(value)) {
    if (count === limits.properties) break;
    // Also skip names such as `toString`, so that the revived error stays printable.
    if (OWN_FIELDS.has(key) || key in Error.prototype || key.length > MAX_NAME) continue;
    const each = read(value, key);
    if (!isCode(each) && typeof each !== "boolean") continue;
    properties[cut(key, MAX_NAME)] = typeof each === "string" ? cut(each, limits.text) : each;
    count++;
  }
  return properties;
}

function textOf(value: unknown): string {
  const text = attempt(() => String(value), "[object Object]");
  if (text !== "[object Object]" || typeof value === "string") return text;
  return attempt(() => JSON.stringify(value) ?? text, text);
}

function isCode(value: unknown): value is string | number {
  return typeof value === "string" || Number.isFinite(value);
}

/** Reads a property of any value. Returns undefined if a getter or proxy throws. */
function read(value: unknown, key: string): unknown {
  return attempt(() => (value as Record<string, unknown> | undefined)?.[key], undefined);
}

/** Shortens text to `length`. Also replaces half a surrogate pair, which UTF-8 cannot encode. */
function cut(text: string, length: number): string {
  const short = text.length > length ? `${text.slice(0, length - 1)}…` : text;
  return SURROGATE.test(short) ? short.replaceAll(/\p{Surrogate}/gu, "\ufffd") : short;
}
