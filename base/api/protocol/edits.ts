/** Changes of a value as data. Stored states and watched reads both use them. */

/**
 * `[SET, ...path, value]`, `[DELETE, ...path]` or `[SPLICE, ...path, index, deleted, items]`, which are stored, and in
 * watches also `[APPEND, ...path, text]`.
 */
export type Edit = readonly unknown[];
/** The first element of an {@link Edit}. */
export const EditType = { SET: 0, DELETE: 1, SPLICE: 2, APPEND: 3 } as const;

/** Maximum items that are spread into one call as arguments. */
const CHUNK = 8192;

/** The member of an object, list or Map. */
export function memberOf(parent: object, key: unknown): unknown {
  return parent instanceof Map ? parent.get(key) : parent[key as keyof object];
}

function put(parent: object, key: unknown, value: unknown): void {
  if (parent instanceof Map) parent.set(key, value);
  else Reflect.set(parent, key as string, value);
}

/**
 * Returns the value after the edits. Unchanged parts are shared with `value`. The new objects are added to `copies`.
 */
export function applyEdits(
  value: unknown,
  edits: readonly Edit[],
  copies: Set<object> = new Set(),
): unknown {
  const root = new Map([[0, value]]);
  const open = (parent: object, key: unknown): object => {
    const old = memberOf(parent, key) as object;
    if (copies.has(old)) return old;
    // V8's `slice` takes forty times as long for a frozen list.
    const copy = Array.isArray(old)
      ? Array.from(old)
      : old instanceof Map
        ? new Map(old)
        : { ...old };
    copies.add(copy);
    put(parent, key, copy);
    return copy;
  };
  for (const [type, ...rest] of edits) {
    const path = [0, ...rest];
    if (type === EditType.SPLICE) {
      const [index, deleted, items] = path.splice(-3) as [number, number, unknown[]];
      const list = path.reduce<object>(open, root) as unknown[];
      list.splice(index, deleted);
      for (let at = 0; at < items.length; at += CHUNK)
        list.splice(index + at, 0, ...items.slice(at, at + CHUNK));
      continue;
    }
    const member = type === EditType.DELETE ? undefined : path.pop();
    const key = path.pop();
    const parent = path.reduce<object>(open, root);
    if (type === EditType.SET) put(parent, key, member);
    else if (type === EditType.APPEND) put(parent, key, `${memberOf(parent, key)}${member}`);
    else if (parent instanceof Map) parent.delete(key);
    else Reflect.deleteProperty(parent, key as string);
  }
  return root.get(0);
}

/** The edits that lead to `next`, for a client without `readsAppends`: each APPEND becomes a SET of the whole text. */
export function withoutAppends(edits: readonly Edit[], next: unknown): readonly Edit[] {
  if (!edits.some(([type]) => type === EditType.APPEND)) return edits;
  return edits.map((edit) => {
    if (edit[0] !== EditType.APPEND) return edit;
    const path = edit.slice(1, -1);
    const text = path.reduce((parent, key) => memberOf(parent as object, key), next);
    return [EditType.SET, ...path, text];
  });
}

/** {@link applyEdits} for a value that is shared, and so is frozen. It freezes the edits too. */
export function applyFrozen(value: unknown, edits: readonly Edit[]): unknown {
  const copies = new Set<object>();
  lockDeeply(edits);
  const next = applyEdits(value, edits, copies);
  for (const copy of copies) lock(copy);
  return next;
}

function refuseChange(): never {
  throw new TypeError("a watched value is frozen; change a copy");
}

/** Freezes one object. That alone would not stop the methods of a Map or Set. */
function lock(value: object): void {
  if (value instanceof Map || value instanceof Set)
    for (const method of [value instanceof Map ? "set" : "add", "delete", "clear"])
      Object.defineProperty(value, method, { value: refuseChange });
  Object.freeze(value);
}

/** Locks every object that an edit can lead into. */
function lockDeeply(value: unknown): void {
  if (typeof value !== "object" || value === null || Object.isFrozen(value)) return;
  const isCollection = value instanceof Map || value instanceof Set;
  const isPlain = Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
  if (!isCollection && !isPlain) return;
  lock(value);
  for (const member of isCollection ? value.values() : Object.values(value)) lockDeeply(member);
}

/** Freezes deeply. False if a part cannot be frozen, such as a Map. */
export function freeze(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return true;
  if (!Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return false;
  return Object.isFrozen(value) || Object.values(Object.freeze(value)).map(freeze).every(Boolean);
}
