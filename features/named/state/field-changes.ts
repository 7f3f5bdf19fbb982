/** Compares a stored state with what its kind's `state()` returns now. */
import { isPlainObject } from "../../../base/coordination/primitives/values.ts";
import { pathOf } from "./first-fields.ts";

/** A name that begins with a digit, such as today's date, is data. `state()` may give another one tomorrow. */
const DATA_NAME = /^\d/;

/** Paths of fields, also of nested plain objects. */
export interface FieldChanges {
  /** The fields of the first state that the stored state lacks, and would get a first value for. */
  readonly missing: string[];
  /** Like `missing`, for the fields whose first value is undefined. */
  readonly unset: string[];
  /** The fields that the stored state has or lists as deleted, and the first state lacks. */
  readonly surplus: string[];
}

/** The paths of all fields of a state. */
export function pathsIn(state: unknown, prefix = ""): string[] {
  return namesIn(state).flatMap((name) => {
    const path = pathOf(prefix, name);
    return [path, ...pathsIn((state as Record<string, unknown>)[name], `${path}.`)];
  });
}

/** How `state`, whose record lists `deleted`, differs from `first`. */
export function fieldChanges(
  first: unknown,
  state: unknown,
  deleted: readonly string[] = [],
): FieldChanges {
  const changes: FieldChanges = { missing: [], unset: [], surplus: [] };

  function compare(declared: unknown, stored: unknown, prefix: string): void {
    if (!isPlainObject(declared) || !isPlainObject(stored)) return;
    const names = namesIn(declared);
    // The keys of a nested object that begins empty are data.
    if (names.length === 0 && prefix !== "") return;
    for (const name of names) {
      const path = pathOf(prefix, name);
      if (Object.hasOwn(stored, name)) compare(declared[name], stored[name], `${path}.`);
      else if (declared[name] === undefined) changes.unset.push(path);
      else if (!deleted.includes(path)) changes.missing.push(path);
    }
    for (const name of namesIn(stored))
      if (!Object.hasOwn(declared, name)) changes.surplus.push(pathOf(prefix, name));
  }

  compare(first, state, "");
  if (deleted.length > 0) {
    const paths = pathsIn(first);
    changes.surplus.push(...deleted.filter((path) => !paths.includes(path)));
  }
  return changes;
}

function namesIn(value: unknown): string[] {
  return isPlainObject(value) ? Object.keys(value).filter((name) => !DATA_NAME.test(name)) : [];
}
