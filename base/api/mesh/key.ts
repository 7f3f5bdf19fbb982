/** The keys of a tree's agents and clusters. */
import { MAX_KEY_LENGTH } from "../../coordination/topology/member-record.ts";
import { InvalidOptionError } from "../actor/errors.ts";

/** Other characters separate the parts of an address, the entries of a selection, or the words of a sentence. */
const KEY = /^\w+(?:-\w+)*$/;

/** Throws InvalidOptionError for `field` unless `key` is a valid key. */
export function checkKey(field: string, key: unknown): asserts key is string {
  // YAML reads 007 as 7, so a number may not be the key that was written.
  if (typeof key !== "string")
    throw new InvalidOptionError(field, key, 'a key as text; write a number in quotes, as in "17"');
  if (key.length > MAX_KEY_LENGTH || !KEY.test(key))
    throw new InvalidOptionError(
      field,
      key,
      `a key of at most ${MAX_KEY_LENGTH} characters: A to Z, a to z, digits and _, with single hyphens between them`,
    );
}
