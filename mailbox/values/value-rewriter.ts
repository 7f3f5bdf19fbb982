/** The slow path of encoding: rewrites a value that is not plain into one that msgpack carries, or refuses it. */
import { types } from "node:util";
import { AuthorizedMessage } from "./authorized-message.ts";
import { lostGettersOf, valueClassProblem } from "./class-members.ts";
import { MAX_DEPTH } from "./max-depth.ts";
import {
  isPlainBigInt,
  isPlainKey,
  isPlainPrimitive,
  isPlainText,
  MAX_KEYS,
  MAX_PARTS,
  OBJECT_PARTS,
} from "./plain-values.ts";
import { allowsCopies, classWithPrivateFields } from "./private-fields.ts";
import { type Loss, leftOut, lossOf, type Omission, omissionOf } from "./stand-ins.ts";
import { ERROR_CLASSES, isKnownView, Tag, type Tagged, tagged } from "./tagged-values.ts";

/** Levels that the runtime's own records may add around a value that it forwards. */
const ENVELOPE_DEPTH = 32;

/** How a codec treats values. */
export interface ValuePolicy {
  /**
   * - `exact`, the default, carries a value as `structuredClone` does, and refuses what it cannot carry.
   * - `forward` is for values that were accepted before and are encoded again, perhaps inside the runtime's own
   *   records. It refuses none of them.
   * - `raw` is for the runtime's own records of numbers, names and bytes. They go to msgpack unchecked, so bytes arrive
   *   as a Buffer, and an object that occurs twice as two.
   */
  readonly mode?: "exact" | "forward" | "raw";
  /** Called for each object that is not plain or binary. It refuses one by throwing. */
  readonly onInstance?: ((value: object, pathOf: () => string) => void) | undefined;
  /**
   * Gives what is encoded in place of an object, which is the property `key` of its parent. With it, a part that cannot be
   * carried becomes a stand-in, instead of being refused.
   */
  readonly substitute?: (value: object, key: unknown, pathOf: () => string) => object;
  /** Makes the error for a value that cannot be carried. Default: a TypeError. */
  readonly errorOf?: (path: string, problem: string) => Error;
}

/** A step of a path: a property, an index, or an entry of a Map or Set. */
type Step =
  string | number | { readonly key: unknown } | { readonly of: string; readonly at: number };

/** Steps shown at each end of a long path. */
const SHOWN_STEPS = 6;
/** Characters shown of a key. */
const SHOWN_KEY = 40;

/** Rewrites values by one policy. */
export class ValueRewriter {
  readonly #policy: ValuePolicy;
  readonly #isForwarding: boolean;
  readonly #isPartial: boolean;
  #root = "";
  #steps: Step[] = [];
  /** The objects that contain the current one, and how many steps lead to each. */
  #ancestors: object[] = [];
  #ancestorSteps: number[] = [];
  #depth = 0;
  #parts = 0;
  /** The part count of each finished object, and the ids of objects that occur more than once. */
  #done = new Map<object, number>();
  readonly #sharedIds = new Map<object, number>();
  readonly #pathOf = (): string => this.#path();

  constructor(policy: ValuePolicy) {
    this.#policy = policy;
    this.#isForwarding = policy.mode === "forward";
    this.#isPartial = policy.substitute !== undefined;
  }

