/** Renders rows of the agent registry. */

import type { ListedAgent } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { totalDelayMs } from "../../base/coordination/registry/agent-impedance.ts";
import { formatMoment, formatMs, formatNumber, formatRatio } from "./format.ts";
import { shownAddress } from "./names.ts";
import { type Style, styleState } from "./style.ts";
import type { Columns } from "./table.ts";
import { escapeControls } from "./text-width.ts";

/** A row of the registry. */
export type AgentRow = ReturnType<Mesh["agents"]>[number];

/** A row of the `agents` command. */
export interface ListedRow extends ListedAgent {
  readonly isFrozen?: true;
}

/** An agent's state for a page. A frozen agent is not shown as active. */
export function shownState(state: string, isFrozen: boolean, style: Style): string {
  if (!isFrozen) return styleState(state, style);
  const frozen = styleState("frozen", style);
  return state === "active" ? frozen : `${styleState(state, style)}, ${frozen}`;
}

/** The column TOTAL: latency, queued work and processing, in ms. */
export function delayOf(row: AgentRow): number {
  return totalDelayMs(row.currentLatencyMs, row.currentProcessingMs, row.currentQueueDepth);
}

/** The state that a listing shows. */
export function stateOf({
  operationalState,
  isUnprobed,
  containerState,
}: Pick<AgentRow, "operationalState" | "isUnprobed" | "containerState">): string {
  return isUnprobed ? (containerState ?? "unknown") : operationalState;
}

/** What follows the state of a service that counts as up without a 2xx or an open connection; otherwise empty. */
export function probeNote({ probeStatus, closesAtOnce }: AgentRow): string {
  if (closesAtOnce) return ", closes at once";
  return probeStatus === undefined ? "" : `, probe ${probeStatus}`;
}

/** An agent's latency; a dash if it was never measured. */
export function shownLatency(row: AgentRow): string {
  return formatMs(row.isMeasured === false ? undefined : row.currentLatencyMs);
}

/** An agent's processing time; a dash if it was never measured. */
export function shownProcessing(row: AgentRow): string {
  return formatMs(row.isProcessingMeasured === false ? undefined : row.currentProcessingMs);
}

function shownTotal(row: AgentRow): string {
  return formatMs(row.isProcessingMeasured === false ? undefined : delayOf(row));
}

/** The columns of a table of agents. */
export function agentColumns(style: Style): Columns<AgentRow> {
  return {
    AGENT: (row) => shownAddress(row.agentId),
    CLASS: (row) => (row.isUnclassified ? "–" : className(row.agentClass)),
    STATE: (row) => styleState(stateOf(row), style) + probeNote(row),
    IMPEDANCE: { right: (row) => formatNumber(row.impedanceScore) },
    LATENCY: { right: shownLatency },
    PROCESSING: { right: shownProcessing },
    QUEUE: { right: (row) => formatNumber(row.currentQueueDepth) },
    TOTAL: { right: shownTotal },
    RELIABILITY: { right: (row) => formatRatio(row.reliabilityScore) },
    DRIFT: { right: (row) => formatRatio(row.driftCoefficient) },
  };
}

/**
 * The columns of a list of agents. Those for health appear only if an agent is down or has had an error. An agent
 * that is unreachable has no times, because its row has only old or assumed ones.
 */
export function listedColumns(rows: readonly ListedRow[], style: Style): Columns<ListedRow> {
  const columns: Columns<ListedRow> = {
    ...agentColumns(style),
    STATE: (row) => shownState(stateOf(row), row.isFrozen === true, style) + probeNote(row),
  };
  if (rows.every((row) => row.downReason === undefined && row.lastError === undefined))
    return columns;
  const time = (shown: (row: ListedAgent) => string) => ({
    right: (row: ListedAgent) => (row.downReason === "unreachable" ? "–" : shown(row)),
  });
  return {
    ...columns,
    LATENCY: time(shownLatency),
    PROCESSING: time(shownProcessing),
    TOTAL: time(shownTotal),
    DOWN: ({ downReason, stateSinceMs }) =>
      downReason === undefined ? "–" : `${downReason} since ${formatMoment(stateSinceMs)}`,
    "LAST ERROR": ({ lastError }) => escapeControls(lastError?.message ?? "–"),
  };
}

/** Strips the `CLASS_` prefix: `CLASS_D_GPU` becomes `D_GPU`. */
export function className(impedanceClass: string): string {
  return impedanceClass.replace(/^CLASS_/, "");
}
