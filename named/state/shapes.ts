/**
 * Copies and compares plain objects. A spread of an object with fractions takes V8's slow path, and gives the copy a new hidden
 * class. So each list of keys gets functions with an object literal.
 */

/** Keys in the trie. States whose keys are data would otherwise fill it without end. */
const MAX_NODES = 4096;
const MAX_BRANCHES = 64;
/** Longest list of keys that is compiled. */
const MAX_KEYS = 32;

/** What the objects with the same keys, in the same order, have in common. */
export interface Shape {
  readonly keys: readonly string[];
  /** A shallow copy of such an object. */
  copy(object: object): object;
  /** An object with these values. Each whose bit is set in `nested` is replaced by `inner` of it. */
  build(values: readonly unknown[], nested: number, inner: (value: object) => object): object;
  /** Whether an object has just these keys and values, with `inner` to judge the `nested` ones. */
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
  /** Null if it cannot be compiled. */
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

/** Undefined if there are too many keys, or too many shapes. */
export function shapeOf(keys: readonly string[]): Shape | undefined {
  let node = keys.length > MAX_KEYS ? undefined : root;
  for (let i = 0; node !== undefined && i < keys.length; i++) node = follow(node, keys[i]);
  if (node !== undefined && node.shape === undefined) node.shape = compile(keys);
  return node?.shape ?? undefined;
}

function follow({ next }: KeyNode, key: string): KeyNode | undefined {
  for (let i = 0; i < next.length; i++) if (next[i].key === key) return next[i];
  // In a literal, that key would set the prototype.
  if (nodes === MAX_NODES || next.length === MAX_BRANCHES || key === "__proto__") return undefined;
  nodes++;
  return next[next.push({ key, next: [], shape: undefined }) - 1];
}

/** Keys enter the source only as JSON strings. */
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
