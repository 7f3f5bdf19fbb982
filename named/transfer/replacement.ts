/** How an imported agent replaces a stored one, in a running mesh and in a stopped data directory alike. */
import { thrownMessage } from "../../api/actor/error-details.ts";
import { keyOfName, kindOfName } from "../../api/named/name.ts";
import { isPlainObject } from "../../coordination/primitives/values.ts";
import type { Catalog, KindEntry } from "../catalog.ts";
import { initialFields } from "../loading/added-fields.ts";
import { currentState } from "../loading/loader.ts";
import { NO_SCHEDULE, type ScheduleTable } from "../schedules/schedule-table.ts";
import { createRecord } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { ImportedAgent, ImportMode, MissingFields, StatesCheck } from "./ports.ts";

/** Maximum agents that an import reports for missing fields. */
const MAX_MISSING = 10;
const NOTHING = new Uint8Array(0);

/** Why `mode` forbids replacing an agent that exists with this revision; undefined if it does not. */
export function conflictOf(
  { name, revision }: ImportedAgent,
  current: number,
  mode: ImportMode,
): string | undefined {
  if (mode === "create")
    return `${name} exists; to overwrite it, import with --replace, which also replaces the rows and schedule of every agent in the file. To keep it, remove its lines`;
  if (mode === "force" || revision === undefined || revision === current) return undefined;
  return `${name} has changed since revision ${revision}, and is at ${current}; export it again, or import with --replace --force`;
}

/**
 * The revision that a stored agent has once it is in the kind's `version`. A migration is one commit, and no change that
 * an import has to protect.
 */
export function migratedRevision(
  at: { readonly version: number; readonly revision: number },
  version: number,
): number {
  return at.revision + (at.version < version ? 1 : 0);
}

/** The agent's state in the kind's version. Throws what `migrate` throws. */
export function migratedState(
  codec: StateCodec,
  kind: KindEntry,
  { name, version, state }: ImportedAgent,
): unknown {
  const head = { name, version, revision: 0, dueMs: Number.POSITIVE_INFINITY };
  return currentState(codec, kind, createRecord(head, NOTHING, state));
}

/** See `TransferPorts.check`. */
export function checkStates(
  codec: StateCodec,
  catalog: Catalog,
  agents: readonly ImportedAgent[],
): StatesCheck {
  const missing: MissingFields[] = [];
  for (const agent of agents) {
    let step = "migrated";
    try {
      const kind = catalog.find(kindOfName(agent.name)) as KindEntry;
      const state = migratedState(codec, kind, agent);
      if (agent.version !== kind.version) codec.encode(state, "state");
      step = "indexed";
      kind.fields?.encode(state);
      const { line, name } = agent;
      const expected = isPlainObject(state) ? initialFields(codec, kind, keyOfName(name)) : [];
      const fields = expected.filter((field) => !Object.hasOwn(state as object, field));
      addMissing(missing, { line, name, fields });
    } catch (error) {
      return {
        line: agent.line,
        problem: `${agent.name} cannot be ${step}: ${thrownMessage(error, 500)}`,
      };
    }
  }
  return { missing };
}

/** Adds those fields of `next` to `known` that no earlier agent of its kind lacks. */
export function addMissing(known: MissingFields[], next: MissingFields): void {
  const isKnown = (field: string): boolean =>
    known.some(
      ({ name, fields }) => kindOfName(name) === kindOfName(next.name) && fields.includes(field),
    );
  const fields = next.fields.filter((field) => !isKnown(field));
  if (fields.length > 0 && known.length < MAX_MISSING) known.push({ ...next, fields });
}

/** The text of MESH_FIELD_MISSING for an import. It continues a sentence that begins with the kind's name. */
export function missingFieldsProblem({ line, name, fields }: MissingFields): string {
  return `has ${fields.join(", ")} in state(), which the imported ${name} (line ${line}) lacks and would read as undefined; give every state in the file all its fields`;
}

/**
 * The schedule `before` with the user's calls replaced by the imported calls. The runtime's own calls (negative ids)
 * stay.
 */
export function replacedSchedule(
  before: ScheduleTable,
  { calls, lastId }: ImportedAgent,
): ScheduleTable {
  if (before === NO_SCHEDULE && lastId === 0) return NO_SCHEDULE;
  const all = [...before.calls.filter(({ id }) => id < 0), ...calls];
  return {
    ...before,
    lastId: Math.max(before.lastId, lastId),
    calls: all.sort((a, b) => a.dueMs - b.dueMs),
  };
}
