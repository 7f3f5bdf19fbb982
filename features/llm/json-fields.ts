/** Reads JSON of unknown shape, because compatible endpoints differ from the documented types. */

import { isRecord } from "../../base/coordination/primitives/values.ts";

/** A JSON object. */
export type Fields = Record<string, unknown>;

/** The value if it is an object, otherwise an empty one. */
export function fieldsOf(value: unknown): Fields {
  return isRecord(value) ? value : {};
}

/** The objects in a list; none if the value is no list. */
export function listOf(value: unknown): Fields[] {
  return Array.isArray(value) ? value.filter(isRecord) : [];
}

/** The value if it is a string, otherwise the empty string. */
export function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}
