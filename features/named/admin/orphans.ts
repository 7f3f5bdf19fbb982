/** Finds scheduled calls whose action is no longer in the code, at a start. */
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { completed } from "../loading/whole-record.ts";
import type { MainParts } from "../main.ts";
import { readSchedule } from "../schedules/schedule-rows.ts";
import { NO_SCHEDULE, type ScheduleTable } from "../schedules/schedule-table.ts";
import type { DueAgent } from "../stores/store.ts";

/** Maximum number of agents whose schedules are checked. The agents that are due first are checked first. */
const MAX_SCHEDULES = 10_000;
const PAGE = 128;

/** Logs the scheduled actions that are gone. Runs in the background, ends when the mesh stops, and never rejects. */
export async function warnOfOrphans(parts: MainParts): Promise<void> {
  const { log } = parts.main.thread.ports;
  try {
    for (const [action, { agents, example }] of await orphanedActions(parts))
      log.warn(
        { action, agents, example },
        `calls of ${action} are scheduled, and will fail because that action is gone; keep its name until they have run`,
      );
  } catch (error) {
    if (parts.main.isRunning)
      log.warn(
        { error: thrownMessage(error, 500) },
        "the stored agents could not be compared with the kinds",
      );
  }
}

/** The scheduled actions that no longer exist, by `kind.action`, with the number of agents affected and one example. */
async function orphanedActions(
  parts: MainParts,
): Promise<Map<string, { agents: number; example: string }>> {
  const { main, store, kinds } = parts;
  const found = new Map<string, { agents: number; example: string }>();
  let after: DueAgent | undefined;
  for (let seen = 0; seen < MAX_SCHEDULES && main.isRunning; seen += PAGE) {
    const page = await store.due({ fromHash: 0, toHash: 2 ** 32, after, limit: PAGE });
    if (page.length === 0) break;
    after = page.at(-1);
    for (const stored of await store.load(page.map(({ name }) => name))) {
      const kind = stored && kinds().find(({ name }) => name === kindOfName(stored.name));
      if (stored?.record === undefined || kind === undefined) continue;
      const { calls } = await scheduleIn(parts, stored.record);
      // The runtime's own calls have negative ids.
      const gone = calls.filter(({ id, action }) => id > 0 && !Object.hasOwn(kind.actions, action));
      for (const label of new Set(gone.map(({ action }) => `${kind.name}.${action}`)))
        found.set(label, { agents: (found.get(label)?.agents ?? 0) + 1, example: stored.name });
    }
  }
  return found;
}

async function scheduleIn(parts: MainParts, record: Uint8Array): Promise<ScheduleTable> {
  try {
    return await readSchedule(parts, (await completed(parts, record))());
  } catch {
    // Either the agent was saved again during the read, or it is unreadable and its next load will report why.
    return NO_SCHEDULE;
  }
}
