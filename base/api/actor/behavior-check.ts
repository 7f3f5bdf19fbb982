/** Refuses a behavior of which the mesh would ignore a part. */
import { editDistance } from "../../coordination/nearest.ts";
import type { Behavior } from "./behavior.ts";

/** What `typeof` gives for each member. A new one does not compile until it is listed. */
const TYPES: Readonly<Record<keyof Behavior, string>> = {
  capabilities: "object",
  guarded: "object function",
  durable: "boolean",
  onFailure: "string",
  takesByWeight: "boolean",
  init: "function",
  receive: "function",
  act: "function",
  signal: "function",
  stopped: "function",
  cleanup: "function",
  snapshot: "function",
  restore: "function",
  branch: "function",
  resend: "function",
  weigh: "function",
  provenance: "function",
  context: "function",
  adoptContext: "function",
  probe: "function",
};

/** Wrong names, in lower case, that spelling distance would not match. */
const MEANT: ReadonlyMap<string, keyof Behavior> = new Map([
  ["action", "act"],
  ["terminate", "stopped"],
  ["onstop", "stopped"],
  ["poststop", "stopped"],
  ["capability", "capabilities"],
]);

/** The prototypes of the classes whose instances have passed, because a parent may spawn one for each message. */
const wellSpelled = new WeakSet<object>();

/**
 * Throws a TypeError with the code MESH_INVALID_BEHAVIOR if a hook is missing or misspelled, or a setting is invalid.
 * `subject` names the behavior in it. The behavior of named agents `mayOnlyRestore`: its commits bring their snapshots.
 */
export function checkBehavior(behavior: Behavior, subject: string, mayOnlyRestore = false): void {
  const problem =
    typeof behavior === "object" && behavior !== null
      ? (misspellingIn(behavior) ?? problemOf(behavior, mayOnlyRestore))
      : "expected an object with `init` and `receive`";
  if (problem === undefined) return;
  throw Object.assign(new TypeError(`${subject}: ${problem}`), { code: "MESH_INVALID_BEHAVIOR" });
}

function problemOf(behavior: Behavior, mayOnlyRestore: boolean): string | undefined {
  const { snapshot, restore, durable = false, onFailure } = behavior;
  if (typeof behavior.init !== "function" || typeof behavior.receive !== "function")
    return "a behavior needs both `init` and `receive` functions";
  if (snapshot === undefined ? restore !== undefined && !mayOnlyRestore : restore === undefined)
    return "`snapshot` and `restore` come as a pair; one of them is missing";
  if (snapshot !== undefined && (typeof snapshot !== "function" || typeof restore !== "function"))
    return "`snapshot` and `restore` must be functions";
  if (behavior.adoptContext !== undefined && behavior.context === undefined)
    return "`adoptContext` needs `context`, which returns the adopted context";
  if (typeof durable !== "boolean")
    return `durable: expected true or false, got ${JSON.stringify(durable)}`;
  if (durable && snapshot === undefined) return "`durable` needs `snapshot` and `restore`";
  if (onFailure !== undefined && onFailure !== "restore" && onFailure !== "init")
    return `onFailure: expected "restore" or "init", got ${JSON.stringify(onFailure)}`;
  if (onFailure === "restore" && snapshot === undefined)
    return '`onFailure: "restore"` needs `snapshot` and `restore`';
  return undefined;
}

/** The names of a behavior's members, including those inherited from its class. */
export function memberNames(behavior: Behavior): ReadonlySet<string> {
  return new Set(descriptorsOf(behavior).keys());
}

/** Reads the members without running a getter, which may need what `configure` has yet to set. */
function descriptorsOf(behavior: Behavior): ReadonlyMap<string, PropertyDescriptor> {
  const members = new Map<string, PropertyDescriptor>();
  for (
    let each = behavior;
    each !== null && each !== Object.prototype;
    each = Object.getPrototypeOf(each)
  )
    for (const [name, descriptor] of Object.entries(Object.getOwnPropertyDescriptors(each)))
      if (!members.has(name)) members.set(name, descriptor);
  members.delete("constructor");
  return members;
}

/** Describes the first member that resembles a hook or setting, and that the behavior's code does not use. */
function misspellingIn(behavior: Behavior): string | undefined {
  const prototype = Object.getPrototypeOf(behavior);
  const isPlain = prototype === Object.prototype || prototype === null;
  if (isPlain ? hasOnlyHooks(behavior) : wellSpelled.has(prototype)) return undefined;
  const members = descriptorsOf(behavior);
  for (const [name, { value }] of members) {
    const meant = meantBy(name, value, behavior);
    if (meant !== undefined && !usedNames(members.values()).has(name))
      return `unknown member "${name}"; did you mean "${meant}"? If it is a helper, call it "_${name}"`;
  }
  if (!isPlain) wellSpelled.add(prototype);
  return undefined;
}

function hasOnlyHooks(behavior: Behavior): boolean {
  for (const name in behavior) if (!Object.hasOwn(TYPES, name)) return false;
  return true;
}

/** The properties that the members' code reads of anything but its parameters: `this.add`, but not `message.action`. */
function usedNames(members: Iterable<PropertyDescriptor>): ReadonlySet<string> {
  const names = new Set<string>();
  for (const member of [...members].flatMap(({ value, get, set }) => [value, get, set])) {
    if (typeof member !== "function") continue;
    const code = String(member);
    const parameters: readonly string[] = code.split(/\)|=>/, 1)[0].match(/[\w$]+/g) ?? [];
    for (const [, owner, name] of code.matchAll(/([\w$]+)\??\.([\w$]+)/g))
      if (!parameters.includes(owner)) names.add(name);
  }
  return names;
}

function meantBy(name: string, value: unknown, behavior: Behavior): string | undefined {
  if (Object.hasOwn(TYPES, name) || name.startsWith("_")) return undefined;
  const word = name.toLowerCase();
  // One wrong letter only: `restock` is a helper, and no `restore`.
  const isLike = (hook: string): boolean =>
    MEANT.get(word) === hook || word === `on${hook}` || editDistance(word, hook.toLowerCase()) <= 1;
  return Object.entries(TYPES).find(
    ([hook, types]) => !(hook in behavior) && types.includes(typeof value) && isLike(hook),
  )?.[0];
}
