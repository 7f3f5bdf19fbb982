/** Notices which fields of a state some code reads. A state that has no such fields counts as one, {@link WHOLE_STATE}. */
import { isPlainObject } from "../../../../base/coordination/primitives/values.ts";

/** The name of the only field of a state that is no plain object, or has over {@link MAX_FIELDS} fields. */
export const WHOLE_STATE = "\0state";
/** Each step redefines every field, and a failed run stores a digest of each. */
const MAX_FIELDS = 1000;

/** The names of a state's fields; undefined if it counts as one field. */
export function fieldsIn(state: unknown): string[] | undefined {
  const fields = isPlainObject(state) ? Object.keys(state) : undefined;
  return fields !== undefined && fields.length <= MAX_FIELDS ? fields : undefined;
}

/**
 * Reports the first use of each of these fields, which may be missing, until the returned function is called. The fields
 * get accessors, because the code may have had a reference to the state since before its action became a run.
 */
export function watchFields(
  state: object,
  fields: Iterable<string>,
  onUse: (field: string, use: "read" | "write") => void,
): () => void {
  const restorers: (() => void)[] = [];
  for (const field of fields) {
    const own = Object.getOwnPropertyDescriptor(state, field);
    if (own !== undefined && !(own.writable && own.configurable)) continue;
    const restore = (): void => {
      if (Object.getOwnPropertyDescriptor(state, field)?.get !== get) return;
      if (own === undefined) Reflect.deleteProperty(state, field);
      else Reflect.defineProperty(state, field, own);
    };
    const get = (): unknown => {
      restore();
      onUse(field, "read");
      return own?.value;
    };
    const set = (value: unknown): void => {
      restore();
      onUse(field, "write");
      Reflect.set(state, field, value);
    };
    const enumerable = own?.enumerable === true;
    Reflect.defineProperty(state, field, { get, set, enumerable, configurable: true });
    restorers.push(restore);
  }
  return () => {
    for (const restore of restorers) restore();
  };
}
