/** The fields of a live state, as `find` compares them. A state has no `index`, so its own members are its fields. */
import { shownProperty, shownValue } from "../../actors/inspection/shown-value.ts";
import {
  type Fields,
  isFieldName,
  MAX_FIELDS,
  MAX_TEXT_BYTES,
} from "../../features/named/queries/fields.ts";
import type { Scalar } from "../../features/named/stores/ordered-keys.ts";

/** What {@link fieldAt} returns if the state has no such member. */
export const ABSENT: unique symbol = Symbol("absent");

/** The value at a path such as `["limits", "high"]`. Undefined if it cannot be compared, as an object or a long text. */
export function fieldAt(
  state: unknown,
  path: readonly string[],
): Scalar | undefined | typeof ABSENT {
  let value = shownValue(state);
  for (const step of path) {
    const member = memberOf(value, step);
    if (member === undefined) return ABSENT;
    value = shownValue(member.value);
  }
  return scalarOf(value);
}

function memberOf(owner: unknown, step: string): { readonly value: unknown } | undefined {
  if (owner instanceof Map && owner.has(step)) return { value: owner.get(step) };
  if (owner instanceof Map || owner instanceof Set)
    return step === "size" ? { value: owner.size } : undefined;
  return typeof owner === "object" && owner !== null ? shownProperty(owner, step) : undefined;
}

function scalarOf(given: unknown): Scalar | undefined {
  const value = given instanceof Date || typeof given === "bigint" ? Number(given) : given;
  if (value === undefined || value === null || Number.isNaN(value)) return null;
  if (typeof value === "number" || typeof value === "boolean") return value;
  if (typeof value !== "string" || value.length > MAX_TEXT_BYTES) return undefined;
  return Buffer.byteLength(value) <= MAX_TEXT_BYTES ? value.toWellFormed() : undefined;
}

/** Those of the state's first 16 members that can be compared. */
export function topFieldsOf(state: unknown): Fields {
  const fields: Fields = {};
  const shown = shownValue(state);
  if (typeof shown !== "object" || shown === null || Symbol.iterator in shown) return fields;
  for (const name of Object.keys(shown).slice(0, MAX_FIELDS)) {
    const property = shownProperty(shown, name);
    const value = property && scalarOf(shownValue(property.value));
    if (value !== undefined && isFieldName(name)) fields[name] = value;
  }
  return fields;
}
