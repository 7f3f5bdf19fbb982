import { types } from "node:util";

/** Limits on the part of a value that {@link widenIntegerFields} visits. */
const MAX_DEPTH = 2;
const MAX_FIELDS = 64;

/**
 * Lets the integer fields of all objects with the shape of `value` take a fraction at no cost. The value is unchanged.
 *
 * V8 lays out a field that has only had small integers for them alone. At the first fraction it gives up that layout,
 * and converts each object at its next use, which takes a few microseconds. A field that has had a value of another
 * type takes any number in place.
 */
export function widenIntegerFields(value: unknown, depth: number = MAX_DEPTH): void {
  if (typeof value !== "object" || value === null || types.isProxy(value)) return;
  if (Array.isArray(value) || ArrayBuffer.isView(value)) return;
  if (types.isModuleNamespaceObject(value)) return;
  const fields = value as Record<string, unknown>;
  for (const key of Object.keys(value).slice(0, MAX_FIELDS)) {
    // By its descriptor, so that no getter or setter runs.
    const field = Object.getOwnPropertyDescriptor(value, key);
    if (field?.writable === true && Number.isInteger(field.value)) {
      fields[key] = undefined;
      fields[key] = field.value;
    } else if (depth > 0) widenIntegerFields(field?.value, depth - 1);
  }
}
