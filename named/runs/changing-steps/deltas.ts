/**
 * Three-way merges. An `Edit` fits only the value that it was made for, but a delta has both sides of a change. So it can
 * be made again, or undone, after other steps have changed the value.
 */
import { isDeepStrictEqual } from "node:util";
import { isObject } from "../../state/state-tree.ts";
import type { StatePath } from "./state-paths.ts";

/** The difference between two values. */
export type Delta =
  | ValueDelta
  | { readonly type: "object" | "map"; readonly members: ReadonlyMap<unknown, Delta> }
  | { readonly type: "text"; readonly at: number; readonly added: string }
  | ({ readonly type: "set" } & Items)
  | ListDelta;

/** A replaced value. A side that it lacks is a member that does not exist. */
export interface ValueDelta {
  readonly type: "value";
  readonly before?: unknown;
  readonly after?: unknown;
}

interface Items {
  readonly before: readonly unknown[];
  readonly after: readonly unknown[];
}

/** The items that differ. They begin at index `at`, and `rest` equal items follow. */
interface ListDelta extends Items {
  readonly type: "list";
  readonly at: number;
  readonly rest: number;
}

/** How {@link merge} applies a delta. */
export interface MergeOptions {
  /** Undoes the change. Where it cannot be merged, the present value is the later one, and stays. */
  readonly isUndo?: boolean;
  /** Sets numbers and new members to their stored values, without a merge. */
  readonly assignsNumbers?: boolean;
  /** Selects the members to change; by default all. */
  readonly includes?: (path: StatePath) => boolean;
  /** Called before a replaced value is merged into `present`. */
  readonly onValue?: (path: StatePath, delta: ValueDelta, present: unknown) => void;
  /** Called when the number `present` is moved by `to - from`. */
  readonly onSum?: (path: StatePath, sum: Sum) => void;
}

/** A merge in progress, with the items that it has taken out of lists, and put into them. */
interface Merge extends MergeOptions {
  readonly changed: Set<unknown>;
  readonly removed: unknown[];
  readonly added: [list: unknown[], item: unknown][];
}

/** See {@link MergeOptions.onSum}. */
export interface Sum {
  readonly present: number;
  readonly from: number;
  readonly to: number;
  readonly result: number;
}

/** Stands for a member or row that does not exist. */
export const MISSING: unique symbol = Symbol("missing");

/** Numbers in this range are taken for dates in ms (2020 to 2100), which steps assign, and do not add up. */
const DATES = [Date.UTC(2020, 0), Date.UTC(2100, 0)];

/** Undefined for equal values. The delta shares objects with both. */
export function deltaOf(before: unknown, after: unknown): Delta | undefined {
  if (isDeepStrictEqual(before, after)) return undefined;
  if (typeof before === "string" && typeof after === "string" && after.startsWith(before))
    return { type: "text", at: before.length, added: after.slice(before.length) };
  const type = containerOf(before);
  if (type === undefined || type !== containerOf(after))
    return {
      type: "value",
      ...(before !== MISSING && { before }),
      ...(after !== MISSING && { after }),
    };
  if (type === "list") return listDelta(before as unknown[], after as unknown[]);
  if (type === "set") {
    const [old, next] = [before, after] as Set<unknown>[];
    const removed = [...old].filter((item) => !next.has(item));
    const added = [...next].filter((item) => !old.has(item));
    return { type, before: without(removed, added), after: without(added, removed) };
  }
  const members = new Map<unknown, Delta>();
  for (const key of new Set([...keysIn(before), ...keysIn(after)])) {
    const delta = deltaOf(read(before, key), read(after, key));
    if (delta !== undefined) members.set(key, delta);
  }
  return { type, members };
}

function listDelta(before: unknown[], after: unknown[]): ListDelta {
  const shorter = Math.min(before.length, after.length);
  let at = 0;
  let rest = 0;
  while (at < shorter && isDeepStrictEqual(before[at], after[at])) at++;
  while (at + rest < shorter && isDeepStrictEqual(before.at(-1 - rest), after.at(-1 - rest)))
    rest++;
  const middle = (list: unknown[]): unknown[] => list.slice(at, list.length - rest);
  return { type: "list", at, rest, before: middle(before), after: middle(after) };
}

/** The members that a delta changes. */
export function pathsOf(delta: Delta, path: StatePath = []): StatePath[] {
  if (delta.type === "list" && changesItemsInPlace(delta))
    return itemDeltas(delta).flatMap(([index, inner]) => pathsOf(inner, [...path, index]));
  if (!("members" in delta)) return [path];
  return [...delta.members].flatMap(([key, inner]) => pathsOf(inner, [...path, key]));
}

/**
 * Returns `present` with the delta's change. Objects change in place, because the action may refer to them. The result
 * shares objects with the delta.
 */
