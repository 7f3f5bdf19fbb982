/** Renders an operation trace: its slowest paths, one per line, with times relative to the start. */
import type { AgentPath, OperationTrace, PathOutcome } from "../../api/services/trace-api.ts";
import { formatCount, formatMoment, formatMs, formatNumber } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Column, table } from "../terminal/table.ts";

const COLUMNS: readonly Column[] = [
  { heading: "AGENT" },
  { heading: "OUTCOME" },
  { heading: "SECTOR", align: "right" },
  { heading: "LEADS", align: "right" },
  { heading: "PLANNED", align: "right" },
  { heading: "SENT", align: "right" },
  { heading: "READY", align: "right" },
  { heading: "ACTED", align: "right" },
  { heading: "CLUSTER", align: "right" },
  { heading: "REPORTED", align: "right" },
  { heading: "MAIN", align: "right" },
];

const LEGEND =
  "time from the start until: the SECTOR and its LEADS received it; the send was PLANNED and SENT; the agent was " +
  "READY and ACTED; its whole CLUSTER answered; its sector REPORTED; MAIN received the report";

/** The page of `trace` for an operation. */
export function renderOperationTrace(trace: OperationTrace, style: Style): string {
  const { operationId, verb, strategy, state, createdMs, endedMs } = trace;
  const { selected, ready, sectors, clusters, paths, total } = trace;
  const after = (atMs: number | undefined): string =>
    atMs === undefined ? "–" : signed(atMs - createdMs);
  const times = [
    `began ${formatMoment(Math.round(createdMs))}`,
    ...(trace.gateMs === undefined ? [] : [`gate ${after(trace.gateMs)}`]),
    ...(trace.arrivalMs === undefined ? [] : [`T ${after(trace.arrivalMs)}`]),
    ...(endedMs === undefined ? [] : [`ended ${after(endedMs)}`]),
  ];
  const shown = paths.length < total ? `, the slowest ${formatNumber(paths.length)}` : "";
  return [
    `${style.bold(operationId)} ${verb}, ${strategy}, ${stateOf(state, style)}`,
    times.join(", "),
    `orchestrator → ${formatCount(sectors, "sector")} → ${formatCount(clusters, "cluster")} → ` +
      `${formatCount(selected, "agent")}, ${formatNumber(ready)} READY`,
    `${formatCount(total, "path")}${shown}`,
    table(
      COLUMNS,
      paths.map((path) => cellsOf(path, after, style)),
      "the operation has no agents there",
      style,
    ),
    ...(trace.agentTimes ? [] : [style.yellow("per-agent times are not available")]),
    style.dim(LEGEND),
  ].join("\n");
}

function cellsOf(
  { address, outcome, sector, cluster, ...path }: AgentPath,
  after: (atMs: number | undefined) => string,
  style: Style,
): string[] {
  return [
    address,
    styleOutcome(outcome, style),
    after(sector.takenMs),
    after(sector.plannedMs),
    after(path.plannedMs),
    after(path.sentMs),
    after(path.readyMs),
    after(path.actedMs),
    after(cluster.foldedMs),
    after(sector.reportedMs),
    after(sector.arrivedMs),
  ];
}

/** Allows negative times, because the clocks of two threads may differ by microseconds. */
function signed(ms: number): string {
  return ms < 0 ? `-${formatMs(-ms)}` : formatMs(ms);
}

function stateOf(state: OperationTrace["state"], style: Style): string {
  switch (state) {
    case "running":
      return style.yellow("in flight");
    case "reported":
      return "all sectors have reported";
    case "timeout":
      return style.red("not all sectors had reported in time");
    case "gate-failed":
      return style.red("too few sectors confirmed");
    case "aborted":
      return style.red("cancelled");
    case "mesh-stopped":
      return style.red("the mesh stopped");
  }
}

function styleOutcome(outcome: PathOutcome, style: Style): string {
  switch (outcome) {
    case "ready":
    case "acted":
      return style.green(outcome);
    case "planned":
    case "transit":
    case "skipped":
      return style.yellow(outcome);
    case "conflict":
    case "failed":
      return style.red(outcome);
  }
}
