import { thrownMessage } from "../../base/api/actor/error-details.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type { KindEntry } from "./catalog.ts";
import { indexedState } from "./loading/loader.ts";
import { completed } from "./loading/whole-record.ts";
import { type KindIndex, RUNS_FIELD, SIGNATURE, UNINDEXED_FIELD } from "./queries/fields.ts";
import type { ScheduleTable } from "./schedules/schedule-table.ts";
import { hasSchedule, readHead, rowsIn, scheduleIn, withoutRowWrites } from "./state/record.ts";
import { DAMAGED, isDamaged, isDamageError } from "./stores/damage.ts";
import type { StoredAgent } from "./stores/store.ts";
import type { WorkerParts } from "./worker-parts.ts";

/** Maximum failures of `index` that a thread logs, because a faulty `index` fails for every agent. */
const LOGGED_FAILURES = 10;

/**
 * Completes an agent for the store: adds its whole state, its row writes and its index fields. The agent must have a
 * record. Rejects with the store's error.
 */
export type ContentsOf = (agent: StoredAgent, kind: KindEntry | undefined) => Promise<StoredAgent>;

/** What {@link storedContents} needs. */
export interface ContentsParts extends Pick<WorkerParts, "store" | "codec"> {
  readonly thread: { readonly ports: { readonly log: Log } };
}

/**
 * Derives from a record the data that the store keeps separately: rows and index fields. Index fields thus always come
 * from the running code.
 */
export function storedContents(parts: ContentsParts): ContentsOf {
  const { codec, thread } = parts;
  let failures = 0;

  function fieldsOf(actor: string, record: Buffer, kind: KindEntry, index: KindIndex): string {
    try {
      return index.encode(indexedState(codec, kind, record));
    } catch (error) {
      if (++failures <= LOGGED_FAILURES)
        thread.ports.log.error(
          { actor, error: thrownMessage(error, 500) },
          "index or migrate failed for a stored state, so the agent has no index fields",
        );
      return JSON.stringify({ [SIGNATURE]: index.signature, [UNINDEXED_FIELD]: true });
    }
  }

  return async function contentsOf(agent, kind) {
    const bytes = agent.record as Uint8Array;
    if (isDamaged(bytes)) return agent;
    const { isBodyInStore, name, revision } = readHead(bytes);
    const complete = await completed(parts, bytes);
    let whole: Buffer;
    try {
      whole = complete();
    } catch (error) {
      // Patches to a damaged state are of no use, and would stay in the journal forever.
      if (isDamageError(error) && !isBodyInStore)
        return { ...agent, record: DAMAGED, rows: rowsIn(Buffer.from(bytes)) };
      // The record cannot be completed, so store it as it is. The agent's next load reports what is missing.
      return agent;
    }
    const rows = rowsIn(whole);
    const record = isBodyInStore ? bytes : withoutRowWrites(whole);
    let fields = kind?.fields && fieldsOf(name, whole, kind, kind.fields);
    const schedule = rows && hasSchedule(whole) && codec.decode(scheduleIn(whole));
    const { hasRuns, absentAt } = (schedule || {}) as Partial<ScheduleTable>;
    if (absentAt === revision) {
      // Keep the signature even for an agent that does not exist: at start-up, the signatures are counted to see if the
      // index is complete.
      const signed = kind?.fields && { [SIGNATURE]: kind.fields.signature };
      fields = JSON.stringify({ ...signed, [RUNS_FIELD]: false });
    } else if (hasRuns)
      fields = JSON.stringify({ ...JSON.parse(fields ?? "{}"), [RUNS_FIELD]: true });
    return { ...agent, record, rows, fields };
  };
}
