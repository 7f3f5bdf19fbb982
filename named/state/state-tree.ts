/**
 * A committed state as objects. An action gets a copy, and its commit compares the two (`state-diff.ts`), which is several
 * times as fast as decoding and encoding the state.
 */
import { types } from "node:util";
import { type Shape, shapeOf } from "./shapes.ts";

/** Deeper states are left to the codec, which also finds circular ones. */
export const MAX_TREE_DEPTH = 64;

/** A LEAF is a Date, binary data, or a Set of primitives. */
export const NodeType = { OBJECT: 0, ARRAY: 1, MAP: 2, LEAF: 3 } as const;

/** Thrown for a state that has an object twice, or one that only the codec knows how to store. */
export const NOT_A_TREE: Error = new Error("the state is no tree of plain values");

const NO_KEYS: readonly unknown[] = [];

/** An object of the state. It never changes, so revisions share what they have in common. */
export class StateNode {
  readonly type: number;
  readonly keys: readonly unknown[];
  /** Primitives and nodes. A LEAF has one, its value, to which nothing else refers. */
  readonly values: readonly unknown[];
  /** The number of nodes in it, with itself. */
  readonly size: number;
  readonly shape: Shape | undefined;
  /** With a shape, a bit for each value that is a node. `typeof` would fetch every string of the state from memory. */
  readonly nested: number;
  /** Its frozen copy, once a read has needed it. */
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

/** Whether a value is no primitive; among a node's values, whether it is a node. */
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
  // A hole and a property would cancel out.
  if (list.includes(undefined) && list.filter(() => true).length !== list.length) throw NOT_A_TREE;
}

/** The tree of a value. `met` gets its objects. Throws {@link NOT_A_TREE}, also for one that `met` has. */
export function treeOf(value: unknown, met: Set<object>, depth = 0): unknown {
  if (!isObject(value)) return value;
  if (depth > MAX_TREE_DEPTH || met.size === met.add(value).size) throw NOT_A_TREE;
  const type = nodeTypeOf(value);
  if (type === NodeType.LEAF) return new StateNode(type, [copyLeaf(value)]);
  if (type === NodeType.ARRAY) checkDense(value as unknown[]);
  // Changed in place: `map` gives several kinds of array, and each new one discards the walks' compiled code.
  const values = value instanceof Map ? [...value.values()] : Object.values(value);
  for (let i = 0; i < values.length; i++) values[i] = treeOf(values[i], met, depth + 1);
  return new StateNode(type, values, type === NodeType.ARRAY ? NO_KEYS : keysOf(value));
}

/** The keys of an object or a Map. Throws {@link NOT_A_TREE} for one that cannot be a step of a path. */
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

/** A deep copy of a tree, and its objects, each after those inside it. */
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

/** A deeply frozen copy, which costs what has changed since the last. A part that cannot be frozen is copied each time. */
export function frozenTree(node: StateNode): object {
  if (node.frozen !== undefined) return node.frozen;
  const copy = assemble(node, frozenTree);
  if (node.type === NodeType.MAP || node.type === NodeType.LEAF) return copy;
  Object.freeze(copy);
  if (node.values.every((value) => !isObject(value) || (value as StateNode).frozen))
    node.frozen = copy;
  return copy;
}
