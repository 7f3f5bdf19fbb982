/** The table of `operations`. */
import type { OpenOperation, ScheduleStatus } from "../../base/api/mesh/open-operations-api.ts";
import { formatDuration, formatNumber } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Columns, tableOf } from "../terminal/table.ts";
import { escapeControls, truncateTo } from "../terminal/text-width.ts";
import { describeT } from "./open-operations.ts";
import { describeLast } from "./schedule-results.ts";

const NONE = "no operation waits or runs";

/** What `operations --json` prints. An occurrence's `schedule` is a `name` in `schedules`. */
export interface OperationList {
  readonly operations: readonly OpenOperation[];
  readonly schedules: readonly ScheduleStatus[];
}

interface Row {
  readonly id: string;
  /** Absent for a schedule that has no next occurrence. */
  readonly operation?: OpenOperation;
  /** Set in one row of each schedule. */
  readonly schedule?: ScheduleStatus | undefined;
}

/** A schedule's last result is in the column LAST. If the terminal would cut that off, the result is on a second line of its row. */
export function renderOperationList(list: OperationList, style: Style): string {
  const rows = rowsOf(list);
  const columns = columnsOf(list.operations, style);
  const whole = tableOf(
    rows,
    NONE,
    { ...style, width: undefined },
    {
      ...columns,
      LAST:
        list.schedules.length > 0 &&
        (({ schedule }) => (schedule ? describeLast(schedule, style) : "–")),
    },
  );
  const { width } = style;
  if (width === undefined || whole.split("\n").every((line) => truncateTo(line, width) === line))
    return whole;
  const [heading, ...lines] = tableOf(rows, NONE, style, columns).split("\n");
  const withResults = lines.flatMap((line, at) => {
    const { schedule } = rows[at];
    return schedule ? [line, truncateTo(`  last: ${describeLast(schedule, style)}`, width)] : line;
  });
  return [heading, ...withResults].join("\n");
}

/** A schedule's row is that of its next occurrence. The schedules without one come last. */
function rowsOf({ operations, schedules }: OperationList): Row[] {
  const unplaced = new Map(schedules.map((schedule) => [schedule.name, schedule]));
  const rows = operations.map((operation): Row => {
    const { id, state, schedule: name } = operation;
    if (name === undefined || state !== "waiting") return { id, operation };
    const schedule = unplaced.get(name);
    unplaced.delete(name);
    return { id, operation, schedule };
  });
  return [...rows, ...Array.from(unplaced, ([id, schedule]) => ({ id, schedule }))];
}

function columnsOf(operations: readonly OpenOperation[], style: Style): Columns<Row> {
  const has = (field: "aheadMs" | "missing" | "node"): boolean =>
    operations.some((each) => each[field]);
  return {
    ID: ({ id }) => escapeControls(id),
    WHAT: cell(
      ({ kind, verb, call }) => (call ? `all ${call.kind}.${call.action}` : `${verb} ${kind}`),
      "schedule",
    ),
    STATE: cell(({ state }) => state),
    T: cell(describeT, "none"),
    AHEAD: has("aheadMs") && {
      right: cell(({ aheadMs }) => (aheadMs ? formatDuration(aheadMs) : "–")),
    },
    AGENTS: { right: cell(({ selected }) => formatNumber(selected)) },
    READY: { right: cell(({ ready }) => formatNumber(ready)) },
    ACTED: { right: cell(({ acted }) => formatNumber(acted)) },
    MISSING: has("missing") && { right: cell(({ missing = 0 }) => formatNumber(missing)) },
    STORED: cell(({ isStored }) => (isStored ? "yes" : style.yellow("no"))),
    NODE: has("node") && cell(({ node }) => node ?? "–"),
  };
}

/** A cell that describes the row's operation, or is `otherwise` in a row without one. */
function cell(textOf: (operation: OpenOperation) => string, otherwise = "–"): (row: Row) => string {
  return ({ operation }) => (operation === undefined ? otherwise : textOf(operation));
}
