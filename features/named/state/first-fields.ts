/**
 * The fields of a kind's `state()`, also those of nested plain objects. A record lists the ones that its state lacks, so
 * any other field that is missing from it is new to the kind.
 */
import { hashOf } from "../../../actors/thread/names.ts";
import { attempt, isPlainObject } from "../../../base/coordination/primitives/values.ts";
import type { KindEntry } from "../catalog.ts";
import type { StateCodec } from "./state-codec.ts";

/** A longer list of deleted fields is stored as a digest of all fields instead, bytes of JSON. */
export const MAX_DELETED_BYTES = 384;

/** A field whose first value is not undefined. */
export interface FirstField {
  readonly name: string;
  /** The names from the state down to the field, joined by dots. */
  readonly path: string;
  readonly fields: readonly FirstField[];
}

type Values = Record<string, unknown>;

const NONE: readonly never[] = Object.freeze([]);
/** The fields of each kind's latest first state, which agents with the same fields share. */
const latestFields = new WeakMap<KindEntry, readonly FirstField[]>();

/** The fields of an agent's first state. None if `state()` throws, which the first call to a new agent reports. */
export function firstFieldsOf(
  codec: StateCodec,
  kind: KindEntry,
  key: string,
): readonly FirstField[] {
  const latest = latestFields.get(kind);
  if (latest !== undefined && kind.usualState !== undefined) return latest;
  return sharedFields(
    kind,
    attempt(() => codec.clone(kind.definition.state(key))),
  );
}

/** The fields of `first`, a first state of the kind. */
export function sharedFields(kind: KindEntry, first: unknown): readonly FirstField[] {
  const latest = latestFields.get(kind);
  if (latest !== undefined && hasExactly(latest, first)) return latest;
  const fields = fieldsIn(first, "");
  latestFields.set(kind, fields);
  return fields;
}

/** The {@link FirstField.path} of a field. `prefix` is empty, or the path of its object and a dot. */
export function pathOf(prefix: string, name: string): string {
  return prefix + name.replace(/[\\.#]/g, "\\$&");
}

function namesIn(value: unknown): readonly string[] {
  return isPlainObject(value)
    ? Object.keys(value).filter((name) => value[name] !== undefined)
    : NONE;
}

function fieldsIn(value: unknown, prefix: string): readonly FirstField[] {
  return namesIn(value).map((name) => {
    const path = pathOf(prefix, name);
    return { name, path, fields: fieldsIn((value as Values)[name], `${path}.`) };
  });
}

function hasExactly(fields: readonly FirstField[], value: unknown): boolean {
  const names = namesIn(value);
  const isSame = ({ name, fields: own }: FirstField, i: number): boolean =>
    name === names[i] && hasExactly(own, (value as Values)[name]);
  return names.length === fields.length && fields.every(isSame);
}

/** The paths of the fields that `state` lacks. It allocates nothing if there are none. */
export function missingPaths(fields: readonly FirstField[], state: unknown): readonly string[] {
  let missing: string[] | undefined;
  if (fields.length === 0 || !isPlainObject(state)) return NONE;
  for (const { name, path, fields: own } of fields) {
    const paths = Object.hasOwn(state, name) ? missingPaths(own, state[name]) : [path];
    if (paths.length === 0) continue;
    missing ??= [];
    for (const each of paths) missing.push(each);
  }
  return missing ?? NONE;
}

/** What a record with this state lists as deleted. */
export function deletedFields(fields: readonly FirstField[], state: unknown): readonly string[] {
  const missing = missingPaths(fields, state);
  if (missing.length === 0) return NONE;
  return Buffer.byteLength(JSON.stringify(missing)) > MAX_DELETED_BYTES
    ? [digestOf(fields)]
    : missing;
}

function digestOf(fields: readonly FirstField[]): string {
  const pathsOf = (each: FirstField): string[] => [each.path, ...each.fields.flatMap(pathsOf)];
  return `#${hashOf(fields.flatMap(pathsOf).sort().join()) >>> 0}`;
}

/** An agent's state, and what is known of the fields that it lacks. */
export interface StoredFields {
  readonly key: string;
  readonly state: unknown;
  /** Undefined if it is not known which fields were deleted. */
  readonly deleted: readonly string[] | undefined;
  /** `migrate` has just returned the state, so it settles what `deleted` cannot. */
  readonly isMigrated: boolean;
}

/** A state lacks the field at `path`, which may be either new to its kind or deleted. */
export class MissingFieldError extends Error {
  readonly path: string;

  constructor(path: string, version: number) {
    super(
      `it lacks ${path}, which state() has, and it is not known whether that field is new or an action has deleted it. Set version: ${version + 1}, and a migrate that adds the field, or leaves it out if it was deleted`,
    );
    this.path = path;
  }
}

/**
 * Gives a state the first values of the fields that are new to its kind, and returns whether there were any. Throws
 * {@link MissingFieldError}.
 */
export function addNewFields(
  codec: StateCodec,
  kind: KindEntry,
  fields: readonly FirstField[],
  { key, state, deleted, isMigrated }: StoredFields,
): boolean {
  const missing = missingPaths(fields, state).filter((path) => !deleted?.includes(path));
  const digest = deleted?.find((path) => path.startsWith("#"));
  if (missing.length === 0 || (digest !== undefined && digest === digestOf(fields))) return false;
  const isKnown = deleted !== undefined && digest === undefined;
  if (!isKnown && isMigrated) return false;
  const wanted = new Set(missing);
  let isAdded = false;
  function add(own: readonly FirstField[], target: unknown, first: unknown): void {
    if (!isPlainObject(target) || !isPlainObject(first)) return;
    // A name that `state()` does not give again, such as a random one, is no field of the kind.
    for (const { name, path, fields: nested } of own.filter((each) =>
      Object.hasOwn(first, each.name),
    )) {
      if (!wanted.has(path)) {
        add(nested, target[name], first[name]);
        continue;
      }
      if (!isKnown) throw new MissingFieldError(path, kind.version);
      // An assignment to `__proto__` would not make a field.
      const field = { value: first[name], enumerable: true, writable: true, configurable: true };
      Object.defineProperty(target, name, field);
      isAdded = true;
    }
  }
  add(fields, state, codec.clone(kind.definition.state(key)));
  return isAdded;
}
