/**
 * Stores errors in a run's history. A replayed error must be close enough to the original that the code handles it the
 * same way.
 */
import { thrownMessage } from "../../../api/actor/error-details.ts";
import * as meshErrors from "../../../api/actor/errors.ts";
import { LlmError } from "../../../api/actor/llm-error.ts";
import { RefusalError } from "../../../api/actor/refusal.ts";
import type { StateCodec } from "../../state/state-codec.ts";

/** Limits on one error with its causes. Data beyond them, such as an HTTP client's sockets, is left out. */
const MAX_VALUES = 10_000;
const MAX_CHARACTERS = 1_000_000;
const MAX_DEPTH = 32;
/** Marks an error among stored data; its value names the error's class. */
const CLASS = "\0class";

type ErrorClass = abstract new (...args: never[]) => Error;

const BUILT_IN = {
  Error,
  TypeError,
  RangeError,
  SyntaxError,
  ReferenceError,
  URIError,
  EvalError,
  AggregateError,
  DOMException,
  LlmError,
  RefusalError,
  ...meshErrors,
};

/** Encodes what was thrown, and restores it with its class if that is built in or the kinds' module exports it. */
export class StoredErrors {
  readonly #codec: StateCodec;
  readonly #classes = new Map<string, ErrorClass>();
  readonly #names = new Map<unknown, string>();
  readonly #warned = new WeakSet<object>();
  readonly #warn: (className: string) => void;

  /** `warn` is called once for each class that cannot be restored. */
  constructor(codec: StateCodec, exports: object | undefined, warn: (className: string) => void) {
    this.#codec = codec;
    this.#warn = warn;
    const exported = Object.entries(exports ?? {}).map(([name, type]) => [`kinds.${name}`, type]);
    for (const [name, type] of [...exported, ...Object.entries(BUILT_IN)]) {
      if (type !== Error && !(typeof type === "function" && type.prototype instanceof Error))
        continue;
      this.#classes.set(name, type);
      this.#names.set(type.prototype, name);
    }
  }

  /** Encodes a thrown value. Never throws. */
  encode(thrown: unknown): Uint8Array {
    const budget = { values: MAX_VALUES, characters: MAX_CHARACTERS };
    const parents = new Set<object>();
    const data = (value: unknown): unknown => {
      if (typeof value === "function" || typeof value === "symbol") return undefined;
      if (typeof value === "string") {
        const kept = value.slice(0, Math.max(1000, budget.characters));
        budget.characters -= kept.length;
        return kept;
      }
      if (typeof value !== "object" || value === null || value instanceof Date) return value;
      if (value instanceof Uint8Array) {
        budget.characters -= value.length;
        return budget.characters > 0 ? value : undefined;
      }
      if (parents.has(value) || parents.size === MAX_DEPTH) return undefined;
      parents.add(value);
      const copy = copyOf(value);
      parents.delete(value);
      return copy;
    };
    const fits = (): boolean => budget.values-- > 0;
    const fields = (value: object, keys: readonly string[]): Record<string, unknown> =>
      Object.fromEntries(keys.filter(fits).map((key) => [key, data(Reflect.get(value, key))]));
    const copyOf = (value: object): unknown => {
      if (Array.isArray(value)) return value.filter(fits).map(data);
      if (value instanceof Set) return new Set([...value].filter(fits).map(data));
      if (value instanceof Map)
        return new Map([...value].filter(fits).map(([key, each]) => [data(key), data(each)]));
      if (!(value instanceof Error)) return fields(value, Object.keys(value));
      const own = Object.keys(value);
      const hidden = ["name", "message", "stack", "code", "cause", "errors"].filter(
        (key) => key in value && !own.includes(key),
      );
      return {
        [CLASS]: this.#nameOf(value, value === thrown),
        hidden: fields(value, hidden),
        own: fields(value, own),
      };
    };
    try {
      return this.#codec.copyOf(data(thrown), "error");
    } catch {
      // A getter has thrown.
      const hidden = { message: thrownMessage(thrown, 1000) };
      return this.#codec.copyOf({ [CLASS]: "Error", hidden, own: {} }, "error");
    }
  }

  /**
   * The name of the error's class, or else of its nearest ancestor class that can be restored. Warns once about a class
   * that cannot be restored, except for a cause (often a library's error) and for a subclass of LlmError, which users
   * cannot import.
   */
  #nameOf(error: Error, mayWarn: boolean): string {
    const own = Object.getPrototypeOf(error);
    let prototype = own;
    while (!this.#names.has(prototype)) prototype = Object.getPrototypeOf(prototype);
    const isLost = prototype !== own && prototype !== LlmError.prototype;
    if (mayWarn && isLost && !this.#warned.has(own)) {
      this.#warned.add(own);
      this.#warn(own.constructor?.name || error.name);
    }
    return this.#names.get(prototype) as string;
  }

  decode(bytes: Uint8Array): unknown {
    return this.#restore(this.#codec.decode(bytes));
  }

  #restore(value: unknown): unknown {
    if (typeof value !== "object" || value === null) return value;
    if (Array.isArray(value)) return value.map((each) => this.#restore(each));
    if (Object.getPrototypeOf(value) !== Object.prototype) return value;
    const entries = Object.entries(value).map(([key, each]) => [key, this.#restore(each)]);
    const fields = Object.fromEntries(entries);
    if (!(CLASS in fields)) return fields;
    const { hidden, own } = fields;
    const type = this.#classes.get(fields[CLASS]) ?? Error;
    // The constructor is not run: its arguments are unknown.
    const error = type === DOMException ? new DOMException("", hidden.name) : new Error();
    Object.setPrototypeOf(error, type.prototype);
    for (const [key, each] of Object.entries({ ...hidden, ...own })) {
      const property = { value: each, writable: true, configurable: true };
      Object.defineProperty(error, key, { ...property, enumerable: Object.hasOwn(own, key) });
    }
    return error;
  }
}
