/**
 * Finds a field or table that may have been renamed without a new `version`. The evidence is an agent that has data under
 * a name that its kind no longer declares, and none under a name that is new. It would begin again from a first value.
 */
import { keyOfName } from "../../../base/api/named/name.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import type { KindEntry } from "../catalog.ts";
import { type FieldChanges, fieldChanges, pathsIn } from "../state/field-changes.ts";
import { hasRows, hasSchedule, readHead, scheduleIn } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { type DeclaredVersion, shortDigest } from "../stores/declared-fields.ts";
import { usedTables } from "../used-tables.ts";
import type { WorkerParts } from "../worker-parts.ts";

type Parts = Pick<WorkerParts, "codec" | "store">;

/** Maximum names that an error lists on each side. */
const MAX_LISTED = 8;

/** A whole record, and its state in the kind's version, before that gets any new field. */
export interface StoredState {
  readonly record: Buffer;
  readonly state: unknown;
}

interface Names {
  readonly fields: readonly string[];
  readonly tables: readonly string[];
}

/** The tables that a kind declares. */
export function tablesOf({ outline }: KindEntry): readonly string[] {
  return outline.tables ?? [];
}

/** The paths that `state(key)` gives twice. A name that changes, such as a random one, is no field of the kind. */
export function stablePaths(codec: StateCodec, kind: KindEntry, key: string): string[] {
  const again = new Set(pathsIn(firstStateOf(codec, kind, key)));
  return pathsIn(firstStateOf(codec, kind, key)).filter((path) => again.has(path));
}

/** False if the code still declares all that its version ever has, so that no agent needs a look. */
export function mayHaveRenames(
  codec: StateCodec,
  kind: KindEntry,
  declared: DeclaredVersion,
): boolean {
  if (kind.usualState === undefined) return true;
  const fields = new Set(pathsIn(codec.decode(kind.usualState)).map(shortDigest));
  return (
    declared.fields.some((field) => !fields.has(field)) ||
    declared.tables.some((table) => !tablesOf(kind).includes(table))
  );
}

/** Describes the rename that one agent shows, with its fix; undefined if it shows none. Rejects with the store's error. */
export async function renameIn(
  parts: Parts,
  kind: KindEntry,
  declared: DeclaredVersion,
  agent: StoredState,
): Promise<string | undefined> {
  if (isAbsent(parts.codec, agent.record)) return undefined;
  const { missing, unset, surplus } = changesOf(parts.codec, kind, agent);
  const wasDeclared = (path: string): boolean => declared.fields.includes(shortDigest(path));
  const newFields = [...missing, ...unset.filter((path) => !wasDeclared(path))];
  const added = tablesOf(kind).filter((table) => !declared.firstTables.includes(table));
  if (newFields.length + added.length === 0) return undefined;
  const removed = declared.tables.filter((table) => !tablesOf(kind).includes(table));
  const fields = surplus.filter(wasDeclared);
  if (fields.length + removed.length === 0) return undefined;
  const used = added.length + removed.length > 0 ? await usedTables(parts.store, agent.record) : [];
  return describe(
    kind,
    agent,
    { fields, tables: removed.filter((table) => used.includes(table)) },
    {
      fields: stableAmong(parts.codec, kind, agent, newFields),
      tables: added.filter((table) => !used.includes(table)),
    },
  );
}

/**
 * Like {@link renameIn}, for a version of which the store has no declaration. Any name that the agents have and the code
 * lacks may then have been declared, and a name is new if none of the agents has it.
 */
