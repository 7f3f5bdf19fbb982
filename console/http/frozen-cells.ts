/** Marks frozen agents in the cells of the map. The registry has them as active, because a freeze only withholds turns. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { ACTIVE, DEGRADED } from "../../base/coordination/registry/agent-state.ts";
import { withoutTag } from "../../base/coordination/registry/child-ref.ts";
import { fromUserRef } from "../../base/coordination/topology/tree-refs.ts";
import { CELL_FROZEN, type CellColumnName } from "../dashboard/wire.ts";

/** The cells of frozen agents. */
export type FrozenCells = "all" | readonly number[];

/** Finds the cells that a status has as frozen. The short pause for a snapshot does not count. */
export function frozenCellsOf(mesh: Mesh, { frozen = [] }: MeshStatus): FrozenCells {
  const scopes = frozen.filter(({ isForSnapshot }) => !isForSnapshot).map(({ scope }) => scope);
  if (scopes.includes("all")) return "all";
  // A named agent that is not in memory has no cell.
  const refs = scopes.flatMap((scope) => attempt(() => mesh.select(scope)) ?? []);
  // The ref of a member, or of an agent in a changed tree, is not its row.
  return refs.map((ref) => withoutTag(mesh.topology, fromUserRef(mesh.topology, ref)));
}

/** Overwrites the cells of frozen agents. One that is down stays so, because a thaw would not bring it back. */
export function markFrozen(cells: Uint8Array, column: CellColumnName, frozen: FrozenCells): void {
  if (column !== "state" && column !== "impedance") return;
  for (const cell of frozen === "all" ? cells.keys() : frozen) {
    const byte = cells[cell];
    const isUp = column === "state" ? byte === ACTIVE || byte === DEGRADED : byte < CELL_FROZEN;
    if (isUp) cells[cell] = CELL_FROZEN;
  }
}
