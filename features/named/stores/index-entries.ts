/** The index of all kinds is one ordered set of entries `kind:field value key`, one for each field of each agent. */
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import { type ByteString, encodeScalar, type Scalar, utf8Of } from "./ordered-keys.ts";

/** An entry, with the name of its agent and the JSON of all its fields. */
export type IndexHit = readonly [entry: ByteString, name: string, fields: string];

/** The beginning of all entries of one field. */
export function fieldPrefix(kind: string, field: string): ByteString {
  return `${utf8Of(kind)}:${encodeScalar(field)}`;
}

/** The entries of an agent, from the JSON of its fields. */
export function entriesOf(name: string, fields: string | undefined): ByteString[] {
  if (fields === undefined) return [];
  const [kind, key] = [kindOfName(name), utf8Of(keyOfName(name))];
  return Object.entries<Scalar>(JSON.parse(fields)).map(
    ([field, value]) => fieldPrefix(kind, field) + encodeScalar(value) + key,
  );
}

/** What a change of an agent's fields does to the index. */
export function changedEntries(
  name: string,
  before: string | undefined,
  after: string | undefined,
): { readonly removed: ByteString[]; readonly added: ByteString[] } {
  if (before === after) return { removed: [], added: [] };
  const [old, next] = [entriesOf(name, before), entriesOf(name, after)];
  return {
    removed: old.filter((entry) => !next.includes(entry)),
    added: next.filter((entry) => !old.includes(entry)),
  };
}