export async function renameAmong(
  parts: Parts,
  kind: KindEntry,
  sample: readonly StoredState[],
): Promise<string | undefined> {
  const { codec, store } = parts;
  const agents = sample.filter(({ record }) => !isAbsent(codec, record));
  const changes = agents.map((agent) => changesOf(codec, kind, agent));
  const used = await Promise.all(agents.map(({ record }) => usedTables(store, record)));
  const emptyTables = tablesOf(kind).filter((table) => !used.some((own) => own.includes(table)));
  let heldFields: ReadonlySet<string> | undefined;
  for (const [i, agent] of agents.entries()) {
    const { missing, surplus } = changes[i];
    const tables = used[i].filter((table) => !tablesOf(kind).includes(table));
    if (surplus.length + tables.length === 0) continue;
    if (missing.length > 0) heldFields ??= heldAmong(agents, changes);
    const newFields = missing.filter((path) => !heldFields?.has(path));
    // A table that is merely unused must not turn each optional field into a rename.
    const newTables = tables.length > 0 ? emptyTables : [];
    const appeared = { fields: stableAmong(codec, kind, agent, newFields), tables: newTables };
    const text = describe(kind, agent, { fields: surplus, tables }, appeared);
    if (text !== undefined)
      return `${text}. The store has no list of this kind's fields yet, so a field that only an action has set counts too; declare such a field in state(), as undefined`;
  }
  return undefined;
}

/** Of the fields that some agents lack, those that another has, or has deleted. */
function heldAmong(agents: readonly StoredState[], changes: readonly FieldChanges[]): Set<string> {
  const missing = new Set(changes.flatMap((each) => each.missing));
  const held = agents.flatMap(({ record, state }) =>
    [...pathsIn(state), ...(readHead(record).deleted ?? [])].filter((path) => missing.has(path)),
  );
  return new Set(held);
}

function changesOf(
  codec: StateCodec,
  kind: KindEntry,
  { record, state }: StoredState,
): FieldChanges {
  const { name, deleted } = readHead(record);
  const first = firstStateOf(codec, kind, keyOfName(name));
  // Without a full list of its deleted fields, a state never gets a first value: see `addNewFields`.
  if (deleted === undefined || deleted.some((path) => path.startsWith("#")))
    return { ...fieldChanges(first, state), missing: [] };
  return fieldChanges(first, state, deleted);
}

/** Undefined if `state()` throws, which the first call to a new agent reports. */
function firstStateOf(codec: StateCodec, kind: KindEntry, key: string): unknown {
  if (kind.usualState !== undefined) return codec.decode(kind.usualState);
  return attempt(() => codec.clone(kind.definition.state(key)));
}

function stableAmong(
  codec: StateCodec,
  kind: KindEntry,
  { record }: StoredState,
  paths: readonly string[],
): string[] {
  if (paths.length === 0) return [];
  const key = keyOfName(readHead(record).name);
  const again = pathsIn(attempt(() => codec.clone(kind.definition.state(key))));
  return paths.filter((path) => again.includes(path));
}

function isAbsent(codec: StateCodec, record: Buffer): boolean {
  if (!hasRows(record) || !hasSchedule(record)) return false;
  return Object(codec.decode(scheduleIn(record))).absentAt === readHead(record).revision;
}

function describe(
  { name, version }: KindEntry,
  { record }: StoredState,
  vanished: Names,
  appeared: Names,
): string | undefined {
  const [before, after] = [listOf(vanished), listOf(appeared)];
  if (before === "" || after === "") return undefined;
  const rows =
    vanished.tables.length + appeared.tables.length > 0
      ? ". migrate does not reach tables, so also move their rows with export and import"
      : "";
  return (
    `${name} no longer has ${before}, and now has ${after}, but still has version ${version}. ` +
    `So ${readHead(record).name} would begin again without its stored value. ` +
    `Set version: ${version + 1}, and move the value in migrate; if nothing was renamed, migrate: (old) => old is enough${rows}`
  );
}

function listOf({ fields, tables }: Names): string {
  const names = [
    ...fields.map((field) => `the field ${field}`),
    ...tables.map((table) => `the table ${table}`),
  ];
  const more = names.length > MAX_LISTED ? [`${names.length - MAX_LISTED} more`] : [];
  return [...names.slice(0, MAX_LISTED), ...more].join(" and ");
}
