/** Checks the keys of a tree's roles. */

import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { checkKey } from "../../base/api/mesh/key.ts";
import { roleNamesOf, type TreeLayout } from "../../base/coordination/topology/tree.ts";

/** A copy of the keys at `path` in the options. Throws InvalidOptionError for an invalid or repeated key. */
export function readKeys(path: string, keys: unknown): string[] {
  if (!Array.isArray(keys) || keys.length === 0)
    throw new InvalidOptionError(path, keys, 'a list of at least one key, such as ["p17", "p18"]');
  const seen = new Set<string>();
  for (const [nth, key] of keys.entries()) {
    checkKey(`${path}[${nth}]`, key);
    if (seen.has(key))
      throw new InvalidOptionError(
        `${path}[${nth}]`,
        key,
        `each key once, but ${path}[${keys.indexOf(key)}] is the same`,
      );
    seen.add(key);
  }
  return [...seen];
}

/**
 * An agent has the longest role with which its name begins. Throws InvalidOptionError for a key that breaks this rule, as `big` of
 * `lamp` does in a tree with the role `lamp-big`.
 */
export function checkKeysUnambiguous(layout: TreeLayout): void {
  const roleNames = roleNamesOf(layout);
  for (const group of layout)
    for (const { name, keys } of group.roles) {
      if (keys === undefined) continue;
      for (const other of roleNames.filter((each) => each.startsWith(`${name}-`))) {
        const key = keys.find((each) => `${name}-${each}-`.startsWith(`${other}-`));
        if (key === undefined) continue;
        const expected = `another key, because ${name}-${key} reads as an agent of the role ${other}`;
        throw new InvalidOptionError(`tree.${group.name}.agents.${name}`, key, expected);
      }
    }
}
