/**
 * Writes stored agents as lines of JSON. `docs/named-reference.md` describes the format.
 *
 * - An export that fails leaves no `--to` file. On stdout it ends in the middle of a line, so `import` refuses it. A
 *   tool such as `jq` passes on the lines before that one, so give it a file instead of a pipe.
 * - `--to` writes `FILE.PID.part` first, and deletes it if the export fails or is interrupted. After `kill -9` or a
 *   power loss, the next export to the same file deletes it.
 */

import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import type { ExportOptions } from "../../../base/api/named/transfer.ts";
import { encodeValue } from "../../../base/api/protocol/json-values.ts";
import { SCHEDULE_TABLE } from "../schedules/schedule-rows.ts";
import {
  NO_SCHEDULE,
  type ScheduleEntry,
  type ScheduleTable,
} from "../schedules/schedule-table.ts";
import { hasSchedule, readHead, scheduleIn } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { isDamageError, warnOfDamage } from "../stores/damage.ts";
import { encodeScalar } from "../stores/ordered-keys.ts";
import { loadEach } from "../stores/partial-loads.ts";
import { type Row, readWrites } from "../stores/row-writes.ts";
import { AgentCopies, type AgentCopy } from "./agent-copies.ts";
import type { TransferPorts } from "./ports.ts";
import { splitRowKey, userKeyOf } from "./row-keys.ts";
import { selectedNames } from "./selection.ts";
import { Spool } from "./spool.ts";

const SCHEDULE_ROWS = encodeScalar(SCHEDULE_TABLE);

/**
 * Encodes a value as JSON with type tags. No depth limit is needed, because the value passed that limit when it was
 * stored.
 */
const tagged = (value: unknown): string => encodeValue(value, Number.POSITIVE_INFINITY);

/** See `AgentTransfer.export`. */
export function exportAgents(
  ports: TransferPorts,
  selection: string | undefined,
  options: ExportOptions,
): AsyncGenerator<string> {
  return exportNames(ports, selectedNames(ports, selection, options), selection, options);
}

/** Exports these pages of agents as the store has them. A damaged agent is left out, unless it is the whole `selection`. */
export async function* exportNames(
  ports: Pick<TransferPorts, "store" | "codec" | "directory">,
  pages: AsyncIterable<readonly string[]> | Iterable<readonly string[]>,
  selection: string | undefined,
  options: ExportOptions,
): AsyncGenerator<string> {
  const { store, codec } = ports;
  const progress = { agents: 0, rows: 0, withRuns: 0 };
  const damaged: string[] = [];
  using copies = new AgentCopies(store);
  for await (const names of pages) {
    for await (const stored of loadEach(store, names)) {
      options.signal?.throwIfAborted();
      if (stored === undefined) continue;
      using spool = new Spool(ports.directory);
      try {
        const copy = await copies.copy(stored, spool);
        if (copy === undefined) continue;
        const schedule = scheduleOf(codec, copy, spool);
        // Skip an agent that does not exist yet, and has a record only to store its runs.
        if (schedule.absentAt === readHead(copy.record).revision) continue;
        const address = `{"kind":${tagged(kindOfName(stored.name))},"key":${tagged(keyOfName(stored.name))}`;
        yield `${address},${fieldsOf(codec, copy.record, schedule)}}\n`;
        progress.agents++;
        if (schedule.hasRuns) progress.withRuns++;
        for (const [key, value] of rowsOf(copy, spool)) {
          options.signal?.throwIfAborted();
          const userKey = userKeyOf(key, schedule.importStage);
          if (userKey === undefined) continue;
          const [table, row] = splitRowKey(userKey);
          yield `${address},"table":${tagged(table)},"row":${tagged(row)},"value":${tagged(codec.decode(value))}}\n`;
          progress.rows++;
        }
      } catch (cause) {
        options.signal?.throwIfAborted();
        if (isDamageError(cause)) {
          if (stored.name === selection) throw cause;
          if (options.onProgress === undefined) warnOfDamage(cause);
          damaged.push(stored.name);
          continue;
        }
        if (cause instanceof MeshError && cause.code.startsWith("MESH_STORE")) throw cause;
        const text = `${stored.name} cannot be exported: ${thrownMessage(cause, 500)}`;
        throw new MeshError("MESH_STATE_UNREADABLE", text, { cause });
      }
    }
    options.onProgress?.({ ...progress, ...(damaged.length > 0 && { damaged: [...damaged] }) });
  }
}

function* rowsOf({ pages }: AgentCopy, spool: Spool): Iterable<Row> {
  for (const page of pages) yield* readWrites(spool.read(page)) as Iterable<Row>;
}

function scheduleOf(codec: StateCodec, copy: AgentCopy, spool: Spool): ScheduleTable {
  if (!hasSchedule(copy.record)) return NO_SCHEDULE;
  const table = codec.decode(scheduleIn(copy.record)) as ScheduleTable;
  if (table.calls !== undefined) return table;
  const calls: ScheduleEntry[] = [];
  for (const [key, value] of rowsOf(copy, spool)) {
    if (key.startsWith(SCHEDULE_ROWS)) calls.push(codec.decode(value) as ScheduleEntry);
  }
  return { ...table, calls: calls.sort((a, b) => a.dueMs - b.dueMs) };
}

/** The JSON members of an agent's line that follow `kind` and `key`. */
function fieldsOf(codec: StateCodec, record: Buffer, { calls, lastId }: ScheduleTable): string {
  const { version, revision, stateAt, deleted } = readHead(record);
  // The runtime's own calls have negative ids.
  const own = calls.filter(({ id }) => id > 0);
  const schedule = own.map(({ id, action, args, dueMs, everyMs, cron, createdMs }) => ({
    id,
    action,
    args: JSON.parse(tagged(codec.decode(args))),
    dueMs,
    ...(everyMs > 0 && { everyMs }),
    ...(cron && { cron: cron.expression, timeZone: cron.timeZone }),
    createdMs,
  }));
  // Export the last id too: the state may still have the id of a finished call, and that id must not be given out
  // again.
  const ids = lastId > Math.max(0, ...own.map(({ id }) => id)) ? `,"lastScheduleId":${lastId}` : "";
  const state = tagged(codec.decode(record.subarray(stateAt)));
  const list = deleted?.length ? `,"deleted":${JSON.stringify(deleted)}` : "";
  return `"version":${version},"revision":${revision},"state":${state}${list},"schedule":${JSON.stringify(schedule)}${ids}`;
}
