/** Finds what an action has changed in its copy of a state, as edits that `applyEdits` repeats. */
import { type Edit, EditType } from "../../../base/api/protocol/edits.ts";
import {
  checkDense,
  isObject,
  keysOf,
  MAX_TREE_DEPTH,
  NOT_A_TREE,
  NodeType,
  nodeTypeOf,
  StateNode,
  sizeOf,
  treeOf,
} from "./state-tree.ts";

const { SET, DELETE, SPLICE } = EditType;

/**
 * Up to this many moved objects, `hasSharedObject` searches `copies` for each. With more, one pass over `copies` is
 * faster.
 */
const FEW_OBJECTS = 16;
/** Limits the search for shifted items in a list: at most this many comparisons for each item. */
const SEARCHES_AN_ITEM = 4;

/**
 * A changed state: its new tree, and the edits that lead to it. The edits refer to the action's live objects, so encode
 * them at once.
 */
export interface Difference {
  readonly tree: StateNode;
  readonly edits: readonly Edit[];
}

// The variables below belong to the comparison in progress. They are module variables because walking the tree
// dominates a call's cost, and reading them from an object would be slower. `copies` has the objects that `copyTree`
// made.
let copies: readonly object[] = [];
/**
 * `inPlace[i]` equals `comparison`, the number of the current comparison, if `copies[i]` is still at its original path.
 */
let inPlace = new Int32Array(1024);
let comparison = 0;
/** The objects of the action's state that are new, or that have moved to another path. */
let moved = new Set<object>();
const path: unknown[] = [];
/** The index of the next copy that {@link isUntouched} expects. */
let cursor = 0;
let edits: Edit[] = [];
/** While this is set, the first edit ends the comparison by throwing {@link FIRST_EDIT}. */
let stopsAtFirstEdit = false;
const FIRST_EDIT = new Error("the state differs from its tree");

/**
 * The difference between the committed tree `root` and the action's `state`; undefined if there is none. `made` has the
 * objects that `copyTree` made for the action, and is used to recognize moved items. Throws {@link NOT_A_TREE}.
 */
export function diffTree(
  root: StateNode,
  state: unknown,
  made: readonly object[],
): Difference | undefined {
  if (inPlace.length < root.size) inPlace = new Int32Array(2 * root.size);
  comparison = (comparison + 1) | 0;
  copies = made;
  edits = [];
  try {
    const tree = compare(root, state, 0, 0);
    if (!isObject(tree) || (moved.size > 0 && hasSharedObject())) throw NOT_A_TREE;
    return tree === root ? undefined : { tree: tree as StateNode, edits };
  } finally {
    copies = [];
    if (moved.size > 0) moved = new Set();
  }
}

/** Whether {@link diffTree} would find a difference. It looks no further than the first one. Throws {@link NOT_A_TREE}. */
export function differsFromTree(root: StateNode, state: unknown, made: readonly object[]): boolean {
  stopsAtFirstEdit = true;
  try {
    return diffTree(root, state, made) !== undefined;
  } catch (error) {
    if (error === FIRST_EDIT) return true;
    throw error;
  } finally {
    stopsAtFirstEdit = false;
  }
}

function addEdit(edit: Edit): void {
  if (stopsAtFirstEdit) throw FIRST_EDIT;
  edits.push(edit);
}

function hasSharedObject(): boolean {
  if (moved.size > FEW_OBJECTS)
    return copies.some((copy, index) => inPlace[index] === comparison && moved.has(copy));
  for (const object of moved) {
    const index = copies.indexOf(object);
    if (index >= 0 && inPlace[index] === comparison) return true;
  }
  return false;
}

/**
 * Compares the tree value `old` with the action's `value`, and records the edits. Returns the new tree value, which is
 * `old` itself if nothing differs. `at` is the index in `copies` of the first object of `old`. The first `depth` items
 * of `path` lead to `value`.
 */
