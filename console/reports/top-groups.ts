/** The cluster and sector lists of `top`: their agents' load, worst first. */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { CircuitState } from "../../api/services/circuit-api.ts";
import type { GroupLevel, GroupLoad } from "../../api/services/live-api.ts";
import { formatMs, formatNumber } from "../terminal/format.ts";
import { type Style, styleState } from "../terminal/style.ts";
import type { Column } from "../terminal/table.ts";
import { isOneLine } from "./barriers.ts";

/** What clusters and sectors can be sorted by. */
export const GROUP_SORTS = [
  "total",
  "impedance",
  "active",
  "degraded",
  "busy",
  "queue",
  "handled",
  "circuit",
] as const;

type GroupSort = (typeof GROUP_SORTS)[number];

/** The load of a cluster or sector, with the state of its own breaker. */
export interface GroupRow extends GroupLoad {
  readonly circuit: CircuitState;
}

const URGENCY: Readonly<Record<CircuitState, number>> = { CLOSED: 0, HALF_OPEN: 1, OPEN: 2 };

/** The worst group first, whatever the column. */
const RANK: Readonly<Record<GroupSort, (row: GroupRow) => number>> = {
  total: (row) => row.meanDelayMs ?? -1,
  impedance: (row) => row.meanImpedance,
  active: ({ agents }) => agents.total - agents.active,
  degraded: (row) => row.agents.degraded,
  busy: (row) => row.busy,
  queue: (row) => row.messages,
  handled: (row) => row.handledPerS ?? -1,
  circuit: (row) => URGENCY[row.circuit],
};

/** The non-empty clusters or sectors. `within` limits them to those inside it, or the one that contains it. */
export function groupRows(
  mesh: Mesh,
  level: GroupLevel,
  sort: GroupSort,
  within: string | undefined,
  limit: number,
): readonly GroupRow[] {
  // Throws the mesh's own error for an address that does not exist.
  if (within !== undefined) mesh.clusters(within);
  const circuits = new Map(mesh.circuits.list().map(({ target, state }) => [target, state]));
  return mesh.live
    .loads(level)
    .filter(({ address, agents }) => agents.total > 0 && isAlong(address, within))
    .map((load) => ({ ...load, circuit: circuits.get(load.address) ?? "CLOSED" }))
    .sort((one, other) => RANK[sort](other) - RANK[sort](one))
    .slice(0, limit);
}

/** Whether either address equals or contains the other. */
function isAlong(address: string, within: string | undefined): boolean {
  return within === undefined || isOneLine(address, within);
}

/** The columns of {@link groupCells}. */
export function groupColumns(level: GroupLevel): readonly Column[] {
  return [
    { heading: level.toUpperCase() },
    { heading: "CIRCUIT" },
    { heading: "AGENTS", align: "right" },
    { heading: "ACTIVE", align: "right" },
    { heading: "DEGRADED", align: "right" },
    { heading: "BUSY", align: "right" },
    { heading: "QUEUE", align: "right" },
    { heading: "HANDLED/S", align: "right" },
    { heading: "IMPEDANCE", align: "right" },
    { heading: "TOTAL", align: "right" },
  ];
}

/** A cluster or a sector as cells of a table. */
export function groupCells(row: GroupRow, style: Style): string[] {
  const { total, active, degraded } = row.agents;
  return [
    row.address,
    styleState(row.circuit, style),
    formatNumber(total),
    active === total ? formatNumber(active) : style.yellow(formatNumber(active)),
    formatNumber(degraded),
    formatNumber(row.busy),
    formatNumber(row.messages),
    formatNumber(row.handledPerS),
    formatNumber(row.meanImpedance),
    formatMs(row.meanDelayMs),
  ];
}
