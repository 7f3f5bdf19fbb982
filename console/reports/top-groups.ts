/** The cluster and sector lists of `top`: their agents' load, worst first. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { CircuitState } from "../../base/api/services/circuit-api.ts";
import type { GroupLevel, GroupLoad } from "../../base/api/services/live-api.ts";
import { formatMs, formatNumber } from "../terminal/format.ts";
import { type Style, styleState } from "../terminal/style.ts";
import type { Columns } from "../terminal/table.ts";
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
    .filter(
      ({ address, agents }) => agents.total > 0 && isOneLine(mesh, address, within ?? address),
    )
    .map((load) => ({ ...load, circuit: circuits.get(load.address) ?? "CLOSED" }))
    .sort((one, other) => RANK[sort](other) - RANK[sort](one))
    .slice(0, limit);
}

/** The columns of a table of clusters or sectors. */
export function groupColumns(level: GroupLevel, style: Style): Columns<GroupRow> {
  const active = ({ agents }: GroupRow): string =>
    agents.active === agents.total
      ? formatNumber(agents.active)
      : style.yellow(formatNumber(agents.active));
  return {
    [level.toUpperCase()]: (row: GroupRow) => row.address,
    CIRCUIT: (row) => styleState(row.circuit, style),
    AGENTS: { right: (row) => formatNumber(row.agents.total) },
    ACTIVE: { right: active },
    DEGRADED: { right: (row) => formatNumber(row.agents.degraded) },
    BUSY: { right: (row) => formatNumber(row.busy) },
    QUEUE: { right: (row) => formatNumber(row.messages) },
    "HANDLED/S": { right: (row) => formatNumber(row.handledPerS) },
    IMPEDANCE: { right: (row) => formatNumber(row.meanImpedance) },
    TOTAL: { right: (row) => formatMs(row.meanDelayMs) },
  };
}
