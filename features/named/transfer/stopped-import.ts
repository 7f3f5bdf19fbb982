/** Imports an agent into the store of a stopped mesh. */
import { hashOf } from "../../../actors/thread/names.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import type { KindEntry } from "../catalog.ts";
import { completed } from "../loading/whole-record.ts";
import { readSchedule, SCHEDULE_TABLE } from "../schedules/schedule-rows.ts";
import { dueOf, NO_SCHEDULE, type ScheduleTable } from "../schedules/schedule-table.ts";
import { deletedFields, firstFieldsOf } from "../state/first-fields.ts";
import { createRecord, hasRows, readHead, resultsIn, stateAt } from "../state/record.ts";
import { appendWrites, KEEP_ROWS, type RowWrite } from "../stores/row-writes.ts";
import type { StoredAgent } from "../stores/store.ts";
import { isUnchangedAt } from "../unchanged-agents.ts";
import type { ImportedAgent, TransferPorts } from "./ports.ts";
import { migratedRevision, migratedState, replacedSchedule } from "./replacement.ts";
import { rowKeyOf } from "./row-keys.ts";
import { finishStagedRows, prepareRows, type RowTarget } from "./staged-rows.ts";

const NOTHING = new Uint8Array(0);

/** What {@link importStopped} needs. */
export interface StoppedImportParts extends Pick<TransferPorts, "store" | "codec"> {
  readonly kind: KindEntry;
  /** Saves an agent with the rows and index fields that follow from its record. */
  save(agent: StoredAgent): Promise<unknown>;
}

/** An agent without its rows. */
interface Contents {
  readonly version: number;
  readonly revision: number;
  readonly state: Uint8Array;
  readonly deleted?: readonly string[] | undefined;
  readonly schedule: ScheduleTable;
}

/** See `TransferPorts.write`. */
export async function importStopped(
  parts: StoppedImportParts,
  agent: ImportedAgent,
  pages: Iterable<Uint8Array>,
): Promise<boolean> {
  const { store, codec, kind } = parts;
  const { name } = agent;
  const [stored] = await store.load([name]);
  const record = stored?.record && (await completed(parts, stored.record))();
  const old = record && {
    ...readHead(record),
    state: record.subarray(stateAt(record)),
    schedule: await readSchedule(parts, record),
  };
  const hadRows = record !== undefined && hasRows(record);
  // Each record that is written here contains the whole schedule.
  const scheduleRows = (hadRows && old ? old.schedule.calls : []).map(
    ({ id }): RowWrite => [rowKeyOf(SCHEDULE_TABLE, id), undefined],
  );

  async function save(contents: Contents, writes: readonly RowWrite[] | undefined): Promise<void> {
    const { version, revision, state, deleted, schedule } = contents;
    const head = { name, version, revision, dueMs: dueOf(schedule), deleted };
    const encoded = schedule === NO_SCHEDULE ? NOTHING : codec.copyOf(schedule, "schedule");
    const rows = writes && appendWrites(KEEP_ROWS, [...writes, ...scheduleRows.splice(0)]);
    await parts.save(
      storedOf(
        name,
        revision,
        head.dueMs,
        createRecord(head, encoded, state, rows, record && resultsIn(record)),
      ),
    );
  }

  function targetOf(contents: () => Contents): RowTarget {
    const commit: RowTarget["commit"] = (writes, importStage) => {
      const { schedule, ...rest } = contents();
      return save({ ...rest, schedule: { ...schedule, importStage } }, writes);
    };
    return { name, store, hasRows: hadRows, commit };
  }

  const migrated = migratedState(codec, kind, agent);
  const deleted = deletedFields(firstFieldsOf(codec, kind, keyOfName(name)), migrated);
  const state = codec.copyOf(migrated, "state");
  const before = targetOf(() => old ?? absent(parts, name));
  if (old?.schedule.importStage !== undefined)
    await finishStagedRows(before, old.schedule.importStage);
  const { writes, stage } = await prepareRows(before, pages);
  const imported = {
    version: kind.version,
    revision: (old ? migratedRevision(old, kind.version) : 0) + 1,
    state,
    deleted,
    schedule: replacedSchedule(old?.schedule ?? NO_SCHEDULE, agent),
  };
  const after = targetOf(() => imported);
  if (stage ?? old?.schedule.importStage) await after.commit(writes, stage);
  else await save(imported, hadRows || writes.length > 0 ? writes : undefined);
  if (stage !== undefined) await finishStagedRows(after, stage);
  return old !== undefined && !isUnchangedAt(old.revision, old.schedule);
}

/** A new agent that is stored only for its staged rows. */
function absent({ codec, kind }: StoppedImportParts, name: string): Contents {
  const state = codec.copyOf(kind.definition.state(keyOfName(name)), "state");
  return {
    version: kind.version,
    revision: 0,
    state,
    deleted: [],
    schedule: { ...NO_SCHEDULE, absentAt: 0 },
  };
}

/** A record as the store takes it. An infinite `dueMs` means that nothing is scheduled. */
export function storedOf(
  name: string,
  revision: number,
  dueMs: number,
  record: Uint8Array | undefined,
): StoredAgent {
  return {
    name,
    hash: hashOf(name),
    revision,
    dueMs: Number.isFinite(dueMs) ? dueMs : undefined,
    record,
    profile: undefined,
  };
}
