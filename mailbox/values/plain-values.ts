/** The check on the per-message path: whether msgpack carries a value unchanged, as it does nearly all messages. */
import { passesOnLoss } from "./stand-ins.ts";

/** Deeper values take the slow path, which also finds circular ones. */
const QUICK_DEPTH = 64;

/** Maximum parts of one value, where an object counts as eight. An object that occurs twice counts twice. */
export const MAX_PARTS: number = 2 ** 25;
/** Parts that an object counts as, besides one for each member. */
export const OBJECT_PARTS = 8;
/** The most keys that msgpackr writes of one object. */
export const MAX_KEYS = 0xffff;

/** Up to this many objects, searching a list is faster than filling a set. */
const FEW_OBJECTS = 512;

const OBJECT_PROTOTYPE = Object.prototype;
const BYTE_ORDER_MARK = 0xfeff;

/** False for text that a UTF-8 round trip changes: it has a lone surrogate or starts with a byte order mark. */
export function isPlainText(text: string): boolean {
  return text === "" || (text.charCodeAt(0) !== BYTE_ORDER_MARK && text.isWellFormed());
}

/** False also for `__proto__`, which msgpackr renames, and `__keys__`, which corrupts its tree of shapes. */
export function isPlainKey(key: string): boolean {
  return key !== "__proto__" && key !== "__keys__" && isPlainText(key);
}

/** Whether msgpack has an integer type for it. */
export function isPlainBigInt(value: bigint): boolean {
  return value >= -0x8000000000000000n && value <= 0xffffffffffffffffn;
}

/** The objects seen in one walk, because an object that occurs twice must keep its identity. */
export class MetObjects {
  readonly #few: (object | undefined)[] = new Array(FEW_OBJECTS).fill(undefined);
  #count = 0;
  #many: Set<unknown> | undefined;

  /** False if the object was seen before. */
  add(value: object): boolean {
    const few = this.#few;
    if (this.#count < FEW_OBJECTS) {
      few[this.#count] = value;
      // V8 compares several items at a time here, and stops at the one just added.
      return few.indexOf(value) === this.#count++;
    }
    this.#many ??= new Set(few);
    const { size } = this.#many;
    return this.#many.add(value).size > size;
  }

  clear(): void {
    while (this.#count > 0) this.#few[--this.#count] = undefined;
    this.#many = undefined;
  }
}

/** Checks whether a value is plain. */
export class PlainCheck {
  readonly #met = new MetObjects();

  /** True if msgpack can encode `value` as it is. False only means that it needs the slow path. */
  accepts(value: unknown): boolean {
    if (typeof value !== "object" || value === null) return isPlainPrimitive(value);
    try {
      return walk(value, 1, MAX_PARTS, this.#met) >= 0;
    } finally {
      this.#met.clear();
    }
  }
}

/** Whether it is no object, and msgpack carries it unchanged. */
export function isPlainPrimitive(value: unknown): boolean {
  if (typeof value === "string") return isPlainText(value);
  if (typeof value === "number") return value !== 0 || 1 / value > 0;
  if (typeof value === "boolean" || value === undefined || value === null) return true;
  return typeof value === "bigint" && isPlainBigInt(value);
}

/** Cache of plain keys by position in the walk. Messages repeat their keys, and comparing beats checking. */
const plainKeys: string[] = new Array(256).fill("");
/** Longer keys are not kept. */
const MAX_KEPT_KEY = 64;

/** Returns what is left of `parts` after this object; negative if it is not plain. */
function walk(value: object, depth: number, parts: number, met: MetObjects): number {
  if (depth > QUICK_DEPTH || !met.add(value)) return -1;
  let left = parts - OBJECT_PARTS;
  if (Array.isArray(value)) {
    const { length } = value;
    left -= length;
    for (let i = 0; i < length && left >= 0; i++) {
      const item: unknown = value[i];
      if (typeof item === "object" && item !== null) left = walk(item, depth + 1, left, met);
      else if (item === undefined ? !(i in value) : !isPlainPrimitive(item)) return -1;
    }
    // Only a copy of the array shows properties other than its items.
    return left >= 0 && Object.values(value).length === length ? left : -1;
  }
  const prototype = Object.getPrototypeOf(value);
  if (prototype !== OBJECT_PROTOTYPE)
    return prototype === Buffer.prototype || prototype === Date.prototype ? left : -1;
  if (passesOnLoss(value)) return -1;
  let count = 0;
  for (const key in value) {
    const slot = (depth * 16 + count++) & 0xff;
    if (plainKeys[slot] !== key) {
      if (!isPlainKey(key)) return -1;
      if (key.length <= MAX_KEPT_KEY) plainKeys[slot] = key;
    }
    const item: unknown = value[key as keyof object];
    if (typeof item === "object" && item !== null) left = walk(item, depth + 1, left, met);
    else if (!isPlainPrimitive(item)) return -1;
    if (--left < 0) return -1;
  }
  return count <= MAX_KEYS ? left : -1;
}
