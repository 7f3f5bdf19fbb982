/** Renders an operation trace: its slowest paths, one per line, with times relative to the start. */

import type { OperationTrace, PathOutcome } from "../../base/api/services/trace-api.ts";
import { formatCount, formatMoment, formatMs, formatNumber } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import { tableOf } from "../terminal/table.ts";

const OUTCOME_COLOURS: Readonly<Record<PathOutcome, "green" | "yellow" | "red">> = {
  ready: "green",
  acted: "green",
  planned: "yellow",
  transit: "yellow",
  skipped: "yellow",
  conflict: "red",
  failed: "red",
};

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
    tableOf(paths, "the operation has no agents there", style, {
      AGENT: (path) => shownAddress(path.name ?? path.address),
      OUTCOME: ({ outcome }) => style[OUTCOME_COLOURS[outcome]](outcome),
      SECTOR: { right: (path) => after(path.sector.takenMs) },
      LEADS: { right: (path) => after(path.sector.plannedMs) },
      PLANNED: { right: (path) => after(path.plannedMs) },
      SENT: { right: (path) => after(path.sentMs) },
      READY: { right: (path) => after(path.readyMs) },
      ACTED: { right: (path) => after(path.actedMs) },
      CLUSTER: { right: (path) => after(path.cluster.foldedMs) },
      REPORTED: { right: (path) => after(path.sector.reportedMs) },
      MAIN: { right: (path) => after(path.sector.arrivedMs) },
    }),
    ...(trace.agentTimes ? [] : [style.yellow("per-agent times are not available")]),
    style.dim(LEGEND),
  ].join("\n");
}

/** Allows negative times, because the clocks of two threads may differ by microseconds. */
function signed(ms: number): string {
  return ms < 0 ? `-${formatMs(-ms)}` : formatMs(ms);
}

function stateOf(state: OperationTrace["state"], style: Style): string {
  return {
    running: style.yellow("in flight"),
    reported: "all sectors have reported",
    timeout: style.red("not all sectors had reported in time"),
    "gate-failed": style.red("too few sectors confirmed"),
    aborted: style.red("cancelled"),
    "mesh-stopped": style.red("the mesh stopped"),
  }[state];
}