function compare(old: unknown, value: unknown, at: number, depth: number): unknown {
  if (!isObject(old) || !isObject(value))
    return Object.is(old, value) ? old : replace(value, depth);
  const node = old as StateNode;
  const index = at + node.size - 1;
  cursor = at;
  if (node.size <= FEW_OBJECTS && isUntouched(node, value)) {
    for (let i = at; i < cursor; i++) inPlace[i] = comparison;
    return node;
  }
  if (copies[index] === value) inPlace[index] = comparison;
  else if (nodeTypeOf(value) !== node.type) return replace(value, depth);
  else if (moved.size === moved.add(value).size) throw NOT_A_TREE;
  if (node.type === NodeType.OBJECT) return compareObject(node, value, at, depth);
  if (node.type === NodeType.ARRAY) return compareList(node, value as unknown[], at, depth);
  if (node.type === NodeType.MAP) return compareByKey(node, value, at, depth, node.values, 0);
  if (isSameLeaf(node.values[0] as object, value)) return node;
  addEdit([SET, ...path.slice(0, depth), value]);
  return treeOf(value, new Set(), depth);
}

/**
 * A fast test that most parts of a state pass: `value` is still the object that was copied from `old`, with the same
 * contents.
 */
function isUntouched(old: object, value: unknown): boolean {
  const { type, shape, values, size, nested } = old as StateNode;
  if (copies[cursor + size - 1] !== value || value === undefined) return false;
  if (shape !== undefined) {
    if (!shape.has(value as object, values, nested, isUntouched)) return false;
  } else {
    const list = value as unknown[];
    if (type !== NodeType.ARRAY || list.length !== values.length) return false;
    for (let i = 0; i < values.length; i++) {
      const item = values[i];
      // An undefined item could have become a hole in the array, so leave it to the full comparison.
      if (item === undefined) return false;
      const isNode = size > 1 && isObject(item);
      if (!(isNode ? isUntouched(item, list[i]) : Object.is(item, list[i]))) return false;
    }
    if (Object.values(list).length !== list.length) return false;
  }
  cursor++;
  return true;
}

function replace(value: unknown, depth: number): unknown {
  addEdit([SET, ...path.slice(0, depth), value]);
  return treeOf(value, moved, depth);
}

function isSameLeaf(old: object, value: object): boolean {
  if (Object.getPrototypeOf(old) !== Object.getPrototypeOf(value)) return false;
  if (old instanceof Date) return Object.is(old.getTime(), (value as Date).getTime());
  if (old instanceof Set) {
    const items = (value as Set<unknown>).values();
    for (const item of old) if (!Object.is(item, items.next().value)) return false;
    return old.size === (value as Set<unknown>).size;
  }
  return bytesOf(old as Uint8Array).equals(bytesOf(value as Uint8Array));
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength);
}

function compareObject(node: StateNode, object: object, from: number, depth: number): StateNode {
  const { keys, values } = node;
  let next: unknown[] | undefined;
  let at = from;
  let i = 0;
  for (const key in object) {
    if (keys[i] !== key) return compareByKey(node, object, at, depth, next ?? values, i);
    const old = values[i];
    const value: unknown = object[key as keyof object];
    // `===` treats 0 and -0 as equal, so zeros need `Object.is`.
    if (old !== value || (value === 0 && !Object.is(old, value))) {
      path[depth] = key;
      const result = compare(old, value, at, depth + 1);
      if (!Object.is(result, old)) {
        next ??= values.slice();
        next[i] = result;
      }
      at += sizeOf(old);
    }
    i++;
  }
  if (i < keys.length) return compareByKey(node, object, at, depth, next ?? values, i);
  return next === undefined ? node : new StateNode(node.type, next, keys, node.shape);
}

/**
 * Compares a Map, or an object whose keys have changed. The first `done` keys are already compared, and `values` has
 * their results.
 */
