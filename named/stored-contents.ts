import { thrownMessage } from "../api/actor/error-details.ts";
import type { KindEntry } from "./catalog.ts";
import { currentState } from "./loading/loader.ts";
import { completed } from "./loading/whole-record.ts";
import { encodeFields, type KindIndex, RUNS_FIELD } from "./queries/fields.ts";
import type { ScheduleTable } from "./schedules/schedule-table.ts";
import { hasSchedule, readHead, rowsIn, scheduleIn, withRows } from "./state/record.ts";
import { KEEP_ROWS } from "./stores/row-writes.ts";
import type { StoredAgent } from "./stores/store.ts";
import type { WorkerParts } from "./worker-parts.ts";

/** Agents without fields that a thread logs. A wrong `index` fails for all of them. */
const LOGGED_FAILURES = 10;

/** Derives from a record what the store keeps apart from it. Index fields thus always come from the running code. */
export class StoredContents {
  readonly #parts: WorkerParts;
  #failures = 0;

  constructor(parts: WorkerParts) {
    this.#parts = parts;
  }

  /** An agent that has a record, with its whole state, row writes and index fields. Rejects with the store's error. */
  async of(agent: StoredAgent, kind: KindEntry | undefined): Promise<StoredAgent> {
    const bytes = agent.record as Uint8Array;
    const { isBodyInStore, name } = readHead(bytes);
    const complete = await completed(this.#parts, bytes);
    let whole: Buffer;
    try {
      whole = complete();
    } catch {
      // The agent's next load reports what is missing.
      return agent;
    }
    const rows = rowsIn(whole);
    const record = isBodyInStore ? bytes : rows ? withRows(whole, KEEP_ROWS) : whole;
    let fields = kind?.fields && this.#fieldsOf(name, whole, kind, kind.fields);
    const schedule = rows && hasSchedule(whole) && this.#parts.codec.decode(scheduleIn(whole));
    if (schedule && (schedule as ScheduleTable).hasRuns)
      fields = JSON.stringify({ ...JSON.parse(fields ?? "{}"), [RUNS_FIELD]: true });
    return { ...agent, record, rows, fields };
  }

  #fieldsOf(actor: string, record: Buffer, kind: KindEntry, index: KindIndex): string {
    try {
      return index.encode(currentState(this.#parts.codec, kind, record));
    } catch (error) {
      if (++this.#failures <= LOGGED_FAILURES)
        this.#parts.thread.ports.log.error(
          { actor, error: thrownMessage(error, 500) },
          "index or migrate failed for a stored state, so the agent has no index fields",
        );
      return encodeFields(kind.name, {}, index.signature);
    }
  }
}
