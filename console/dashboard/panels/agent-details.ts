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
  readonly progress?: string;
}

/** Its current steps, progress, index fields, schedule and tables, without those that are empty. */
export function detailsOf({
  steps = [],
  fields = {},
  schedule = [],
  tables = [],
  progress,
}: AgentDetails): HTMLElement[] {
  const stepRows = steps.map(({ action, name, attempt }) => [action, name, String(attempt)]);
  const fieldRows = Object.entries(fields).map(([name, value]) => [name, JSON.stringify(value)]);
  return [
    ...section("Current step", ["action", "step", "attempt"], stepRows),
    ...progressOf(progress),
    ...section("Index", ["field", "value"], fieldRows),
    ...section("Schedule", ["due", "call"], dueRows(schedule)),
    ...tables.flatMap(({ name, rows, hasMore }) => {
      const title = `Table ${name}${hasMore ? `, last ${rows.length} rows` : ""}`;
      return section(title, ["key", "value"], rows);
    }),
  ];
}

/** The printed `ctx.progress` of its running action, under a heading. */
export function progressOf(progress: string | undefined): HTMLElement[] {
  if (progress === undefined) return [];
  return [element("h3", {}, "Progress"), element("pre", {}, progress)];
}

/** Its earliest scheduled calls; undefined if it has none. */
export function scheduleOf({ schedule = [] }: AgentDetails): HTMLElement | undefined {
  return schedule.length === 0 ? undefined : table(["due", "call"], dueRows(schedule));
}

function dueRows(schedule: NonNullable<AgentDetails["schedule"]>): string[][] {
  return schedule.map(({ dueMs, action, args }) => [
    new Date(dueMs).toLocaleString(),
    `${action} ${args}`,
  ]);
}

function section(
  title: string,
  headings: readonly string[],
  rows: readonly (readonly string[])[],
): HTMLElement[] {
  return rows.length === 0 ? [] : [element("h3", {}, title), table(headings, rows)];
}
