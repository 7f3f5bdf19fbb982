/**
 * Exact values as JSON, for the client protocol. What JSON lacks is written as `{"$": [tag, ...items]}`. The codec
 * between threads is not used, because it needs Node and is larger than the whole client.
 */
import { lostGettersOf, valueClassProblem } from "../../../mailbox/values/class-members.ts";
import { lossOf, withLoss } from "../../../mailbox/values/stand-ins.ts";

/** A value cannot be encoded or decoded. */
export class ValueProblem extends Error {
  /** Leads from the root to the value, such as `.items[2]`. */
  path = "";
}

const VIEW = /^((Big)?(Int|Uint)(8|16|32|64)|Uint8Clamped|Float(32|64))Array$|^DataView$/;
const ERROR = /^(Eval|Range|Reference|Syntax|Type|URI|Aggregate)?Error$/;
/** Maximum bytes that are spread into one call as arguments. */
const CHUNK = 8192;
/** What an object adds to the size of a value, besides its members. */
const OBJECT_SIZE = 2;
const LOST_GETTER = "is a getter, which is not copied; put its value into a plain object";

type Fields = Record<string, unknown>;

const globals = globalThis as unknown as Record<string, new (buffer?: ArrayBuffer) => object> & {
  readonly Buffer?: {
    isBuffer(value: unknown): boolean;
    from(
      data: ArrayBuffer | Uint8Array | string,
      encoding?: string,
    ): Uint8Array & { toString(encoding: string): string };
  };
};

const tagged = (tag: string, items: readonly unknown[] = []): object => ({ $: [tag, ...items] });

/** Whether it is a primitive that JSON keeps. */
function isScalar(value: unknown): boolean {
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0);
  return typeof value === "string" || typeof value === "boolean" || value === null;
}

/** Whether it is an array without holes or further properties. */
export function isDense(value: unknown): value is unknown[] {
  if (!Array.isArray(value)) return false;
  const keys = Object.keys(value);
  return keys.length === value.length && (keys.at(-1) ?? "-1") === `${value.length - 1}`;
}

function tooDeep(maxDepth: number): ValueProblem {
  return new ValueProblem(`is nested more than ${maxDepth} levels deep; flatten the value`);
}

/**
 * The JSON text of a value. Errors lose their stacks. With `marksGetters`, it names the getters that the copy of an
 * instance lacks, which only a decoder with `takesGetters` accepts. Throws {@link ValueProblem}.
 */
export function encodeValue(value: unknown, maxDepth: number, marksGetters = false): string {
  return textOfValue(value, maxDepth, marksGetters ? checkedLostGetters : checkClass);
}

/** Throws {@link ValueProblem} for an object that cannot be sent, and returns the getters to name in its copy. */
type ClassCheck = (value: object) => object | undefined;

function checkClass(value: object): undefined {
  if (Object.getPrototypeOf(value) === Object.prototype) return;
  const problem = valueClassProblem(value);
  if (problem !== undefined) throw new ValueProblem(problem);
}

function checkedLostGetters(value: object): object | undefined {
  checkClass(value);
  const isPlain = Object.getPrototypeOf(value) === Object.prototype;
  return isPlain ? lossOf(value)?.members : lostGettersOf(value);
}

/** Like {@link encodeValue}. A text that is only compared needs no `check`, which keeps the checks out of its bundle. */
export function textOfValue(value: unknown, maxDepth: number, check?: ClassCheck): string {
  // Fast path: most results and argument lists are a scalar or a flat list of scalars.
  if (isScalar(value) || (isDense(value) && value.every(isScalar))) return JSON.stringify(value);
  return JSON.stringify(new Encoder(maxDepth, check).value(value));
}

class Encoder {
  readonly #maxDepth: number;
  readonly #check: ClassCheck | undefined;
  /** Objects are numbered in the order in which they end. One that has not ended has −1. */
  #numbers: Map<object, number> | undefined;
  #count = 0;
  #depth = 0;

  constructor(maxDepth: number, check: ClassCheck | undefined) {
    this.#maxDepth = maxDepth;
    this.#check = check;
  }

