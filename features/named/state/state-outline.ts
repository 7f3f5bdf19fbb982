/**
 * Compares the live state with what its objects held earlier. Unlike a comparison of values, this tells an object that
 * has moved or was replaced from one that has changed. The action may refer to such an object, and must find in a replay
 * what it found at first.
 */
import { type Edit, EditType } from "../../../base/api/protocol/edits.ts";
import type { StateCodec } from "./state-codec.ts";
import { isObject } from "./state-tree.ts";

/** The keys that lead from the state to one of its members. */
export type StatePath = readonly unknown[];

/** What has changed. Every path in the state is that from before all of these. */
export interface StateDifference {
  readonly edits: readonly Edit[];
  /** The new contents of objects without members, such as a `Set` or a `Date`. */
  readonly refills: readonly (readonly [path: StatePath, value: object])[];
  /** The places in `edits` that stand for objects of the state. */
  readonly links: readonly (readonly [inEdits: StatePath, inState: StatePath])[];
}

type Members = Map<unknown, unknown>;

/** An object of the state, with its items, its members, or else its encoding. */
interface Place {
  readonly path: StatePath;
  readonly content: unknown[] | Members | Uint8Array;
}

/** JavaScript orders such keys of an object by their number. */
const INDEX_KEY = /^(?:0|[1-9]\d{0,8})$/;

/** The objects of a state that has an encoding, at one time. */
export class StateOutline {
  readonly #codec: StateCodec;
  readonly #root: unknown;
  readonly #places = new Map<object, Place>();

  constructor(codec: StateCodec, state: unknown) {
    this.#codec = codec;
    this.#root = state;
    this.#add(state, []);
  }

  #add(value: unknown, path: StatePath): void {
    if (!isObject(value) || this.#places.has(value)) return;
    const content = contentOf(value);
    this.#places.set(value, { path, content: content ?? this.#codec.copyOf(value, "state") });
    for (const [key, member] of content?.entries() ?? [])
      if (isObject(member)) this.#add(member, [...path, key]);
  }

  /** How `state`, which has an encoding, differs. The result shares no object with it. */
  differenceTo(state: unknown): StateDifference {
    const edits: Edit[] = Object.is(state, this.#root) ? [] : [[EditType.SET, state]];
    const refills: [StatePath, object][] = [];
    const kept = objectsIn(state, new Set());
    for (const [object, { path, content }] of this.#places) {
      if (!kept.has(object)) continue;
      const now = content instanceof Uint8Array ? undefined : contentOf(object);
      if (Array.isArray(content)) addListEdits(edits, path, content, now as unknown[]);
      else if (now !== undefined) addMemberEdits(edits, path, content as Members, now as Members);
      else if (!this.#isEncodedAs(object, content)) refills.push([path, object]);
    }
    const links: [StatePath, StatePath][] = [];
    const unlinked = this.#withoutOwn(edits, [], links, new Map());
    return this.#codec.clone({ edits: unlinked, refills, links }) as StateDifference;
  }

  #isEncodedAs(object: object, content: Place["content"]): boolean {
    const codec = this.#codec;
    return content instanceof Uint8Array && codec.equals(codec.encode(object, "state"), content, 0);
  }

  /** A copy of new objects, in which `links` replace the objects of this outline. */
  #withoutOwn(
    value: unknown,
    path: StatePath,
    links: [StatePath, StatePath][],
    copies: Map<object, unknown>,
  ): unknown {
    if (!isObject(value)) return value;
    const own = this.#places.get(value);
    if (own !== undefined) {
      links.push([path, own.path]);
      return null;
    }
    const content = copies.has(value) ? undefined : contentOf(value);
    if (content === undefined) return copies.get(value) ?? value;
    const copy = Array.isArray(value) ? [] : value instanceof Map ? new Map() : {};
    copies.set(value, copy);
    for (const [key, member] of content.entries())
      put(copy, key, this.#withoutOwn(member, [...path, key], links, copies));
    return copy;
  }
}

/** Adds the objects that paths from `value` lead to, and returns `objects`. */
export function objectsIn(value: unknown, objects: Set<object>): Set<object> {
  if (!isObject(value) || objects.has(value)) return objects;
  objects.add(value);
  for (const member of contentOf(value)?.values() ?? []) objectsIn(member, objects);
  return objects;
}

/** Sets the member of a list, a `Map` or an object, also one named `__proto__`. */
export function put(parent: object, key: unknown, value: unknown): void {
  const property = { value, writable: true, enumerable: true, configurable: true };
  if (parent instanceof Map) parent.set(key, value);
  else Object.defineProperty(parent, key as string, property);
}

/** A shallow copy. Undefined for an object that no path leads into. */
function contentOf(object: object): unknown[] | Members | undefined {
  if (Array.isArray(object)) return [...object];
  if (object instanceof Map) return [...object.keys()].some(isObject) ? undefined : new Map(object);
  const isOrdinary = Object.prototype.toString.call(object) === "[object Object]";
  return isOrdinary ? new Map(Object.entries(object)) : undefined;
}

function addListEdits(edits: Edit[], path: StatePath, before: unknown[], after: unknown[]): void {
  const shorter = Math.min(before.length, after.length);
  let [at, rest] = [0, 0];
  while (at < shorter && Object.is(before[at], after[at])) at++;
  while (at + rest < shorter && Object.is(before.at(-1 - rest), after.at(-1 - rest))) rest++;
  const [deleted, items] = [before.length - at - rest, after.slice(at, after.length - rest)];
  if (deleted + items.length > 0) edits.push([EditType.SPLICE, ...path, at, deleted, items]);
}

function addMemberEdits(edits: Edit[], path: StatePath, before: Members, after: Members): void {
  const moved = movedKeys(before, after);
  for (const key of before.keys())
    if (!after.has(key) || moved.has(key)) edits.push([EditType.DELETE, ...path, key]);
  for (const [key, value] of after)
    if (!before.has(key) || moved.has(key) || !Object.is(before.get(key), value))
      edits.push([EditType.SET, ...path, key, value]);
}

/** The keys that have to be added again to get their new order. */
function movedKeys(before: Members, after: Members): Set<unknown> {
  const isOrdered = (key: unknown): boolean => typeof key !== "string" || !INDEX_KEY.test(key);
  const keys = [...after.keys()].filter(isOrdered);
  let inOrder = 0;
  for (const key of before.keys()) if (key === keys[inOrder]) inOrder++;
  return new Set(keys.slice(inOrder));
}
