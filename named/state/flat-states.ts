/**
 * Copies states that are plain objects of primitives, as most are. A spread of an object with fractions takes V8's slow
 * path, and gives the copy a new hidden class. So each list of keys gets a function with an object literal.
 */

/** Keys in the trie. States whose keys are data would otherwise fill it without end. */
const MAX_NODES = 1024;
const MAX_BRANCHES = 16;
/** Longest list of keys that is compiled. */
const MAX_KEYS = 32;

type Copier = (state: object) => object;

interface KeyNode {
  readonly key: string;
  readonly next: KeyNode[];
  copy: Copier | undefined;
}

const root: KeyNode = { key: "", next: [], copy: undefined };
let nodes = 0;

const spread: Copier = (state) => ({ ...state });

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
  if (node === undefined) return spread(state);
  node.copy ??= compile(Object.keys(state));
  return node.copy(state);
}

function follow({ next }: KeyNode, key: string): KeyNode | undefined {
  for (let i = 0; i < next.length; i++) if (next[i].key === key) return next[i];
  // In a literal, that key would set the prototype.
  if (nodes === MAX_NODES || next.length === MAX_BRANCHES || key === "__proto__") return undefined;
  nodes++;
  return next[next.push({ key, next: [], copy: undefined }) - 1];
}

/** Keys enter the source only as JSON strings. */
function compile(keys: readonly string[]): Copier {
  if (keys.length > MAX_KEYS) return spread;
  const fields = keys.map((key) => `${JSON.stringify(key)}: state[${JSON.stringify(key)}]`);
  try {
    return new Function("state", `return {${fields}};`) as Copier;
  } catch {
    // The process disallows code generation.
    return spread;
  }
}