  /** Rewrites `value`, whose path is `root`, for msgpack. Throws the policy's error if it is unsupported. */
  rewrite(value: unknown, root: string): unknown {
    this.#root = root;
    this.#depth = 0;
    this.#parts = 0;
    try {
      const rewritten = this.#value(value);
      if (this.#sharedIds.size === 0) return rewritten;
      // Second pass: only now is it known which first occurrences need an id.
      this.#done.clear();
      this.#parts = 0;
      return this.#value(value);
    } catch (error) {
      this.#steps = [];
      this.#ancestors = [];
      this.#ancestorSteps = [];
      throw error;
    } finally {
      // A cleared Map keeps its old table, and so the value, until the next full collection.
      if (this.#done.size > 0) this.#done = new Map();
      if (this.#sharedIds.size > 0) this.#sharedIds.clear();
    }
  }

  #member(step: Step, value: unknown): unknown {
    this.#parts++;
    if (isPlainPrimitive(value)) return value;
    this.#steps.push(step);
    const isObject = typeof value === "object" && value !== null;
    // Bypass #value to save one stack frame per level.
    const rewritten = isObject ? this.#object(value) : this.#value(value);
    this.#steps.pop();
    return rewritten;
  }

  #value(value: unknown): unknown {
    switch (typeof value) {
      case "string":
        return textOf(value);
      case "number":
        return Object.is(value, -0) ? tagged([Tag.MINUS_ZERO]) : value;
      case "bigint":
        return isPlainBigInt(value) ? value : tagged([Tag.BIGINT, value.toString(16)]);
      case "object":
        return value === null ? null : this.#object(value);
      case "function":
        if (this.#isForwarding) return undefined;
        return this.#refuse("is a function, which cannot be copied; send data instead", value);
      case "symbol":
        return this.#refuse("is a symbol, which cannot be copied; send a string instead");
      default:
        return value;
    }
  }

  #object(value: object): unknown {
    // Any other look at a stand-in is a use of it.
    const omission = this.#isPartial ? omissionOf(value) : undefined;
    if (omission !== undefined) return omitted(omission);
    if (value instanceof AuthorizedMessage)
      return new AuthorizedMessage(value.requires, value.token, this.#value(value.message));
    if (this.#done.has(value)) return this.#reference(value);
    const partsBefore = this.#parts;
    const id = this.#sharedIds.get(value);
    // The id wraps it in one more level.
    const levels = id === undefined ? 1 : 2;
    const problem = this.#nestingProblem(value, levels);
    if (problem !== undefined) return this.#refuse(problem);
    const source = this.#policy.substitute?.(value, this.#steps.at(-1), this.#pathOf) ?? value;
    if (source !== value && omissionOf(source) !== undefined) return this.#object(source);
    this.#enter(value, levels);
    let rewritten: unknown;
    if (Array.isArray(source)) rewritten = this.#array(source);
    else if (Object.getPrototypeOf(source) === Object.prototype)
      rewritten = this.#withLoss(this.#record(source), lossOf(source));
    else {
      if (!ArrayBuffer.isView(source)) this.#policy.onInstance?.(source, this.#pathOf);
      rewritten = this.#instance(source);
    }
    this.#ancestors.pop();
    this.#ancestorSteps.pop();
    this.#depth -= levels;
    this.#done.set(value, this.#parts - partsBefore);
    return id === undefined ? rewritten : tagged([Tag.SHARED, id, rewritten]);
  }

  #nestingProblem(value: object, levels: number): string | undefined {
    const ancestor = this.#ancestors.indexOf(value);
    if (ancestor >= 0) {
      const target = this.#path(this.#ancestorSteps[ancestor]);
      return `is circular: it refers back to ${target}; send an id instead`;
    }
    const slack = this.#isForwarding ? ENVELOPE_DEPTH : 0;
    if (this.#depth + levels <= MAX_DEPTH + slack) return undefined;
    return `is nested more than ${MAX_DEPTH} levels deep; flatten the value`;
  }

  #enter(value: object, levels: number): void {
    this.#depth += levels;
    this.#ancestors.push(value);
    this.#ancestorSteps.push(this.#steps.length);
    this.#count(OBJECT_PARTS, 0);
  }

  /** Counts `parts`. Rejects a value that, with the parts `ahead`, is too large to walk in reasonable time. */
  #count(parts: number, ahead: number): void {
    this.#parts += parts;
    if (this.#parts + ahead > MAX_PARTS && !this.#isForwarding)
      throw this.#refusal(`makes the value too large (over ${MAX_PARTS} parts); send less`);
  }

  #reference(value: object): Tagged {
    this.#count(this.#done.get(value) ?? 0, 0);
    const id = this.#sharedIds.get(value) ?? this.#sharedIds.size;
    this.#sharedIds.set(value, id);
    return tagged([Tag.REFERENCE, id]);
  }

  #array(array: readonly unknown[]): unknown {
    this.#count(0, array.length);
    const items: unknown[] = [];
    const holes: number[] = [];
    for (let i = 0; i < array.length; i++) {
      if (!(i in array)) holes.push(i);
      items.push(this.#member(i, array[i]));
    }
    const itemCount = array.length - holes.length;
    if (holes.length === 0 && Object.values(array).length === itemCount) return items;
    const others = Object.keys(array).slice(itemCount);
    const list: unknown[] = [Tag.ARRAY, holes, items.length];
    for (const item of items) list.push(item);
    return this.#properties(list, array, others);
  }

  /** The own enumerable properties of any object. */
  #record(value: object): unknown {
    const keys = Object.keys(value);
    if (keys.length > MAX_KEYS || !keys.every(isPlainKey))
      return this.#properties([Tag.OBJECT], value, keys);
    const record: Record<string, unknown> = {};
    for (const key of keys) record[key] = this.#member(key, this.#read(value, key));
    return record;
  }

