/**
 * Reads the rows of the table `#steps`, so that a workflow that has those instead of a history can continue.
 * Nothing writes such rows any more.
 */
import { reviveError } from "../../../../base/api/actor/error-details.ts";
import { AgentTable, type TableParts, type TableScope } from "../../tables/agent-table.ts";

const TABLE = "#steps";
/** The rows of a call that was never repeated are deleted after this time, ms. */
const KEEP_MS = 7 * 86_400_000;
/** How many rows one run samples from the table, to delete those that have expired. */
const SAMPLE = 4;

/** A stored step outcome. The row's key is the run's id followed by the step's id. */
interface StepRow {
  readonly atMs: number;
  readonly value?: unknown;
  /** The JSON of `describeError`. */
  readonly error?: string;
}

/** The rows of one run. */
export interface LegacySteps {
  /** How often the call had failed, if its caller gave it a key. */
  readonly failures: number;
  /** A promise of the step's outcome; undefined if it had not finished. */
  outcomeOf(step: string | undefined): Promise<unknown> | undefined;
  /** Deletes the rows in the run's last transaction. The run's own history has everything that is still needed. */
  delete(last: TableScope): void;
}

/**
 * Loads the old step rows of the run `id`. Undefined if the agent has no such rows for any run. Rejects with
 * MESH_STORE.
 */
export async function loadLegacySteps(
  parts: TableParts,
  scope: TableScope,
  id: string,
  nowMs: number,
): Promise<LegacySteps | undefined> {
  const table = new AgentTable<string, StepRow>(parts, scope, TABLE);
  const sample = await table.list({ limit: SAMPLE });
  if (sample.length === 0) return undefined;
  const own = await table.list({ from: id, to: `${id}~` });
  const expired = sample.filter(([, { atMs }]) => nowMs - atMs > KEEP_MS);
  const rows = new Map([...own, ...expired]);
  return {
    failures: Number(rows.get(`${id}failures`)?.value ?? 0),
    outcomeOf(step) {
      const row = rows.get(id + step);
      if (row?.error !== undefined) return Promise.reject(reviveError(JSON.parse(row.error)));
      return row && Promise.resolve(row.value);
    },
    delete(last) {
      const written = new AgentTable(parts, last, TABLE);
      for (const key of rows.keys()) written.delete(key);
    },
  };
}
