/** Finds what a turn has changed in a state, by comparing two limited copies of it. */
import { inspect, types } from "node:util";
import type { StateChange } from "../../../base/api/services/tap-api.ts";
import { printedLine } from "../printed.ts";
import { shownProperty, shownValue } from "../shown-value.ts";

/** Maximum values in a picture. Those near the root come first. */
const MAX_VALUES = 10_000;
/** This many bytes of a buffer count as one value. */
const BYTES_A_VALUE = 64;
/** More changes inside one field are reported as one. */
const MAX_CHANGES_A_FIELD = 4;
/** Maximum characters of a field's name, and of a value. */
const MAX_TEXT = 160;

/** One value of a state. */
interface Node {
  readonly value: unknown;
  /** What is compared if it has no members. */
  content: unknown;
  /** By key, index, or member of a Set. */
  members: Map<unknown, Node> | undefined;
  /** It is too large, a proxy, or its `inspect` method throws. */
  isOpaque: boolean;
}

/** The differences between two pictures. */
export interface Differences {
  readonly changes: StateChange[];
  readonly uncompared: string[];
}

interface Difference {
  readonly field: string;
  readonly before?: Node | undefined;
  readonly after?: Node | undefined;
  readonly count?: number;
}

/** A copy of a state's structure, which later changes of that state do not affect. It has what `inspect` would show. */
export class StatePicture {
  /** The values that it has. */
  size = 1;
  readonly #root: Node;

  constructor(state: unknown) {
    this.#root = nodeOf(state);
    const seen = new Set<unknown>();
    const queue = [this.#root];
    for (const node of queue) {
      const { value } = node;
      // An object that occurs again is compared where it occurs first.
      if (typeof value !== "object" || value === null || node.isOpaque || seen.has(value)) continue;
      seen.add(value);
      const size = sizeOf(value);
      node.isOpaque = this.size + size > MAX_VALUES;
      if (node.isOpaque) continue;
      this.size += size;
      fill(node, value);
      for (const member of node.members?.values() ?? []) queue.push(member);
    }
  }

  /** What has changed since `earlier`. Only the first `most` changes get their texts; `total` counts all. */
  since(earlier: StatePicture, most: number): Differences & { readonly total: number } {
    const uncompared: string[] = [];
    const all = compare("", earlier.#root, this.#root, uncompared);
    return {
      changes: all.slice(0, most).map(changeOf),
      total: all.length,
      uncompared: uncompared.slice(0, most),
    };
  }
}

function nodeOf(given: unknown): Node {
  try {
    const value = shownValue(given);
    return { value, content: value, members: undefined, isOpaque: types.isProxy(value) };
  } catch {
    return { value: "(cannot be shown)", content: undefined, members: undefined, isOpaque: true };
  }
}

function sizeOf(value: object): number {
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value))
    return Math.ceil(value.byteLength / BYTES_A_VALUE);
  if (value instanceof Map || value instanceof Set) return value.size;
  return Array.isArray(value) ? value.length : Object.keys(value).length;
}

function fill(node: Node, value: object): void {
  if (value instanceof Date) node.content = value.getTime();
  else if (types.isAnyArrayBuffer(value)) node.content = Buffer.from(value).toString("latin1");
  else if (ArrayBuffer.isView(value))
    node.content = Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("latin1");
  else node.members = new Map(Array.from(membersOf(value), ([key, each]) => [key, nodeOf(each)]));
}

function* membersOf(value: object): Iterable<readonly [unknown, unknown]> {
  if (value instanceof Map || value instanceof Set) return yield* value.entries();
  for (const key of Object.keys(value)) {
    const property = shownProperty(value, key);
    if (property !== undefined) yield [key, property.value];
  }
}

function compare(field: string, before: Node, after: Node, uncompared: string[]): Difference[] {
  if (before.isOpaque || after.isOpaque) {
    uncompared.push(nameOf(field));
    return [];
  }
  const [had, has] = [before.members, after.members];
  if (had === undefined || has === undefined || !haveOneClass(before, after)) {
    const isSame = Object.is(before.content, after.content);
    return isSame ? [] : [{ field, before, after }];
  }
  const found: Difference[] = [];
  for (const key of new Set([...had.keys(), ...has.keys()])) {
    const [old, now] = [had.get(key), has.get(key)];
    if (old !== undefined && now !== undefined && isSameLeaf(old, now)) continue;
    const inner = pathOf(field, after.value, key);
    if (old === undefined || now === undefined)
      found.push({ field: inner, before: old, after: now });
    else found.push(...compare(inner, old, now, uncompared));
  }
  if (field === "" || found.length <= MAX_CHANGES_A_FIELD) return found;
  return [{ field, after, count: found.reduce((sum, { count = 1 }) => sum + count, 0) }];
}

/** Spares most values the making of their path. */
function isSameLeaf(before: Node, after: Node): boolean {
  return (
    typeof before.value !== "object" && !before.isOpaque && Object.is(before.value, after.value)
  );
}

function haveOneClass(before: Node, after: Node): boolean {
  return Object.getPrototypeOf(before.value) === Object.getPrototypeOf(after.value);
}

function pathOf(field: string, owner: unknown, key: unknown): string {
  if (Array.isArray(owner)) return `${field}[${key}]`;
  if (owner instanceof Map || owner instanceof Set)
    return `${field}[${inspect(key, { depth: 0 })}]`;
  return field === "" ? `${key}` : `${field}.${key}`;
}

function nameOf(field: string): string {
  return field === "" ? "state" : field.slice(0, MAX_TEXT);
}

function changeOf({ field, before, after, count }: Difference): StateChange {
  // A Date or a buffer that has changed in place no longer has its earlier value.
  const hasEarlier = before !== undefined && before.value !== after?.value;
  return {
    field: nameOf(field),
    ...(hasEarlier && { before: printedLine(before.value, MAX_TEXT) }),
    ...(after !== undefined && { after: printedLine(after.value, MAX_TEXT) }),
    ...(before !== undefined && !hasEarlier && { count: 1 }),
    ...(count !== undefined && { count }),
  };
}
