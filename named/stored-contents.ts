import { thrownMessage } from "../api/actor/error-details.ts";
import type { Log } from "../api/actor/ports.ts";
import type { KindEntry } from "./catalog.ts";
import { currentState } from "./loading/loader.ts";
import { completed } from "./loading/whole-record.ts";
import { encodeFields, type KindIndex, RUNS_FIELD } from "./queries/fields.ts";
import type { ScheduleTable } from "./schedules/schedule-table.ts";
import { hasSchedule, readHead, rowsIn, scheduleIn, withRows } from "./state/record.ts";
import type { StateCodec } from "./state/state-codec.ts";
import { KEEP_ROWS } from "./stores/row-writes.ts";
import type { StoreAccess, StoredAgent } from "./stores/store.ts";

/** Agents without fields that a thread logs. A wrong `index` fails for all of them. */
const LOGGED_FAILURES = 10;

/** Derives from a record what the store keeps apart from it. Index fields thus always come from the running code. */
export class StoredContents {
  readonly #store: StoreAccess;
  readonly #codec: StateCodec;
  readonly #log: Log;
  #failures = 0;

  constructor(store: StoreAccess, codec: StateCodec, log: Log) {
    this.#store = store;
    this.#codec = codec;
    this.#log = log;
  }

  /** An agent that has a record, with its whole state, row writes and index fields. Rejects with the store's error. */
  async of(agent: StoredAgent, kind: KindEntry | undefined): Promise<StoredAgent> {
    const bytes = agent.record as Uint8Array;
    const { isBodyInStore, name } = readHead(bytes);
    const complete = await completed(this.#store, this.#codec, bytes);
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
    const schedule = rows && hasSchedule(whole) && this.#codec.decode(scheduleIn(whole));
    if (schedule && (schedule as ScheduleTable).hasRuns)
      fields = JSON.stringify({ ...JSON.parse(fields ?? "{}"), [RUNS_FIELD]: true });
    return { ...agent, record, rows, fields };
  }

  #fieldsOf(actor: string, record: Buffer, kind: KindEntry, index: KindIndex): string {
    try {
      return index.encode(currentState(this.#codec, kind, record));
    } catch (error) {
      if (++this.#failures <= LOGGED_FAILURES)
        this.#log.error(
          { actor, error: thrownMessage(error, 500) },
          "index or migrate failed for a stored state, so the agent has no index fields",
        );
      return encodeFields(kind.name, {}, index.signature);
    }
  }
}
