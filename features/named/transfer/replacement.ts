/** How an imported agent replaces a stored one, in a running mesh and in a stopped data directory alike. */
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type { Catalog, KindEntry } from "../catalog.ts";
import { currentState } from "../loading/loader.ts";
import { NO_SCHEDULE, type ScheduleTable } from "../schedules/schedule-table.ts";
import { MissingFieldError } from "../state/first-fields.ts";
import { createRecord } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { ImportedAgent, ImportMode, StatesCheck } from "./ports.ts";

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

/** The agent's state in the kind's version. Throws what `migrate` throws, and if a field may be either new or deleted. */
export function migratedState(
  codec: StateCodec,
  kind: KindEntry,
  { name, version, state, deleted }: ImportedAgent,
): unknown {
  const head = { name, version, revision: 0, dueMs: Number.POSITIVE_INFINITY, deleted };
  return currentState(codec, kind, createRecord(head, NOTHING, state));
}

/** See `TransferPorts.check`. */
export function checkStates(
  codec: StateCodec,
  catalog: Catalog,
  agents: readonly ImportedAgent[],
): StatesCheck {
  for (const agent of agents) {
    let step =
      agent.version === catalog.find(kindOfName(agent.name))?.version ? "imported" : "migrated";
    try {
      const kind = catalog.find(kindOfName(agent.name)) as KindEntry;
      const state = migratedState(codec, kind, agent);
      if (agent.version !== kind.version) codec.encode(state, "state");
      step = "indexed";
      kind.fields?.encode(state);
    } catch (error) {
      const reason =
        error instanceof MissingFieldError
          ? `it lacks ${error.path}, which state() has; add that field to the state, or list it in the line's "deleted"`
          : thrownMessage(error, 500);
      return {
        line: agent.line,
        problem: `${agent.name} cannot be ${step}: ${reason}`,
      };
    }
  }
  return {};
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
