/**
 * Tells `state.cart = []` from `state.cart.length = 0`, which leave equal states. The action may have kept the old list
 * for a rollback, so a replay must not empty that one.
 */
import { isObject } from "../../state/state-tree.ts";
import { memberAt, type StatePath } from "./state-paths.ts";

/** Limit on the members that are looked at, outermost first. The others count as changed in place. */
const MAX_FOLLOWED_MEMBERS = 1000;

interface Place {
  readonly path: StatePath;
  object: object;
  members?: Map<unknown, Place>;
}

/** Follows which objects are at the members of a state. It does not look inside lists. */
export class Replacements {
  readonly #root: Place = { path: [], object: {} };

  /** The members that have another object than at the last call, outermost first. */
  take(state: unknown): StatePath[] {
    const replaced: StatePath[] = [];
    this.#root.object = { state };
    const queue = [this.#root];
    let left = MAX_FOLLOWED_MEMBERS;
    for (const parent of queue) {
      const known = parent.members;
      parent.members = new Map();
      for (const [key, object] of left > 0 ? membersOf(parent.object) : []) {
        if (left-- <= 0) break;
        if (!isObject(object) || isObject(key)) continue;
        const place = known?.get(key) ?? {
          path: parent === this.#root ? [] : [...parent.path, key],
          object,
        };
        if (place.object !== object) replaced.push(place.path);
        place.object = object;
        parent.members.set(key, place);
        queue.push(place);
      }
    }
    return replaced;
  }
}

function membersOf(object: object): Iterable<[unknown, unknown]> {
  if (object instanceof Map) return object;
  return Object.getPrototypeOf(object) === Object.prototype ? Object.entries(object) : [];
}

/** Returns the state with a shallow copy at `path`, so that later changes leave the old object alone. */
export function withCopyAt(state: unknown, path: StatePath): unknown {
  if (path.length === 0) return shallowCopy(state);
  const [found, value] = memberAt(state, path);
  if (found.length < path.length || !isObject(value)) return state;
  const [, parent] = memberAt(state, path.slice(0, -1));
  if (parent instanceof Map) parent.set(path.at(-1), shallowCopy(value));
  else Reflect.set(parent as object, path.at(-1) as string, shallowCopy(value));
  return state;
}

function shallowCopy(value: unknown): unknown {
  if (Array.isArray(value)) return [...value];
  if (value instanceof Map) return new Map(value);
  if (value instanceof Set) return new Set(value);
  return isObject(value) && Object.getPrototypeOf(value) === Object.prototype
    ? { ...value }
    : value;
}
