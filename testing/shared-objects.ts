import type { StateInspector } from "../features/named/turns/action-outcomes.ts";

/**
 * Makes the check that finds an object in the states of two agents, such as a module's constant. It reports each place
 * in a kind once. A frozen object cannot carry a change from one agent to another, and is allowed.
 */
export function sharedObjectCheck(): StateInspector {
  const owners = new WeakMap<object, string>();
  const reported = new Set<string>();
  return (name, kind, state) => {
    const seen = new Set<object>();
    const waiting: [value: unknown, path: string][] = [[state, "state"]];
    for (const [value, path] of waiting) {
      if (typeof value !== "object" || value === null || seen.has(value)) continue;
      seen.add(value);
      const owner = owners.get(value) ?? name;
      const isCollection = value instanceof Map || value instanceof Set;
      if (isCollection || !Object.isFrozen(value)) owners.set(value, owner);
      if (owner === name) {
        for (const [step, member] of membersOf(value)) waiting.push([member, path + step]);
      } else if (!reported.has(`${kind} ${path}`)) {
        reported.add(`${kind} ${path}`);
        return `${path} of ${name} is the same object that ${owner} has stored, so a change by one can reach the other; store a copy, such as structuredClone(value)`;
      }
    }
    return undefined;
  };
}

/** The members that are objects. Indices are left out of the steps, so that one mistake has one path. */
function membersOf(value: object): (readonly [step: string, member: unknown])[] {
  if (ArrayBuffer.isView(value)) return [];
  const isList = Array.isArray(value) || value instanceof Map || value instanceof Set;
  const members = isList
    ? [...value.values()].map((member) => ["[…]", member] as const)
    : Object.entries(value).map(([key, member]) => [`.${key}`, member] as const);
  return members.filter(([, member]) => typeof member === "object");
}