export function merge(present: unknown, delta: Delta, options: MergeOptions = {}): unknown {
  const progress: Merge = { ...options, changed: new Set(), removed: [], added: [] };
  const result = mergeAt(present, delta, progress, []);
  // An item that has moved remains the same object.
  for (const [list, item] of progress.added) {
    const index = isObject(item) ? indexNear(progress.removed, item, 0) : -1;
    if (index >= 0) [list[list.indexOf(item)]] = progress.removed.splice(index, 1);
  }
  return result;
}

/** Gives the keys in `value` the order that they have in `model`, which a delta does not record. */
export function orderLike(value: unknown, model: unknown): void {
  const type = containerOf(value);
  if (type === undefined || type === "set" || type !== containerOf(model)) return;
  for (const key of keysIn(model)) {
    const member = read(value, key);
    if (type !== "list") {
      write(value, key, MISSING);
      write(value, key, member);
    }
    orderLike(member, read(model, key));
  }
}

function mergeAt(
  present: unknown,
  delta: Delta | undefined,
  options: Merge,
  path: StatePath,
): unknown {
  if (delta === undefined) return present;
  const hasMembers = "members" in delta || (delta.type === "list" && changesItemsInPlace(delta));
  if (!hasMembers && options.includes?.(path) === false) return present;
  if (delta.type === "text") return mergeText(present, delta, options);
  if (delta.type === "value") return mergeValue(present, delta, options, path);
  const exists = containerOf(present) === delta.type;
  if (!exists && options.isUndo) return present;
  // The step that created the container may not have run again yet.
  const container = exists ? present : EMPTY[delta.type]();
  // An object that the value has twice changes only once.
  if (options.changed.has(container)) return container;
  options.changed.add(container);
  if (delta.type === "list") mergeList(container as unknown[], delta, options, path);
  else if (delta.type === "set") mergeSet(container as Set<unknown>, delta, options);
  else
    for (const [key, inner] of delta.members)
      write(container, key, mergeAt(read(container, key), inner, options, [...path, key]));
  return container;
}

function mergeValue(present: unknown, delta: ValueDelta, options: Merge, path: StatePath): unknown {
  options.onValue?.(path, delta, present);
  const sides = { before: MISSING, after: MISSING, ...delta };
  const [from, to] = directed<unknown>(sides, options);
  if (options.assignsNumbers) return to;
  const isExact = isDeepStrictEqual(present, from);
  const isCreation = isAbsent(sides.before);
  if (isAbsent(present) && options.isUndo) return isExact ? to : present;
  const [now, old, next] = [present, from, to].map((each) => (isAbsent(each) ? 0 : each));
  if (isAmount(sides.after) && isAmount(now) && isAmount(old) && isAmount(next)) {
    const result = isExact ? next : now + (next - old);
    options.onSum?.(path, { present: now, from: old, to: next, result });
    return isExact ? to : result;
  }
  if (isExact) return to;
  if (typeof sides.after === "bigint" && isBig(now) && isBig(old) && isBig(next))
    return BigInt(now) + BigInt(next) - BigInt(old);
  // Other steps have added to a value that this one created.
  const type = typeof present === "string" ? "text" : containerOf(present);
  const content = isCreation && type && deltaOf(EMPTY[type](), sides.after);
  if (content === undefined && type !== undefined) return present;
  if (content && content.type === type) return mergeAt(present, content, options, path);
  return options.isUndo ? present : to;
}

function mergeText(
  present: unknown,
  { at, added }: Extract<Delta, { type: "text" }>,
  { isUndo }: MergeOptions,
): unknown {
  if (typeof present !== "string") return isUndo ? present : added;
  if (!isUndo) return at === 0 ? added : present + added;
  if (!present.startsWith(added, at)) return present;
  return present.slice(0, at) + present.slice(at + added.length);
}

function mergeSet(set: Set<unknown>, delta: Items, options: MergeOptions): void {
  const [removed, added] = directed(delta, options);
  for (const item of removed) {
    const items = isObject(item) ? [...set] : [];
    set.delete(items[indexNear(items, item, 0)] ?? item);
  }
  for (const item of added) set.add(item);
}

function mergeList(list: unknown[], delta: ListDelta, options: Merge, path: StatePath): void {
  const { at, rest } = delta;
  const [from, to] = directed(delta, options);
  const isAligned = list.length === at + from.length + rest;
  if (changesItemsInPlace(delta)) {
    for (const [i, item] of from.entries()) {
      const inner = deltaOf(delta.before[i], delta.after[i]);
      if (inner === undefined) continue;
      const index = locate(list, item, inner, at + i, isAligned);
      if (index < list.length) list[index] = mergeAt(list[index], inner, options, [...path, index]);
    }
    return;
  }
  const isExact = isAligned && isDeepStrictEqual(list.slice(at, at + from.length), from);
  if (isExact) for (const item of list.splice(at, from.length)) options.removed.push(item);
  else
    for (const item of without(from, to)) {
      const index = indexNear(list, item, at);
      if (index >= 0) options.removed.push(...list.splice(index, 1));
    }
  const tail = list.splice(rest === 0 ? list.length : at);
  const added = isExact ? to : without(to, from);
  for (const item of added) options.added.push([list, item]);
  for (const item of [...added, ...tail]) list.push(item);
}

