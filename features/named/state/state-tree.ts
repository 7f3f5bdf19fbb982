/**
 * Keeps a committed state as a tree of objects. An action gets a copy, and its commit compares the copy with the tree
 * (`state-diff.ts`). That is several times as fast as decoding and encoding the state.
 */
import { types } from "node:util";
import { type Shape, shapeOf } from "./shapes.ts";

/** Maximum depth of a tree. A deeper state is encoded whole by the codec, which also detects circular references. */
export const MAX_TREE_DEPTH = 64;

/** A LEAF is a Date, binary data, or a Set of primitives. */
export const NodeType = { OBJECT: 0, ARRAY: 1, MAP: 2, LEAF: 3 } as const;

/**
 * Thrown for a state that cannot be kept as a tree: it refers to one object twice, or has a value that only the codec
 * can store.
 */
export const NOT_A_TREE: Error = new Error("the state is not a tree of plain values");

const NO_KEYS: readonly unknown[] = [];

/** One object of the state. A node is immutable, so revisions share the nodes that have not changed. */
export class StateNode {
  readonly type: number;
  readonly keys: readonly unknown[];
  /** The object's members, as primitives and child nodes. A LEAF has one item: a private copy of its value. */
  readonly values: readonly unknown[];
  /** The number of nodes in this subtree, including this node. */
  readonly size: number;
  readonly shape: Shape | undefined;
  /**
   * For a node with a shape, bit i is set if `values[i]` is a node. Testing with `typeof` instead would load every
   * string of the state from memory.
   */
  readonly nested: number;
  /** The node's frozen copy, cached once a read action has needed it. */
  frozen: object | undefined = undefined;

  constructor(
    type: number,
    values: readonly unknown[],
    keys: readonly unknown[] = NO_KEYS,
    shape?: Shape,
  ) {
    this.type = type;
    this.shape = shape ?? (type === NodeType.OBJECT ? shapeOf(keys as string[]) : undefined);
    this.keys = this.shape?.keys ?? keys;
    this.values = values;
    let size = 1;
    let nested = 0;
    for (let i = 0; type !== NodeType.LEAF && i < values.length; i++) {
      if (!isObject(values[i])) continue;
      size += (values[i] as StateNode).size;
      nested |= 1 << i;
    }
    this.size = size;
    this.nested = nested;
  }
}

/** Whether a value is an object. For an item of `StateNode.values`, that means it is a node. */
export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** The number of nodes in one of a node's values. */
export function sizeOf(value: unknown): number {
  return isObject(value) ? (value as StateNode).size : 0;
}

/** The type of node for an object. Throws {@link NOT_A_TREE}. */
export function nodeTypeOf(value: object): number {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return NodeType.OBJECT;
  if (prototype === Array.prototype && Array.isArray(value)) return NodeType.ARRAY;
  if (prototype === Map.prototype) return NodeType.MAP;
  const isBinary =
    types.isTypedArray(value) &&
    (prototype === Buffer.prototype ||
      prototype === Reflect.get(globalThis, value[Symbol.toStringTag])?.prototype);
  if (isBinary || prototype === Date.prototype || prototype === Set.prototype) return NodeType.LEAF;
  throw NOT_A_TREE;
}

/** Throws {@link NOT_A_TREE} for an array with holes or other properties. */
export function checkDense(list: readonly unknown[]): void {
  if (Object.values(list).length !== list.length) throw NOT_A_TREE;
  // One hole plus one extra property would pass the length check above.
  if (list.includes(undefined) && list.filter(() => true).length !== list.length) throw NOT_A_TREE;
}

/**
 * Builds the tree of a value, and adds the value's objects to `met`. Throws {@link NOT_A_TREE}, also if an object is
 * already in `met`.
 */
export function treeOf(value: unknown, met: Set<object>, depth = 0): unknown {
  if (!isObject(value)) return value;
  if (depth > MAX_TREE_DEPTH || met.size === met.add(value).size) throw NOT_A_TREE;
  const type = nodeTypeOf(value);
  if (type === NodeType.LEAF) return new StateNode(type, [copyLeaf(value)]);
  if (type === NodeType.ARRAY) checkDense(value as unknown[]);
  // Convert in place: `map` returns arrays of several V8 element kinds, and each new kind deoptimizes the code that
  // walks trees.
  const values = value instanceof Map ? [...value.values()] : Object.values(value);
  for (let i = 0; i < values.length; i++) values[i] = treeOf(values[i], met, depth + 1);
  return new StateNode(type, values, type === NodeType.ARRAY ? NO_KEYS : keysOf(value));
}

/**
 * The keys of an object or a Map. Throws {@link NOT_A_TREE} for a key that an edit's path cannot contain: an object or
 * `__proto__`.
 */
export function keysOf(value: object): unknown[] {
  const keys = value instanceof Map ? [...value.keys()] : Object.keys(value);
  if (keys.includes("__proto__") || keys.some(isObject)) throw NOT_A_TREE;
  return keys;
}

function copyLeaf(value: object): object {
  if (value instanceof Date) return new Date(value.getTime());
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  if (!(value instanceof Set)) return (value as Uint8Array).slice();
  for (const item of value) if (isObject(item)) throw NOT_A_TREE;
  return new Set(value);
}

/** Where {@link copyNode} lists its copies. */
let copies: object[] = [];
let count = 0;

/** Makes a state from a tree by a deep copy. `copies` lists all objects of that state, children before their parent. */
export function copyTree(root: StateNode): { readonly state: object; readonly copies: object[] } {
  copies = new Array(root.size);
  count = 0;
  const made = { state: copyNode(root), copies };
  copies = [];
  return made;
}

function copyNode(node: StateNode): object {
  const { shape, values } = node;
  let copy: object;
  if (shape !== undefined)
    copy = shape.build(values, node.nested, copyNode as (node: object) => object);
  else if (node.type === NodeType.ARRAY) {
    const list = values.slice();
    if (node.size > 1)
      for (let i = 0; i < list.length; i++)
        if (isObject(list[i])) list[i] = copyNode(list[i] as StateNode);
    copy = list;
  } else copy = assemble(node, copyNode);
  copies[count++] = copy;
  return copy;
}

function assemble({ type, keys, values }: StateNode, inner: (node: StateNode) => object): object {
  if (type === NodeType.LEAF) return copyLeaf(values[0] as object);
  const items = values.map((value) => (isObject(value) ? inner(value as StateNode) : value));
  if (type === NodeType.ARRAY) return items;
  if (type === NodeType.MAP) return new Map(keys.map((key, i) => [key, items[i]]));
  const object: Record<string, unknown> = {};
  for (let i = 0; i < keys.length; i++) object[keys[i] as string] = items[i];
  return object;
}

/**
 * A deeply frozen copy of a tree. Unchanged nodes reuse their earlier copies. Maps and leaves cannot be frozen, so they
 * and their parents are copied each time.
 */
export function frozenTree(node: StateNode): object {
  if (node.frozen !== undefined) return node.frozen;
  const copy = assemble(node, frozenTree);
  if (node.type === NodeType.MAP || node.type === NodeType.LEAF) return copy;
  Object.freeze(copy);
  if (node.values.every((value) => !isObject(value) || (value as StateNode).frozen))
    node.frozen = copy;
  return copy;
}
