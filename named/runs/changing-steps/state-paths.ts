/** Reads and restores single members of a live state. */
import { isDeepStrictEqual } from "node:util";
import { type Edit, EditType, memberOf } from "../../../api/protocol/edits.ts";
import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import { isObject } from "../../state/state-tree.ts";

/** The keys that lead from the state to one of its members. */
export type StatePath = readonly unknown[];

/** A member with its value; without a value if it does not exist. */
export type StateMember = readonly [path: StatePath, value?: unknown];

/** A node of a {@link PathSet}. `path` is set if the set has the node's member. */
interface PathNode {
  path?: StatePath;
  readonly children: Map<unknown, PathNode>;
}

/** A set of a state's members. */
export class PathSet {
  readonly #root: PathNode = { children: new Map() };
  readonly #added = new Set<PathNode>();

  constructor(paths: readonly StatePath[] = []) {
    for (const path of paths) this.add(path);
  }

  add(path: StatePath): void {
    const node = path.reduce<PathNode>(
      (parent, key) => getOrCreate(parent.children, key, () => ({ children: new Map() })),
      this.#root,
    );
    node.path = path;
    this.#added.add(node);
  }

  /** Whether the set has this member, or one that contains it. */
  covers(path: StatePath): boolean {
    return this.#find(path)?.path !== undefined;
  }

  /** Whether the set covers this member, or has a part of it. */
  intersects(path: StatePath): boolean {
    return this.#added.size > 0 && this.#find(path) !== undefined;
  }

  /** The members that no other contains, in the order in which they were added. */
  outermost(): StatePath[] {
    return [...this.#added].flatMap((node) =>
      node.path && this.#find(node.path) === node ? [node.path] : [],
    );
  }

  /** The node of the first member on the way that the set has, or else the node of `path`. */
  #find(path: StatePath): PathNode | undefined {
    let node: PathNode | undefined = this.#root;
    for (const key of path) if (node && !node.path) node = node.children.get(key);
    return node;
  }
}

/** The member that an edit sets or deletes, or the array that it splices. */
export function pathOf(edit: Edit): StatePath {
  if (edit[0] === EditType.DELETE) return edit.slice(1);
  return edit.slice(1, edit[0] === EditType.SPLICE ? -3 : -1);
}

/** The member at `path`, or the first one on the way that is missing or has no members. */
export function memberAt(state: unknown, path: StatePath): StateMember {
  let value = state;
  for (const [depth, key] of path.entries()) {
    if (!isObject(value)) return [path.slice(0, depth), value];
    const exists = value instanceof Map ? value.has(key) : Object.hasOwn(value, key as string);
    if (!exists) return [path.slice(0, depth + 1)];
    value = memberOf(value, key);
  }
  return [path, value];
}

/** Returns the state with this member. Equal values, arrays and sets stay, because the action may refer to them. */
export function withMember(state: unknown, [path, ...value]: StateMember): unknown {
  const holder = { state };
  restoreMember(holder, [["state", ...path], ...value]);
  return holder.state;
}

function restoreMember(state: unknown, member: StateMember): void {
  const [path, value] = member;
  const key = path.at(-1);
  const [, parent] = memberAt(state, path.slice(0, -1));
  if (!isObject(parent) || isDeepStrictEqual(memberAt(state, path), member)) return;
  const present = memberOf(parent, key);
  if (Array.isArray(present) && Array.isArray(value)) refill(present, value);
  else if (present instanceof Set && value instanceof Set) {
    present.clear();
    for (const item of value) present.add(item);
  } else if (member.length === 1) {
    if (parent instanceof Map) parent.delete(key);
    else Reflect.deleteProperty(parent, key as string);
  } else if (parent instanceof Map) parent.set(key, value);
  else Reflect.set(parent, key as string, value);
}

/** Gives `array` these items, and keeps those of its own that are equal to one of them. */
function refill(array: unknown[], items: readonly unknown[]): void {
  const stays = array.map((item, i) => i < items.length && isDeepStrictEqual(item, items[i]));
  const displaced = array.filter((item, i) => !stays[i] && isObject(item));
  for (const [i, item] of items.entries()) {
    if (stays[i]) continue;
    const at = displaced.findIndex((each) => isDeepStrictEqual(each, item));
    array[i] = at < 0 ? item : displaced.splice(at, 1)[0];
  }
  array.length = items.length;
}
