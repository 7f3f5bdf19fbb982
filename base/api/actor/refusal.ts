import { encodeValue, ValueDecoder } from "../protocol/json-values.ts";
import { InvalidOptionError, MeshError } from "./errors.ts";

/** Identifies a refusal even when an agent module has imported another copy of this package. */
const BRAND = Symbol.for("mesh-30k.refusal");
/** Maximum characters of a refusal's code. */
const MAX_CODE_LENGTH = 100;
/** Maximum characters of a refusal's message. A longer one is truncated. */
const MAX_MESSAGE_LENGTH = 1000;
/** Limits on a refusal's `data`: its size as JSON in bytes, and its levels of nesting. */
const MAX_DATA_BYTES = 16 * 1024;
const MAX_DATA_DEPTH = 64;

/** Why an agent refused a message. */
export interface RefusalReason {
  readonly code: string;
  readonly message: string;
}

/** A refusal on its way to the caller. */
export interface SentRefusal extends RefusalReason {
  /** The refusal's `data`, encoded as JSON text. */
  readonly dataText?: string | undefined;
}

/** An agent refused a message; `code` and `message` are the agent's own. An ask rejects with it. See {@link refuse}. */
export class RefusalError extends MeshError implements RefusalReason {
  /** Address of the agent that refused; undefined until the refusal has reached the caller. */
  readonly address: string | undefined;
  /** The third argument of {@link refuse}. */
  declare readonly data?: unknown;

  constructor(code: string, message: string, address?: string, data?: unknown) {
    super(code, message);
    this.address = address;
    if (data !== undefined) this.data = data;
  }
}
Object.defineProperty(RefusalError.prototype, BRAND, { value: true });

/**
 * Rejects the current message without failing the agent: no restart, no conflict, nothing for a circuit breaker.
 * Return it to keep what the turn has changed. Throw it to roll an agent that has `snapshot` back to its last one.
 *
 * An ask rejects with a {@link RefusalError}, a tell becomes a dead letter, and an operation counts the agent in
 * `refused`. A named agent's action is rolled back either way, and a client gets the refusal whole. `message` is cut at
 * 1,000 characters. Throws InvalidOptionError unless `code` has 1 to 100 characters and `data` is data of up to 16 KiB.
 *
 * @example
 * if (amount > state.balance) return refuse("INSUFFICIENT_FUNDS", `the balance is ${state.balance}`);
 */
export function refuse(code: string, message: string = code, data?: unknown): RefusalError {
  if (typeof code !== "string" || code.length === 0 || code.length > MAX_CODE_LENGTH) {
    const expected = `a string of 1 to ${MAX_CODE_LENGTH} characters, such as "NOT_FOUND"`;
    throw new InvalidOptionError("refuse: code", code, expected);
  }
  if (data !== undefined && textOf(data, MAX_DATA_BYTES) === undefined)
    throw new InvalidOptionError(
      "refuse: data",
      typeof data,
      `plain data of up to ${MAX_DATA_BYTES} bytes as JSON, nested at most ${MAX_DATA_DEPTH} levels deep`,
    );
  return new RefusalError(code, String(message).slice(0, MAX_MESSAGE_LENGTH), undefined, data);
}

/** Whether a handler's return value or exception is a refusal. */
export function isRefusal(value: unknown): value is RefusalError {
  return typeof value === "object" && value !== null && BRAND in value;
}

/** The part of a refusal that is sent to the caller, cut to the limits of {@link refuse} and to `maxBytes` encoded. */
export function reasonOf(
  { code, message, data }: RefusalReason & { readonly data?: unknown },
  maxBytes: number = Number.POSITIVE_INFINITY,
): SentRefusal {
  // Characters that fit into `maxBytes`, at up to three bytes each. Twenty are reserved for keys and headers.
  const room = Math.floor(maxBytes / 3) - MAX_CODE_LENGTH - 20;
  const text = String(message).slice(0, Math.min(MAX_MESSAGE_LENGTH, room));
  const dataText = data === undefined ? undefined : textOf(data, 3 * (room - text.length));
  return {
    code: String(code).slice(0, MAX_CODE_LENGTH),
    message: text,
    ...(dataText && { dataText }),
  };
}

/** The `data` of a refusal that has arrived. */
export function dataOf({ dataText }: SentRefusal): unknown {
  return dataText === undefined ? undefined : new ValueDecoder().decode(JSON.parse(dataText));
}

/** Encodes `data` as JSON text; undefined if it cannot be encoded within `maxBytes`. */
function textOf(data: unknown, maxBytes: number): string | undefined {
  try {
    const text = encodeValue(data, MAX_DATA_DEPTH);
    return new TextEncoder().encode(text).length <= maxBytes ? text : undefined;
  } catch {
    return undefined;
  }
}
