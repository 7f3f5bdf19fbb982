/** Finds the edits between any two values. It is fastest if they share their unchanged parts. */
import { type Edit, EditType, memberOf } from "./edits.ts";
import { encodeValue, isDense } from "./json-values.ts";

const { SET, DELETE, SPLICE, APPEND } = EditType;
/** Budget of comparisons, per item of a list, for finding where items have moved. */
const SEARCHES_AN_ITEM = 4;
/** Once that budget is used up, the search still looks this many items ahead. */
const MIN_LOOKAHEAD = 3;
const MAX_LEAF_DEPTH = 512;
/** An integer key. Objects list such keys in numeric order, not in the order of insertion. */
const INDEX = /^(0|[1-9]\d{0,8})$/;

type Path = readonly unknown[];

const isObject = (value: unknown): value is object => typeof value === "object" && value !== null;
const isPlain = (value: object): boolean => Object.getPrototypeOf(value) === Object.prototype;

/** The edits that turn `old` into `next`; none if the two are equal. The edits share objects with `next`. */
export function diffValues(old: unknown, next: unknown): Edit[] {
  const edits: Edit[] = [];
  compare(old, next, [], edits);
  return edits;
}

/**
 * Appends the edits for one value. Returns whether any part of `old` is kept; if none is, a single edit replaces it.
 */
function compare(old: unknown, next: unknown, path: Path, edits: Edit[]): boolean {
  if (Object.is(old, next)) return true;
  if (typeof old === "string" && typeof next === "string" && hasGrown(old, next)) {
    edits.push([APPEND, ...path, next.slice(old.length)]);
    return true;
  }
  const from = edits.length;
  let keeps = false;
  if (isDense(old) && isDense(next)) keeps = compareLists(old, next, path, edits);
  else if (hasKeys(old) && hasKeys(next) && isPlain(old) === isPlain(next))
    keeps = compareKeyed(old, next, path, edits);
  else if (!isEqual(old, next)) edits.push([]);
  if (keeps || edits.length === from) return true;
  edits.length = from;
  edits.push([SET, ...path, next]);
  return false;
}

/** Whether `next` continues `old`. Half of a surrogate pair would not survive as UTF-8. */
function hasGrown(old: string, next: string): boolean {
  const endsInHighSurrogate = (old.charCodeAt(old.length - 1) & 0xfc00) === 0xd800;
  // V8 compares equal strings as memory, and `startsWith` one character at a time.
  return old !== "" && !endsInHighSurrogate && next.slice(0, old.length) === old;
}

/** Whether it is an object or Map whose keys can be steps of a path. */
function hasKeys(value: unknown): value is object {
  if (value instanceof Map) return ![...value.keys()].some(isObject);
  return isObject(value) && isPlain(value) && !Object.hasOwn(value, "__proto__");
}

function compareKeyed(old: object, next: object, path: Path, edits: Edit[]): boolean {
  const isMap = old instanceof Map;
  const keysOf = (of: object): unknown[] => (of instanceof Map ? [...of.keys()] : Object.keys(of));
  const has = (of: object, key: unknown): boolean =>
    of instanceof Map ? of.has(key) : Object.hasOwn(of, key as string);
  const keys = keysOf(old);
  for (const key of keys) if (!has(next, key)) edits.push([DELETE, ...path, key]);
  let keeps = false;
  let at = 0;
  for (const key of keysOf(next)) {
    const value = memberOf(next, key);
    let isInPlace = has(old, key);
    // Keep the order of keys. A key that is set goes to the end, so every key that follows a new or moved key is
    // deleted and set again.
    if (Object.is(keys[at], key) || isMap || !INDEX.test(key as string)) {
      while (at < keys.length && !Object.is(keys[at], key)) at++;
      if (at++ >= keys.length && isInPlace) {
        edits.push([DELETE, ...path, key]);
        isInPlace = false;
      }
    }
    if (!isInPlace) edits.push([SET, ...path, key, value]);
    else if (Object.is(memberOf(old, key), value)) keeps = true;
    else keeps = compare(memberOf(old, key), value, [...path, key], edits) || keeps;
  }
  return keeps;
}

function compareLists(old: unknown[], next: unknown[], path: Path, edits: Edit[]): boolean {
  let searches = SEARCHES_AN_ITEM * (old.length + next.length);
  let keeps = false;
  let [i, j] = [0, 0];
  const matches = (a: number, b: number): boolean =>
    a < old.length && b < next.length && isEqual(old[a], next[b]);
  while (i < old.length && j < next.length) {
    if (old[i] === next[j] && old[i] !== 0) keeps = true;
    else if (isEqual(old[i], next[j])) keeps = true;
    else {
      const left = Math.max(old.length - i, next.length - j);
      const reach = matches(i + 1, j + 1) ? 0 : Math.min(left, Math.max(searches, MIN_LOOKAHEAD));
      let k = 1;
      while (k < reach && !matches(i + k, j) && !matches(i, j + k)) k++;
      searches -= k;
      if (k < reach) {
        const deleted = matches(i + k, j) ? k : 0;
        edits.push([SPLICE, ...path, j, deleted, next.slice(j, j + k - deleted)]);
        i += deleted;
        j += k - deleted;
        continue;
      }
      keeps = compare(old[i], next[j], [...path, j], edits) || keeps;
    }
    i++;
    j++;
  }
  if (i < old.length || j < next.length)
    edits.push([SPLICE, ...path, j, old.length - i, next.slice(j)]);
  return keeps;
}

function isEqual(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (!isObject(a) || !isObject(b) || Object.getPrototypeOf(a) !== Object.getPrototypeOf(b))
    return false;
  if (Array.isArray(a)) {
    const list = b as unknown[];
    if (a.length !== list.length) return false;
    for (let i = 0; i < a.length; i++) if (!isEqual(a[i], list[i])) return false;
    if (isDense(a) && isDense(list)) return true;
  }
  if (isPlain(a)) {
    for (const key in a) if (!isEqual(memberOf(a, key), memberOf(b, key))) return false;
    return isEqual(Object.keys(a), Object.keys(b));
  }
  if (a instanceof Date) return Object.is(a.getTime(), (b as Date).getTime());
  if (a instanceof Map || a instanceof Set) return isEqual([...a], [...(b as Set<unknown>)]);
  return encodeValue(a, MAX_LEAF_DEPTH) === encodeValue(b, MAX_LEAF_DEPTH);
}
