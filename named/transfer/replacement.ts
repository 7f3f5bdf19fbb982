/** How an imported agent replaces a stored one, in a running mesh and in a stopped data directory alike. */
import { thrownMessage } from "../../api/actor/error-details.ts";
import { kindOfName } from "../../api/named/name.ts";
import type { Activation } from "../activation.ts";
import type { Catalog, KindEntry } from "../catalog.ts";
import { currentState } from "../loading/loader.ts";
import { NO_SCHEDULE, type ScheduleTable } from "../schedules/schedule-table.ts";
import { createRecord } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { type KeyRange, rangeAfter } from "../stores/ordered-keys.ts";
import { type RowWrite, readWrites, sizeOfWrite } from "../stores/row-writes.ts";
import type { StoreAccess } from "../stores/store.ts";
import type { RowWrites } from "../tables/pending-rows.ts";
import { readRows } from "../tables/row-reader.ts";
import type { ImportedAgent, ImportMode, LineProblem } from "./ports.ts";
import { USER_ROWS } from "./row-keys.ts";

/** Maximum bytes of row writes in one commit of an import. An agent with more rows takes several commits. */
const COMMIT_BYTES = 8 * 1024 * 1024;
/**
 * Page sizes for listing the rows to delete, tried in turn. A page may be at most 64 MiB, and one row can be 16 MiB.
 */
const LISTED_ROWS = [1024, 32, 1];
const NOTHING = new Uint8Array(0);

/** Why `mode` forbids replacing an agent that exists with this revision; undefined if it does not. */
export function conflictOf(
  { name, revision }: ImportedAgent,
  current: number,
  mode: ImportMode,
): string | undefined {
  if (mode === "create") return `${name} exists; to overwrite it, import with --replace`;
  if (mode === "force" || revision === undefined || revision === current) return undefined;
  return `${name} has changed since revision ${revision}, and is at ${current}; export it again, or import with --replace --force`;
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
): LineProblem | undefined {
  for (const agent of agents) {
    let step = "migrated";
    try {
      const kind = catalog.find(kindOfName(agent.name)) as KindEntry;
      const state = migratedState(codec, kind, agent);
      if (agent.version !== kind.version) codec.encode(state, "state");
      step = "indexed";
      kind.fields?.encode(state);
    } catch (error) {
      return {
        line: agent.line,
        problem: `${agent.name} cannot be ${step}: ${thrownMessage(error, 500)}`,
      };
    }
  }
  return undefined;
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

/**
 * Deletes the agent's table rows and writes the rows of `pages`, in batches. Passes each batch but the last to
 * `commit`, and resolves to the last batch, which the caller commits.
 */
export async function replaceRows(
  store: StoreAccess,
  agent: Pick<Activation, "name" | "rows">,
  pages: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  commit: (writes: RowWrites) => Promise<void>,
): Promise<RowWrites> {
  let writes: RowWrites = new Map();
  let bytes = 0;
  async function add(all: Iterable<RowWrite>): Promise<void> {
    for (const [key, value] of all) {
      if (bytes > 0 && bytes + sizeOfWrite(key, value) > COMMIT_BYTES) {
        await commit(writes);
        [writes, bytes] = [new Map(), 0];
      }
      writes.set(key, value);
      bytes += sizeOfWrite(key, value);
    }
  }
  for (const [from, to] of agent.rows === undefined ? [] : USER_ROWS) {
    let range: KeyRange = { from, to, reverse: false, limit: 0 };
    for (let keys = await nextKeys(store, agent, range); keys.length > 0; ) {
      await add(keys.map((key) => [key, undefined]));
      range = rangeAfter(range, keys[keys.length - 1]);
      keys = await nextKeys(store, agent, range);
    }
  }
  for await (const page of pages) await add(readWrites(page));
  return writes;
}

async function nextKeys(
  store: StoreAccess,
  agent: Pick<Activation, "name" | "rows">,
  range: KeyRange,
): Promise<string[]> {
  for (let attempt = 0; ; attempt++) {
    try {
      const rows = await readRows(store, agent, { ...range, limit: LISTED_ROWS[attempt] });
      return rows.map(([key]) => key);
    } catch (error) {
      if (Object(error).code !== "MESH_TABLE_LIMIT" || attempt === LISTED_ROWS.length - 1)
        throw error;
    }
  }
}
