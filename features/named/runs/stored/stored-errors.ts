/**
 * Stores errors in a run's history. A replayed error must be close enough to the original that the code handles it the
 * same way.
 */
import * as meshErrors from "../../../../base/api/actor/errors.ts";
import { LlmError } from "../../../../base/api/actor/llm-error.ts";
import { RefusalError } from "../../../../base/api/actor/refusal.ts";
import {
  copyThrown,
  type ErrorFields,
  withErrorFields,
} from "../../../../base/api/secrets/error-copy.ts";
import { omissionOf } from "../../../../mailbox/values/stand-ins.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import { canAdopt, LibraryErrors, type StoredClass } from "./library-errors.ts";
import { encodeErrorCopy } from "./partial-results.ts";

/** Marks an error among stored data; its value names the error's class. */
const CLASS = "\0class";

/** An error among stored data. One that format 2 of runs has stored has neither `library` nor `brands`. */
interface StoredError extends ErrorFields {
  readonly [CLASS]: string;
  readonly library?: StoredClass | undefined;
  /** The keys of the registered symbols that the error has as `true`. The AI SDK recognizes its errors by them. */
  readonly brands?: readonly string[];
}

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

/** Encodes what was thrown without its request's secrets, and restores it with its class. */
export class StoredErrors {
  readonly #codec: StateCodec;
  readonly #classes = new Map<string, ErrorClass>();
  readonly #names = new Map<unknown, string>();
  readonly #libraryErrors: LibraryErrors | undefined;
  readonly #warned = new WeakSet<object>();
  readonly #warn: (className: string) => void;

  /**
   * Without `exports`, errors are only shown, so they get no library's class. `warn` is called once for each class that
   * cannot be restored after a restart.
   */
  constructor(codec: StateCodec, exports: object | undefined, warn: (className: string) => void) {
    this.#codec = codec;
    this.#warn = warn;
    this.#libraryErrors = exports && new LibraryErrors();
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
    const data = copyThrown(thrown, (error, fields) => this.#stored(error, fields, thrown));
    return encodeErrorCopy(data);
  }

  #stored(error: Error, fields: ErrorFields, thrown: unknown): StoredError {
    const own: object = Object.getPrototypeOf(error);
    let base = own;
    while (!this.#names.has(base)) base = Object.getPrototypeOf(base);
    // Users cannot import the subclasses of LlmError.
    const library =
      base === LlmError.prototype ? undefined : this.#libraryErrors?.describe(error, base);
    // A cause is often a library's own, which no program tests for.
    if (library !== undefined && error === thrown && !canAdopt(own) && !this.#warned.has(own)) {
      this.#warned.add(own);
      this.#warn(library.names[0] || error.name);
    }
    const brands = Object.getOwnPropertySymbols(error)
      .filter((symbol) => Object.getOwnPropertyDescriptor(error, symbol)?.value === true)
      .flatMap((symbol) => Symbol.keyFor(symbol) ?? []);
    return {
      [CLASS]: this.#names.get(base) as string,
      ...fields,
      ...(library !== undefined && { library }),
      ...(brands.length > 0 && { brands }),
    };
  }

  /**
   * Restores a thrown value. With `isJustThrown`, this thread has encoded it last, and still knows its classes.
   */
  decode(bytes: Uint8Array, isJustThrown = false): unknown {
    return this.#restore(this.#codec.decode(bytes), isJustThrown);
  }

  /** Replaces the stored errors in a decoded value. It works in place, so that objects keep their stand-ins. */
  #restore(value: unknown, isJustThrown: boolean): unknown {
    if (typeof value !== "object" || value === null || omissionOf(value) !== undefined)
      return value;
    const restore = (each: unknown): unknown => this.#restore(each, isJustThrown);
    if (Array.isArray(value)) return value.map(restore);
    if (value instanceof Set) return new Set([...value].map(restore));
    if (value instanceof Map) return new Map([...value].map(([key, each]) => [key, restore(each)]));
    if (Object.getPrototypeOf(value) !== Object.prototype) return value;
    for (const [key, each] of Object.entries(value)) Reflect.set(value, key, restore(each));
    return CLASS in value ? this.#error(value as StoredError, isJustThrown) : value;
  }

  #error(stored: StoredError, isJustThrown: boolean): Error {
    const { hidden, library, brands = [] } = stored;
    const type = this.#classes.get(stored[CLASS]) ?? Error;
    // The constructor is not run: its arguments are unknown.
    const error = type === DOMException ? new DOMException("", String(hidden.name)) : new Error();
    if (library === undefined || this.#libraryErrors === undefined)
      Object.setPrototypeOf(error, type.prototype);
    else this.#libraryErrors.restore(error, library, type.prototype, isJustThrown);
    for (const key of brands)
      Object.defineProperty(error, Symbol.for(key), { value: true, configurable: true });
    return withErrorFields(error, stored);
  }
}