  #read(value: object, key: string): unknown {
    if (!this.#isPartial) return Reflect.get(value, key);
    this.#steps.push(key);
    try {
      return Reflect.get(value, key);
    } catch {
      return leftOut(`${this.#path()} is a getter that has thrown`);
    } finally {
      this.#steps.pop();
    }
  }

  /** Adds the members that a rewritten object lacks. */
  #withLoss(record: unknown, loss: Loss | undefined): unknown {
    if (loss === undefined || !(loss.isPassedOn || this.#isPartial)) return record;
    // As a shared object, the list is written once for all instances of a class.
    const id = this.#sharedIds.get(loss.members);
    let members: unknown;
    if (this.#done.has(loss.members)) members = this.#reference(loss.members);
    else {
      members = this.#record(loss.members);
      this.#done.set(loss.members, 0);
      if (id !== undefined) members = tagged([Tag.SHARED, id, members]);
    }
    return tagged([Tag.WITH_LOSS, record, members, loss.isPassedOn]);
  }

  #properties(list: unknown[], value: object, keys: readonly string[]): Tagged {
    for (const key of keys) list.push(textOf(key), this.#member(key, this.#read(value, key)));
    return tagged(list);
  }

  /** Rewrites any other object with the semantics of `structuredClone`. */
  #instance(value: object): unknown {
    if (ArrayBuffer.isView(value) && !Buffer.isBuffer(value)) {
      const name = (value as Uint8Array)[Symbol.toStringTag];
      if (isKnownView(name)) return tagged([Tag.BINARY, name, bytesOf(value)]);
    }
    if (types.isDate(value)) return new Date(value.getTime());
    if (types.isMap(value)) {
      const list: unknown[] = [Tag.MAP];
      let at = 0;
      for (const [key, item] of value)
        list.push(this.#member({ of: "keys", at: at++ }, key), this.#member({ key }, item));
      return tagged(list);
    }
    if (types.isSet(value)) {
      const list: unknown[] = [Tag.SET];
      let at = 0;
      for (const item of value) list.push(this.#member({ of: "values", at: at++ }, item));
      return tagged(list);
    }
    if (Buffer.isBuffer(value)) return value;
    const kind = kindOf(value);
    if (types.isArrayBuffer(value)) return tagged([Tag.BINARY, kind, bytesOf(value)]);
    if (types.isRegExp(value)) return tagged([Tag.REGEXP, textOf(value.source), value.flags]);
    if (isError(value)) return this.#error(value);
    if (types.isBoxedPrimitive(value)) return tagged([Tag.BOXED, this.#value(value.valueOf())]);
    if (this.#isForwarding) return this.#record(value);
    if (this.#isPartial && kind === "Headers")
      return tagged([Tag.HEADERS, [...(value as Headers)], this.#record(value)]);
    const problem = valueClassProblem(value) ?? hiddenContentProblem(value, kind);
    if (problem !== undefined) return this.#refuse(problem);
    const members = allowsCopies(value) ? undefined : lostGettersOf(value);
    return this.#withLoss(this.#record(value), members && { members, isPassedOn: true });
  }

  #error(error: Error): Tagged {
    const Class = ERROR_CLASSES.find((each) => error instanceof each) ?? Error;
    const keys = Object.keys(error);
    const hidden = ["stack", "message", "cause", "errors", "name"].filter(
      (key) =>
        !keys.includes(key) &&
        (Object.hasOwn(error, key) || Reflect.get(error, key) !== Class.prototype[key]),
    );
    const list: unknown[] = [Tag.ERROR, Class.name, hidden.length];
    return this.#properties(list, error, [...hidden, ...keys]);
  }

  /** Throws the policy's error for the current part, or else leaves that part out. */
  #refuse(problem: string, part?: unknown): Tagged {
    if (!this.#isPartial) throw this.#refusal(problem);
    const isFunction = typeof part === "function";
    const standIn = omissionOf(part) ? part : leftOut(`${this.#path()} ${problem}`, { isFunction });
    return omitted(omissionOf(standIn) as Omission);
  }

  #refusal(problem: string): Error {
    const path = this.#path();
    return this.#policy.errorOf?.(path, problem) ?? new TypeError(`${path} ${problem}`);
  }

  /** The path of the first `count` steps, such as `message.items[2].get("a")`. */
  #path(count = this.#steps.length): string {
    const steps = this.#steps.slice(0, count).map(shownStep);
    if (count > 3 * SHOWN_STEPS) steps.splice(SHOWN_STEPS, count - 2 * SHOWN_STEPS, " … ");
    return this.#root + steps.join("");
  }
}

function omitted({ problem, code, isFunction }: Omission): Tagged {
  return tagged([Tag.LEFT_OUT, textOf(problem), code, isFunction]);
}

/** Why an object is refused whose content is not in its properties, such as a URL or an iterator. */
function hiddenContentProblem(value: object, kind: string): string | undefined {
  if (kind === "Promise") return "is of type Promise, which cannot be copied; await it first";
  if (kind !== "Object" && kind !== "Module")
    return `is of type ${kind}, which cannot be copied; send its data instead`;
  const className = classWithPrivateFields(value);
  if (className === undefined) return undefined;
  return `is an instance of ${className}, whose private fields cannot be copied; use its data as a plain object`;
}

function textOf(text: string): string | Tagged {
  return isPlainText(text) ? text : tagged([Tag.TEXT, Buffer.from(text, "utf16le")]);
}

function bytesOf(value: ArrayBuffer | ArrayBufferView): Uint8Array {
  return ArrayBuffer.isView(value)
    ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    : new Uint8Array(value);
}

function isError(value: object): value is Error {
  return value instanceof Error || types.isNativeError(value);
}

/** The built-in type of an object; "Object" for instances of ordinary classes. */
function kindOf(value: object): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

function shownStep(step: Step): string {
  if (typeof step === "number") return `[${step}]`;
  if (typeof step === "object")
    return "key" in step ? `.get(${literalOf(step.key)})` : `.${step.of}()[${step.at}]`;
  const isName = step.length <= SHOWN_KEY && /^[A-Za-z_$][\w$]*$/.test(step);
  return isName ? `.${step}` : `[${literalOf(step)}]`;
}

/** A key as source text, shortened, with control characters escaped. */
function literalOf(key: unknown): string {
  if (typeof key !== "string") return Object(key) === key ? "…" : String(key);
  return JSON.stringify(key.length > SHOWN_KEY ? `${key.slice(0, SHOWN_KEY)}…` : key);
}
