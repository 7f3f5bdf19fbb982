/** What the agent panel shows of a named agent besides its state. */
import { element } from "../dom.ts";
import { table } from "../tables.ts";

/** That part of an inspection. */
export interface AgentDetails {
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly tables?: readonly {
    readonly name: string;
    readonly rows: readonly (readonly string[])[];
    readonly hasMore: boolean;
  }[];
  readonly schedule?: readonly {
    readonly action: string;
    readonly dueMs: number;
    readonly args: string;
  }[];
  readonly steps?: readonly {
    readonly action: string;
    readonly name: string;
    readonly attempt: number;
  }[];
}

/** Its current steps, index fields, schedule and tables, without those that are empty. */
export function detailsOf({
  steps = [],
  fields = {},
  schedule = [],
  tables = [],
}: AgentDetails): HTMLElement[] {
  return [
    ...section(
      "Current step",
      ["action", "step", "attempt"],
      steps.map(({ action, name, attempt }) => [action, name, String(attempt)]),
    ),
    ...section(
      "Index",
      ["field", "value"],
      Object.entries(fields).map(([name, value]) => [name, JSON.stringify(value)]),
    ),
    ...section(
      "Schedule",
      ["due", "call"],
      schedule.map(({ dueMs, action, args }) => [
        new Date(dueMs).toLocaleString(),
        `${action} ${args}`,
      ]),
    ),
    ...tables.flatMap(({ name, rows, hasMore }) =>
      section(
        `Table ${name}${hasMore ? `, last ${rows.length} rows` : ""}`,
        ["key", "value"],
        rows,
      ),
    ),
  ];
}

function section(
  title: string,
  headings: readonly string[],
  rows: readonly (readonly string[])[],
): HTMLElement[] {
  return rows.length === 0 ? [] : [element("h3", {}, title), table(headings, rows)];
}
