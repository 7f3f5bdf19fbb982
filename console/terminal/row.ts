/** Renders rows of the agent registry. */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import { totalDelayMs } from "../../coordination/registry/agent-impedance.ts";
import { formatMs, formatNumber, formatRatio } from "./format.ts";
import { shownAddress } from "./names.ts";
import { type Style, styleState } from "./style.ts";
import { type Column, table } from "./table.ts";

/** A row of the registry. */
export type AgentRow = ReturnType<Mesh["agents"]>[number];

/** The columns of {@link agentCells}. */
export const AGENT_COLUMNS: readonly Column[] = Object.freeze([
  { heading: "AGENT" },
  { heading: "CLASS" },
  { heading: "STATE" },
  { heading: "IMPEDANCE", align: "right" },
  { heading: "LATENCY", align: "right" },
  { heading: "PROCESSING", align: "right" },
  { heading: "QUEUE", align: "right" },
  { heading: "TOTAL", align: "right" },
  { heading: "RELIABILITY", align: "right" },
  { heading: "DRIFT", align: "right" },
]);

/** The column TOTAL: latency, queued work and processing, in ms. */
export function delayOf(row: AgentRow): number {
  return totalDelayMs(row.currentLatencyMs, row.currentProcessingMs, row.currentQueueDepth);
}

/** An agent as cells of a table. */
export function agentCells(row: AgentRow, style: Style): string[] {
  return [
    shownAddress(row.agentId),
    className(row.agentClass),
    styleState(row.operationalState, style),
    formatNumber(row.impedanceScore),
    formatMs(row.currentLatencyMs),
    formatMs(row.currentProcessingMs),
    formatNumber(row.currentQueueDepth),
    formatMs(delayOf(row)),
    formatRatio(row.reliabilityScore),
    formatRatio(row.driftCoefficient),
  ];
}

/** A table of agents. */
export function agentTable(rows: readonly AgentRow[], style: Style): string {
  const cells = rows.map((row) => agentCells(row, style));
  return table(AGENT_COLUMNS, cells, "no agents match", style);
}

/** Strips the `CLASS_` prefix: `CLASS_D_GPU` becomes `D_GPU`. */
export function className(impedanceClass: string): string {
  return impedanceClass.replace(/^CLASS_/, "");
}
