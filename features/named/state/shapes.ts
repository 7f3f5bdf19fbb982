/**
 * Copies and compares plain objects quickly. Spreading an object that has non-integer numbers takes V8's slow path, and
 * gives the copy a new hidden class. So for each list of keys, this file compiles functions that use an object literal.
 */

/**
 * Maximum nodes in the trie of key lists, and maximum children of one node. States that use data as keys would
 * otherwise grow the trie without limit.
 */
const MAX_NODES = 4096;
const MAX_BRANCHES = 64;
/** Longest list of keys that is compiled. */
const MAX_KEYS = 32;

/** The compiled functions for all objects that have the same keys in the same order. */
export interface Shape {
  readonly keys: readonly string[];
  /** A shallow copy of an object of this shape. */
  copy(object: object): object;
  /**
   * Builds an object of this shape from `values`. If bit i of `nested` is set, `inner(values[i])` is used instead of
   * `values[i]`.
   */
  build(values: readonly unknown[], nested: number, inner: (value: object) => object): object;
  /**
   * Whether `object` has exactly this shape's keys and these `values`. If bit i of `nested` is set, `inner` compares
   * value i.
   */
  has(
    object: object,
    values: readonly unknown[],
    nested: number,
    inner: (value: object, own: unknown) => boolean,
  ): boolean;
}

interface KeyNode {
  readonly key: string;
  readonly next: KeyNode[];
  /** The shape of the keys from the root to this node. Undefined until it is needed; null if it cannot be compiled. */
  shape: Shape | undefined | null;
}

const root: KeyNode = { key: "", next: [], shape: undefined };
let nodes = 0;

/** A copy of a plain object of primitives; undefined for any other object. */
export function copyFlat(state: object): object | undefined {
  if (state.constructor !== Object) return undefined;
  let node: KeyNode | undefined = root;
  for (const key in state) {
    const value: unknown = state[key as keyof object];
    if (typeof value === "object" && value !== null) return undefined;
    // biome-ignore lint/suspicious/noPrototypeBuiltins: in `for…in`, V8 drops this form of the test
    if (node !== undefined && Object.prototype.hasOwnProperty.call(state, key))
      node = follow(node, key);
  }
  if (node !== undefined && node.shape === undefined) node.shape = compile(Object.keys(state));
  return node?.shape ? node.shape.copy(state) : { ...state };
}

/**
 * The shape of objects with these keys. Undefined if there are too many keys or shapes, or if it cannot be compiled.
 */
export function shapeOf(keys: readonly string[]): Shape | undefined {
  let node = keys.length > MAX_KEYS ? undefined : root;
  for (let i = 0; node !== undefined && i < keys.length; i++) node = follow(node, keys[i]);
  if (node !== undefined && node.shape === undefined) node.shape = compile(keys);
  return node?.shape ?? undefined;
}

function follow({ next }: KeyNode, key: string): KeyNode | undefined {
  for (let i = 0; i < next.length; i++) if (next[i].key === key) return next[i];
  // `__proto__` gets no shape, because in an object literal that key would set the prototype.
  if (nodes === MAX_NODES || next.length === MAX_BRANCHES || key === "__proto__") return undefined;
  nodes++;
  return next[next.push({ key, next: [], shape: undefined }) - 1];
}

/**
 * Generates the functions of a shape. Keys appear in the generated source only as JSON strings, so they cannot inject
 * code.
 */
function compile(keys: readonly string[]): Shape | null {
  if (keys.length > MAX_KEYS) return null;
  const names = keys.map((key) => JSON.stringify(key));
  const copied = names.map((name) => `${name}: object[${name}]`);
  const built = names.map((name, i) => `${name}: nested & ${1 << i} ? inner(v[${i}]) : v[${i}]`);
  const tests = names.map(
    (name, i) =>
      ` && (nested & ${1 << i} ? inner(v[${i}], object[${name}]) : Object.is(v[${i}], object[${name}]))`,
  );
  const source = `return {
    keys,
    copy: (object) => ({${copied}}),
    build: (v, nested, inner) => ({${built}}),
    has(object, v, nested, inner) {
      let count = 0;
      for (const key in object) if (key !== keys[count++]) return false;
      return count === ${keys.length}${tests.join("")};
    },
  };`;
  try {
    return new Function("keys", source)(keys) as Shape;
  } catch {
    // The process disallows code generation.
    return null;
  }
}
