/** An agent's index fields, which a store keeps as JSON. */

import { createHash } from "node:crypto";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { Kind } from "../../../base/api/named/kind.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import { isPlainObject } from "../../../base/coordination/primitives/values.ts";
import type { Scalar } from "../stores/ordered-keys.ts";
import { RESERVED_PREFIX } from "../stores/store.ts";

/** Maximum fields of one agent's index. */
export const MAX_FIELDS = 16;
/** Maximum size of a text field. */
export const MAX_TEXT_BYTES = 1024;
/** The name of an index field: 1 to 64 printable characters. */
const FIELD_NAME = /^(?!#|__proto__$)\P{C}{1,64}$/u;

/**
 * An internal field that every indexed agent has. Its value is a hash of the `index` function that computed the other
 * fields.
 */
export const SIGNATURE = "#";
/**
 * An internal field of every stored agent that has runs, whatever its kind. It is false if the agent is stored only for
 * its runs.
 */
export const RUNS_FIELD = "#runs";

/** An internal field of a stored agent for whose state `index` or `migrate` has failed. */
export const UNINDEXED_FIELD = "#unindexed";

/** Fields by name. */
export type Fields = Record<string, Scalar>;

/** The `index` of a kind. */
export interface KindIndex {
  readonly signature: string;
  /** The JSON of a state's fields. Throws what `index` throws, and as {@link encodeFields} does. */
  encode(state: unknown): string;
  /**
   * Parses the result of `encode`, including the internal fields. The latest result is cached, and is not parsed again.
   */
  parse(json: string): Fields;
}

/** Wraps a kind's `index` function; undefined if the kind has none. */
export function kindIndexOf(name: string, { index, version = 1 }: Kind): KindIndex | undefined {
  if (index === undefined) return undefined;
  const signature = createHash("sha256").update(`${version} ${index}`).digest("base64").slice(0, 8);
  const label = `${name}.index`;
  let latest: Fields = {};
  let latestJson = "{}";
  return {
    signature,
    encode(state) {
      latest = checkedFields(label, index(state), signature);
      latestJson = JSON.stringify(latest);
      return latestJson;
    },
    parse: (json) => (json === latestJson ? latest : JSON.parse(json)),
  };
}

/**
 * The kind name under which the store indexes a kind's fields. The tags of devices are indexed under a reserved name.
 */
export function indexedKind({ name, remote }: Pick<KindOutline, "name" | "remote">): string {
  return remote === true ? `${RESERVED_PREFIX}tags.${name}` : name;
}

/** The JSON of up to 16 fields. Throws InvalidOptionError, which names `label`. */
export function encodeFields(label: string, given: unknown, signature = ""): string {
  return JSON.stringify(checkedFields(label, given, signature));
}

function checkedFields(label: string, given: unknown, signature: string): Fields {
  if (!isPlainObject(given) || Object.keys(given).length > MAX_FIELDS)
    throw new InvalidOptionError(label, given, `an object with at most ${MAX_FIELDS} fields`);
  const fields: Fields = { [SIGNATURE]: signature };
  for (const name of Object.keys(given))
    fields[checkedField(label, name)] = scalarOf(`${label}.${name}`, given[name] ?? null);
  return fields;
}

/** The inverse of {@link encodeFields}. */
export function decodeFields(json: string): Fields {
  const { [SIGNATURE]: _, [RUNS_FIELD]: __, [UNINDEXED_FIELD]: ___, ...fields } = JSON.parse(json);
  return fields;
}

/** Whether stored fields belong to an agent that does not exist, and is stored only for its runs. */
export function isAbsentIn(json: string): boolean {
  return json.includes(RUNS_FIELD) && JSON.parse(json)[RUNS_FIELD] === false;
}

/** Whether a field can have this name. */
export function isFieldName(name: unknown): name is string {
  return typeof name === "string" && FIELD_NAME.test(name);
}

/** Returns the name of a field, or throws InvalidOptionError. */
export function checkedField(label: string, name: unknown): string {
  if (isFieldName(name)) return name;
  throw new InvalidOptionError(
    label,
    name,
    "a field name of 1 to 64 printable characters that does not begin with #",
  );
}

/**
 * Converts a value to its indexed form. A lone surrogate, which `slice` can leave, becomes U+FFFD. Throws
 * InvalidOptionError.
 */
export function scalarOf(label: string, given: unknown): Scalar {
  const value = given instanceof Date ? given.getTime() : given;
  if (value === null || typeof value === "boolean" || Number.isFinite(value))
    return value as Scalar;
  // NUL takes two bytes in an entry, and PostgreSQL limits an entry's size.
  if (
    typeof value === "string" &&
    Buffer.byteLength(value.replaceAll("\0", "00")) <= MAX_TEXT_BYTES
  )
    return value.toWellFormed();
  throw new InvalidOptionError(
    label,
    given,
    `a finite number, a Date, a boolean, null, or text of at most ${MAX_TEXT_BYTES} bytes`,
  );
}