  value(value: unknown): unknown {
    const type = typeof value;
    if (isScalar(value)) return value;
    if (type === "number") return tagged(type, [value === 0 ? "-0" : `${value}`]);
    if (type === "undefined") return tagged(type);
    if (type === "bigint") return tagged(type, [(value as bigint).toString(16)]);
    this.#numbers ??= new Map();
    const number = this.#numbers.get(value as object);
    if (number === -1) throw new ValueProblem("is circular; send an id instead");
    if (number !== undefined) return tagged("ref", [number]);
    if (++this.#depth > this.#maxDepth) throw tooDeep(this.#maxDepth);
    this.#numbers.set(value as object, -1);
    const encoded = this.#object(value as object);
    this.#numbers.set(value as object, this.#count++);
    this.#depth--;
    return encoded;
  }

  #member(value: unknown, step: string | number): unknown {
    try {
      return this.value(value);
    } catch (error) {
      if (error instanceof ValueProblem)
        error.path = (typeof step === "number" ? `[${step}]` : `.${step}`) + error.path;
      throw error;
    }
  }

  #items(items: readonly unknown[]): unknown[] {
    return items.map((item, i) => this.#member(item, i));
  }

  #pairs(value: object, keys: readonly string[]): unknown[] {
    return keys.flatMap((key) => [key, this.#member((value as Fields)[key], key)]);
  }

  #object(value: object): unknown {
    if (isDense(value)) return this.#items(value);
    if (Array.isArray(value))
      return tagged("Array", [value.length, ...this.#pairs(value, Object.keys(value))]);
    if (value instanceof Error) {
      const keys = new Set(["name", ...Object.getOwnPropertyNames(value)]);
      keys.delete("stack");
      let base = Object.getPrototypeOf(value);
      while (!ERROR.test(base.constructor.name)) base = Object.getPrototypeOf(base);
      return tagged(base.constructor.name, this.#pairs(value, [...keys]));
    }
    const lost = this.#check?.(value);
    const type = Object.prototype.toString.call(value).slice(8, -1);
    switch (type) {
      case "Object": {
        const keys = Object.keys(value);
        if (lost)
          return tagged("Instance", [Object.keys(lost).join(), ...this.#pairs(value, keys)]);
        if (keys.includes("$") || keys.includes("__proto__"))
          return tagged(type, this.#pairs(value, keys));
        const fields: Fields = {};
        for (const key of keys) fields[key] = this.#member((value as Fields)[key], key);
        return fields;
      }
      case "Map":
        return tagged(type, this.#items([...(value as Map<unknown, unknown>)].flat()));
      case "Set":
        return tagged(type, this.#items([...(value as Set<unknown>)]));
      case "RegExp":
        return tagged(type, [(value as RegExp).source, (value as RegExp).flags]);
      case "Date":
        return tagged(type, [this.value(value.valueOf())]);
      case "Number":
      case "String":
      case "Boolean":
      case "BigInt":
        return tagged("boxed", [this.value(value.valueOf())]);
    }
    if (type !== "ArrayBuffer" && !VIEW.test(type))
      throw new ValueProblem(`is a ${type}, which cannot be copied; send data instead`);
    const { buffer = value, byteOffset, byteLength } = value as Uint8Array;
    const bytes = new Uint8Array(buffer as ArrayBuffer, byteOffset, byteLength);
    return tagged(globals.Buffer?.isBuffer(value) ? "Buffer" : type, [toBase64(bytes)]);
  }
}

/** Decodes one value, which may come from an untrusted sender. */
export class ValueDecoder {
  /** Members and characters so far. A shared object counts each time, because a receiver may copy it each time. */
  size = 0;
  readonly #maxDepth: number;
  readonly #maxSize: number;
  readonly #takesGetters: boolean;
  readonly #objects: [object: object, size: number][] = [];

  /** Set `takesGetters` only for a value that goes to the program, because reading such a getter throws. */
  constructor(maxDepth: number = Infinity, maxSize: number = Infinity, takesGetters = false) {
    this.#takesGetters = takesGetters;
    this.#maxDepth = maxDepth;
    this.#maxSize = maxSize;
  }

  /** Takes what `JSON.parse` returned, and reuses its objects. Throws {@link ValueProblem}. */
  decode(json: unknown): unknown {
    try {
      return this.#value(json, 1);
    } catch (error) {
      throw error instanceof ValueProblem ? error : new ValueProblem("has a malformed $ tag");
    }
  }

  #grow(size: number): void {
    this.size += size;
    if (this.size > this.#maxSize)
      throw new ValueProblem(`expands to more than ${this.#maxSize} bytes; send less`);
  }

  #value(json: unknown, depth: number): unknown {
    if (typeof json !== "object" || json === null) {
      this.#grow(typeof json === "string" ? json.length + 1 : 1);
      return json;
    }
    const sizeBefore = this.size;
    this.#grow(OBJECT_SIZE);
    const list = (json as { $?: unknown[] }).$;
    if (list !== undefined) {
      const [tag, first] = list;
      if (tag === "undefined") return undefined;
      if (tag === "number") return Number(checked(first, "string"));
      if (tag === "bigint") {
        const digits = checked(first, "string");
        this.#grow(digits.length);
        return digits[0] === "-" ? -BigInt(`0x${digits.slice(1)}`) : BigInt(`0x${digits}`);
      }
      if (tag === "ref") {
        const [object, size] = this.#objects[checked(first, "number")];
        this.#grow(size);
        return object;
      }
    }
    if (depth > this.#maxDepth) throw tooDeep(this.#maxDepth);
    const members = list ?? json;
    if (Array.isArray(members))
      for (let i = 0; i < members.length; i++) members[i] = this.#value(members[i], depth + 1);
    else
      for (const key of Object.keys(json)) {
        this.#grow(key.length);
        // The property exists, so even `__proto__` reaches no setter.
        (json as Fields)[key] = this.#value((json as Fields)[key], depth + 1);
      }
    const value = list === undefined ? json : this.#revive(list);
    this.#objects.push([value, this.size - sizeBefore]);
    return value;
  }

  #revive([name, ...items]: unknown[]): object {
    const tag = checked(name, "string");
    const [first, second] = items;
    switch (tag) {
      case "Object":
        return withPairs({}, items);
      case "Instance": {
        if (!this.#takesGetters) throw new TypeError();
        const names = checked(first, "string").split(",");
        this.#grow(names.length * LOST_GETTER.length);
        const members = Object.fromEntries(names.map((name) => [name, LOST_GETTER]));
        return withLoss(withPairs({}, items.slice(1)), { members, isPassedOn: true });
      }
      case "Array": {
        const array = withPairs(new Array(checked(first, "number")), items.slice(1));
        this.#grow(array.length);
        return array;
      }
      case "Map": {
        const map = new Map();
        for (let i = 0; i < items.length; i += 2) map.set(items[i], items[i + 1]);
        return map;
      }
      case "Set":
        return new Set(items);
      case "RegExp":
        return new RegExp(checked(first, "string"), checked(second, "string"));
      case "Date":
        return new Date(checked(first, "number"));
      case "boxed":
        return Object(first);
    }
    if (ERROR.test(tag)) {
      const error = Object.setPrototypeOf(new Error(), globals[tag].prototype);
      // Drop the stack, which would point at this decoder.
      delete error.stack;
      return withPairs(error, items, ["name", "message", "cause", "errors"]);
    }
    const bytes = fromBase64(checked(first, "string"));
    if (tag === "ArrayBuffer") return bytes.buffer;
    if (tag === "Buffer") return globals.Buffer?.from(bytes.buffer) ?? bytes;
    if (!VIEW.test(tag)) throw new TypeError();
    return new globals[tag](bytes.buffer);
  }
}

function toBase64(bytes: Uint8Array): string {
  if (globals.Buffer) return globals.Buffer.from(bytes).toString("base64");
  let text = "";
  for (let at = 0; at < bytes.length; at += CHUNK)
    text += Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + CHUNK));
  return btoa(text);
}

/** Throws for text that is not base64. */
function fromBase64(base64: string): Uint8Array<ArrayBuffer> {
  // Node's decoder is many times as fast, which a server needs for a file. It skips what is not base64.
  const fast = globals.Buffer?.from(base64, "base64");
  if (fast?.toString("base64") === base64) return new Uint8Array(fast);
  const text = atob(base64);
  return new Uint8Array(text.length).map((_, i) => text.charCodeAt(i));
}

function checked<Type extends "string" | "number">(
  item: unknown,
  type: Type,
): { string: string; number: number }[Type] {
  const actual: string = typeof item;
  if (actual !== type) throw new TypeError();
  return item as never;
}

function withPairs<T extends object>(target: T, pairs: unknown[], hidden?: string[]): T {
  for (let i = 0; i < pairs.length; i += 2) {
    const key = checked(pairs[i], "string");
    Object.defineProperty(target, key, {
      value: pairs[i + 1],
      enumerable: !hidden?.includes(key),
      writable: true,
      configurable: true,
    });
  }
  return target;
}