function compareByKey(
  node: StateNode,
  object: object,
  from: number,
  depth: number,
  values: readonly unknown[],
  done: number,
): StateNode {
  const isMap = object instanceof Map;
  const keys = keysOf(object);
  const has = (key: unknown): boolean =>
    isMap ? object.has(key) : Object.prototype.propertyIsEnumerable.call(object, key as string);
  const get = (key: unknown): unknown =>
    isMap ? object.get(key) : Reflect.get(object, key as string);
  const next = values.slice(0, done);
  let isChanged = values !== node.values;
  let at = from;
  let old = done;
  const skipDeleted = (): void => {
    for (; old < node.keys.length && !has(node.keys[old]); at += sizeOf(values[old++])) {
      addEdit([DELETE, ...path.slice(0, depth), node.keys[old]]);
      isChanged = true;
    }
  };
  let known: Set<unknown> | undefined;
  for (let i = done; i < keys.length; i++) {
    const key = keys[i];
    if (!Object.is(node.keys[old], key)) skipDeleted();
    path[depth] = key;
    if (old < node.keys.length && Object.is(node.keys[old], key)) {
      next.push(compare(values[old], get(key), at, depth + 1));
      isChanged ||= !Object.is(next[i], values[old]);
      at += sizeOf(values[old++]);
      continue;
    }
    // Applying an edit appends a new key, except that objects sort integer keys. Edits cannot reproduce any other key
    // order.
    if (old < node.keys.length) {
      known ??= new Set(node.keys);
      if (isMap || known.has(key) || !isIndex(key as string)) throw NOT_A_TREE;
    }
    next.push(replace(get(key), depth + 1));
    isChanged = true;
  }
  skipDeleted();
  return isChanged ? new StateNode(node.type, next, keys) : node;
}

function isIndex(key: string): boolean {
  return String(Number(key) >>> 0) === key && key !== "4294967295";
}

function compareList(node: StateNode, list: unknown[], from: number, depth: number): StateNode {
  const { values } = node;
  if (depth > MAX_TREE_DEPTH) throw NOT_A_TREE;
  checkDense(list);
  let next: unknown[] | undefined;
  let searches = SEARCHES_AN_ITEM * (list.length + values.length);
  let at = from;
  let i = 0;
  let old = 0;
  while (i < list.length && old < values.length) {
    const before = values[old];
    const item = list[i];
    cursor = at;
    if (before === item && item !== 0) {
      next?.push(before);
    } else if (isObject(before) && sizeOf(before) <= FEW_OBJECTS && isUntouched(before, item)) {
      next?.push(before);
      while (at < cursor) inPlace[at++] = comparison;
    } else {
      const shift =
        searches > 0 && !isCopyOf(before, item, at) ? shiftOf(values, old, at, list, i) : 0;
      if (shift !== 0) {
        next ??= values.slice(0, old);
        const [deleted, inserted] = shift > 0 ? [shift, 0] : [0, -shift];
        splice(next, depth, i, deleted, list.slice(i, i + inserted));
        for (const end = old + deleted; old < end; old++) at += sizeOf(values[old]);
        i += inserted;
        continue;
      }
      if (!isCopyOf(before, item, at)) searches -= list.length - i + values.length - old;
      path[depth] = i;
      const result = compare(before, item, at, depth + 1);
      if (!Object.is(result, before)) next ??= values.slice(0, old);
      next?.push(result);
      at += sizeOf(before);
    }
    i++;
    old++;
  }
  if (i < list.length || old < values.length) {
    next ??= values.slice(0, old);
    splice(next, depth, i, values.length - old, list.slice(i));
  }
  return next === undefined ? node : new StateNode(node.type, next);
}

function isCopyOf(old: unknown, item: unknown, at: number): boolean {
  return isObject(old)
    ? copies[at + (old as StateNode).size - 1] === item && isObject(item)
    : Object.is(old, item);
}

/** How many old items were deleted before `list[i]`, or if negative how many new ones precede `values[old]`; 0 if unknown. */
function shiftOf(
  values: readonly unknown[],
  old: number,
  from: number,
  list: readonly unknown[],
  i: number,
): number {
  const count = Math.max(values.length - old, list.length - i);
  for (let k = 1, at = from + sizeOf(values[old]); k < count; at += sizeOf(values[old + k++])) {
    // If the next items match, one item was replaced. Check that first: among equal primitives it would look like a
    // shift.
    if (
      k === 1 &&
      values.length - old === list.length - i &&
      isCopyOf(values[old + 1], list[i + 1], at)
    )
      return 0;
    if (old + k < values.length && isCopyOf(values[old + k], list[i], at)) return k;
    if (i + k < list.length && isCopyOf(values[old], list[i + k], from)) return -k;
  }
  return 0;
}

function splice(
  next: unknown[],
  depth: number,
  index: number,
  deleted: number,
  items: unknown[],
): void {
  addEdit([SPLICE, ...path.slice(0, depth), index, deleted, items]);
  for (const item of items) next.push(treeOf(item, moved, depth + 1));
}
