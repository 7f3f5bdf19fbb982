/** Finds the misspelled hooks and settings of behaviors, which would otherwise be ignored silently. */
import type { Behavior } from "../../api/actor/behavior.ts";
import { editDistance } from "../../coordination/nearest.ts";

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
  ["onstop", "stopped"],
  ["poststop", "stopped"],
  ["capability", "capabilities"],
]);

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

/** One warning for each member of the behaviors, given with their exported names, that resembles a missing hook or setting, and is no helper. */
export function misspelledHooks(behaviors: Iterable<readonly [string, Behavior]>): string[] {
  return [...behaviors].flatMap(([exported, behavior]) => {
    const members = [...descriptorsOf(behavior)];
    const code = members
      .flatMap(([, { value, get, set }]) => [value, get, set])
      .filter((each) => typeof each === "function")
      .join("\n");
    const used = [...code.matchAll(/([\w$]+)\??\.([\w$]+)/g)]
      .filter(([, owner]) => owner === "this" || owner === exported)
      .map(([, , name]) => name);
    return members.flatMap(([name, { value }]) => {
      const meant = used.includes(name) ? undefined : meantBy(name, value, behavior);
      const subject = exported === "default" ? "the behavior" : `the behavior ${exported}`;
      if (meant === undefined) return [];
      return `${subject} has ${JSON.stringify(name)}, which the mesh ignores; did you mean "${meant}"?`;
    });
  });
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
