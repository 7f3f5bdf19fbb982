/** Collects what `inspect` shows of a named agent besides its state. The details must fit into one reply message. */

import { printed } from "../../../actors/inspection/printed.ts";
import type { AgentDetails, KindOutline } from "../../../base/api/named/named-agents.ts";
import type { Activation } from "../activation.ts";
import { decodeFields } from "../queries/fields.ts";
import { readSchedule } from "../schedules/schedule-rows.ts";
import { NO_SCHEDULE } from "../schedules/schedule-table.ts";
import { AgentTable, type TableParts } from "../tables/agent-table.ts";

/** Maximum items shown of each list (`ITEMS`), and maximum characters shown of each value (`TEXT`). */
const ITEMS = 10;
const TEXT = 160;
/** Maximum characters shown of `ctx.progress`. */
const PROGRESS_TEXT = 1000;

/** Formats `ctx.progress` for an operator. A long text is cut to its end, because new text is appended there. */
export function printedProgress(progress: unknown): string {
  if (typeof progress !== "string") return printed(progress, PROGRESS_TEXT);
  if (progress.length <= PROGRESS_TEXT) return progress;
  return `…${progress.slice(1 - PROGRESS_TEXT).toWellFormed()}`;
}

/**
 * The agent's indexed fields, tables, scheduled calls and running steps. Empty parts are left out, and so are parts
 * that must be read from the store while the store is failing.
 */
export async function detailsOf(
  parts: TableParts,
  { tables: names = [] }: Pick<KindOutline, "tables">,
  agent: Pick<Activation, "name" | "rows" | "record" | "fields" | "awaiting">,
): Promise<AgentDetails> {
  const { record, fields, awaiting } = agent;
  if (record === undefined) return {};
  const { calls } = await readSchedule(parts, record).catch(() => NO_SCHEDULE);
  const schedule = calls
    .filter(({ id }) => id > 0)
    .slice(0, ITEMS)
    .map(({ id, action, dueMs, args }) => ({
      id,
      action,
      dueMs,
      args: printed(parts.codec.decode(args), TEXT),
    }));
  const steps = [...(awaiting?.run?.running ?? [])].slice(0, ITEMS);
  const tables = await Promise.all(
    names.slice(0, ITEMS).map(async (name) => {
      const last = await new AgentTable(parts, { activation: agent }, name).list({
        reverse: true,
        limit: ITEMS + 1,
      });
      const rows = last
        .slice(0, ITEMS)
        .map(([key, value]) => [printed(key, TEXT), printed(value, TEXT)] as const);
      return { name, rows, hasMore: last.length > ITEMS };
    }),
  ).catch(() => []);
  return {
    ...(fields !== undefined && { fields: decodeFields(fields) }),
    ...(tables.length > 0 && { tables }),
    ...(schedule.length > 0 && { schedule }),
    ...(steps.length > 0 && { steps }),
  };
}
