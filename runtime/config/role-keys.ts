/** Checks the keys of a tree's roles. */
import { InvalidOptionError } from "../../api/actor/errors.ts";
import { roleNamesOf, type TreeLayout } from "../../coordination/topology/tree.ts";

/** Maximum characters of a key. */
export const MAX_ROLE_KEY_LENGTH = 64;

/** Other characters separate the parts of an address, the entries of a selection, or the words of a sentence. */
const KEY = /^\w+(?:-\w+)*$/;

/** A copy of the keys at `path` in the options. Throws InvalidOptionError for an invalid or repeated key. */
export function readKeys(path: string, keys: unknown): string[] {
  if (!Array.isArray(keys) || keys.length === 0)
    throw new InvalidOptionError(path, keys, 'a list of at least one key, such as ["p17", "p18"]');
  const seen = new Set<string>();
  for (const [nth, key] of keys.entries()) {
    const refuse = (expected: string): Error =>
      new InvalidOptionError(`${path}[${nth}]`, key, expected);
    // YAML reads 007 as 7, so a number may not be the key that was written.
    if (typeof key !== "string")
      throw refuse('a key as text; write a number in quotes, as in "17"');
    if (key.length > MAX_ROLE_KEY_LENGTH || !KEY.test(key))
      throw refuse(
        `a key of at most ${MAX_ROLE_KEY_LENGTH} characters: A to Z, a to z, digits and _, with single hyphens between them`,
      );
    if (seen.has(key)) throw refuse(`each key once, but ${path}[${keys.indexOf(key)}] is the same`);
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