/** Where the item that was at `index` is now. The members that its delta leaves alone, such as an id, identify it. */
function locate(
  list: unknown[],
  item: unknown,
  delta: Delta,
  index: number,
  isAligned: boolean,
): number {
  if (delta.type !== "object") {
    const found = isAligned || typeof item === "number" ? -1 : indexNear(list, item, index);
    return found < 0 ? index : found;
  }
  const keys = [...keysIn(item)].filter((key) => !delta.members.has(key));
  const isLike = (other: unknown): boolean =>
    isObject(other) && keys.every((key) => isDeepStrictEqual(read(other, key), read(item, key)));
  if (isAligned && isLike(list[index])) return index;
  return (
    [indexNear(list, item, index), list.findIndex(isLike)].find((found) => found >= 0) ?? index
  );
}

/** Whether a delta removes or reorders the items of a list. */
export function movesItems(delta: Delta): boolean {
  if ("members" in delta) return [...delta.members.values()].some(movesItems);
  if (delta.type !== "list") return false;
  if (!changesItemsInPlace(delta)) return delta.before.length + delta.rest > 0;
  return itemDeltas(delta).some(([, inner]) => movesItems(inner));
}

function itemDeltas({ at, before, after }: ListDelta): [index: number, delta: Delta][] {
  return before.flatMap((item, i): [number, Delta][] => {
    const delta = deltaOf(item, after[i]);
    return delta === undefined ? [] : [[at + i, delta]];
  });
}

/** False if items were added, removed or moved. */
function changesItemsInPlace({ before, after }: Items): boolean {
  if (before.length !== after.length) return false;
  const changed = before.filter((item, i) => !isDeepStrictEqual(item, after[i]));
  const isNumbers = changed.every((item) => typeof item === "number");
  return isNumbers || changed.length === without(before, after).length;
}

/** The index of the item that equals `item` and is closest to `near`, or −1. */
function indexNear(list: readonly unknown[], item: unknown, near: number): number {
  for (let distance = 0; distance <= Math.max(near, list.length - near); distance++)
    for (const index of [near - distance, near + distance])
      if (index in list && isDeepStrictEqual(list[index], item)) return index;
  return -1;
}

/** Each of `others` removes one equal item. */
function without(items: readonly unknown[], others: readonly unknown[]): unknown[] {
  const left = [...others];
  return items.filter((item) => {
    const index = indexNear(left, item, 0);
    if (index >= 0) left.splice(index, 1);
    return index < 0;
  });
}

function directed<T>({ before, after }: { before: T; after: T }, options: MergeOptions): [T, T] {
  return options.isUndo ? [after, before] : [before, after];
}

const EMPTY = {
  object: (): unknown => ({}),
  map: (): unknown => new Map(),
  list: (): unknown => [],
  set: (): unknown => new Set(),
  text: (): unknown => "",
};

function containerOf(value: unknown): "object" | "map" | "list" | "set" | undefined {
  if (Array.isArray(value)) return "list";
  if (value instanceof Set) return "set";
  // A copy of such a key would name another member.
  if (value instanceof Map) return [...value.keys()].some(isObject) ? undefined : "map";
  const isPlain =
    isObject(value) && [Object.prototype, null].includes(Object.getPrototypeOf(value));
  return isPlain ? "object" : undefined;
}

/** Whether a member is missing, undefined or null. */
export function isAbsent(value: unknown): boolean {
  return value === MISSING || value === undefined || value === null;
}

/** Whether a value is a number that steps may add to. */
export function isAmount(value: unknown): value is number {
  return (
    typeof value === "number" && Number.isFinite(value) && (value < DATES[0] || value > DATES[1])
  );
}

function isBig(value: unknown): value is bigint | 0 {
  return typeof value === "bigint" || value === 0;
}

function keysIn(container: unknown): Iterable<unknown> {
  return container instanceof Map ? container.keys() : Object.keys(container as object);
}

function read(container: unknown, key: unknown): unknown {
  if (container instanceof Map) return container.has(key) ? container.get(key) : MISSING;
  const object = container as Record<string, unknown>;
  return Object.hasOwn(object, key as string) ? object[key as string] : MISSING;
}

function write(container: unknown, key: unknown, value: unknown): void {
  if (container instanceof Map) {
    if (value === MISSING) container.delete(key);
    else container.set(key, value);
  } else if (value === MISSING) Reflect.deleteProperty(container as object, key as string);
  else {
    // An assignment to `__proto__` would replace the prototype.
    const property = { value, writable: true, enumerable: true, configurable: true };
    Reflect.defineProperty(container as object, key as string, property);
  }
}
