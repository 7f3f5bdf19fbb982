/**
 * Decides, on a worker, whether agents belong in lists (watched queries), without activating the agents or taking their
 * turns.
 */
import { keyOfName, kindOfName } from "../../../../base/api/named/name.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import { NO_ACTION, RuleScope } from "../../access/rule.ts";
import type { KindEntry } from "../../catalog.ts";
import { currentState } from "../../loading/loader.ts";
import { mapRecords } from "../../loading/unloaded-records.ts";
import { type Condition, meets } from "../../queries/conditions.ts";
import { decodeFields } from "../../queries/fields.ts";
import { CommittedContext } from "../../reads/read-context.ts";
import type { ScheduleTable } from "../../schedules/schedule-table.ts";
import { hasSchedule, readHead, scheduleIn } from "../../state/record.ts";
import { pause } from "../../thread.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import type { ListChange } from "./protocol.ts";

/** How many agents are checked before yielding to the thread's other work. */
const BATCH = 256;
/** The fields of an agent whose `index` function throws, matching what the store has for that agent. */
export const NO_FIELDS = "{}";

/** A list (a watched query), as a worker knows it. */
export interface HostedList {
  readonly id: number;
  readonly conditions: readonly Condition[];
  /** If true, an agent belongs in the list only if the kind's `allow` admits {@link user}. */
  readonly isRestricted: boolean;
  readonly user: unknown;
}

/**
 * For each changed agent and each list that it concerns: the agent's current fields, or null if it does not belong
 * there. Rejects with the store's error.
 */
export async function changesOf(
  parts: Pick<WorkerParts, "thread" | "codec" | "catalog" | "store" | "directory" | "progress">,
  changed: ReadonlyMap<string, ReadonlySet<HostedList>>,
): Promise<ListChange[]> {
  const { thread, directory, catalog } = parts;
  const changes: ListChange[] = [];
  const all = [...changed.keys()];
  for (let from = 0; from < all.length; from += BATCH) {
    if (from > 0) await pause(thread, 0);
    const judge = (name: string, record?: () => Buffer): void => {
      const agent = {
        kind: catalog.find(kindOfName(name)) as KindEntry,
        key: keyOfName(name),
        name,
      };
      // An agent whose state cannot be read is left out of every list, as in `find`.
      const committed = attempt(() => committedOf(parts, agent, record));
      const json =
        committed && attempt(() => agent.kind.fields?.encode(committed.state), NO_FIELDS);
      const fields = json && decodeFields(json);
      const scope = new RuleScope(thread, agent, committed?.state);
      for (const { id, conditions, isRestricted, user } of changed.get(name) ?? []) {
        const belongs =
          fields && meets(fields, conditions) && (!isRestricted || scope.allows(user, NO_ACTION));
        changes.push([id, agent.key, belongs ? (json as string) : null]);
      }
    };
    const unloaded: string[] = [];
    for (const name of all.slice(from, from + BATCH)) {
      if (directory.find(name)?.isLoaded) judge(name);
      else unloaded.push(name);
    }
    await mapRecords(parts, unloaded, judge);
  }
  return changes;
}

/**
 * An agent's committed state; undefined if the agent does not exist. `stored` supplies the record of an agent that is
 * not loaded.
 */
function committedOf(
  parts: Pick<WorkerParts, "thread" | "codec" | "store" | "directory" | "progress">,
  { kind, name }: { readonly kind: KindEntry; readonly name: string },
  stored: (() => Buffer) | undefined,
): { readonly state: unknown } | undefined {
  const { codec, directory } = parts;
  const activation = directory.find(name);
  if (activation?.isLoaded)
    return activation.exists ? { state: new CommittedContext(parts, activation).state } : undefined;
  const record = stored?.();
  if (record === undefined) return undefined;
  const schedule = hasSchedule(record) && (codec.decode(scheduleIn(record)) as ScheduleTable);
  const isAbsent = schedule && schedule.absentAt === readHead(record).revision;
  return isAbsent ? undefined : { state: currentState(codec, kind, record) };
}
