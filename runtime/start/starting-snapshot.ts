/** Fits the snapshot that a mesh starts from to the mesh's tree and `maxActive`. */

import { isDeepStrictEqual } from "node:util";
import type { MeshError } from "../../base/api/actor/errors.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { createTopology, topologySize } from "../../base/coordination/topology/topology.ts";
import { canMove } from "../../base/coordination/topology/tree-move.ts";
import { hasKeys } from "../../base/trust/keys/key-files.ts";
import { hasSameAgents } from "../../features/network/nodes/replication/other-shape.ts";
import type { MovedCut } from "../../storage/tree-move/moved-cut.ts";
import { withRefs, withRowsOf } from "../config/named-topology.ts";
import { readOptions } from "../config/options.ts";

/** The options of a start, and the move that their snapshot has been through, if any. */
export interface FittedStart {
  readonly options: MeshOptions;
  readonly moved?: MovedCut;
}

/** Rejects with MESH_JOURNAL_MISMATCH if the snapshot cannot follow a changed tree. Other misfits are found when it is loaded. */
export async function fitSnapshot(options: MeshOptions): Promise<FittedStart> {
  const { from: cut, ...others } = options;
  // Without a topology, the mesh takes that of the snapshot.
  if (cut === undefined || options.topology === undefined) return { options };
  const from = createTopology(cut.topology);
  const { topology: to, dataDir } = readOptions(others);
  const isResized = from.named !== to.named && hasSameAgents(cut.topology, topologySize(to));
  const isChanged =
    from.named !== to.named || !isDeepStrictEqual(from.tree?.layout, to.tree?.layout);
  const keepsRows = isResized && dataDir !== undefined && hasKeys(dataDir);
  if (isChanged && !keepsRows && canMove(from, to)) {
    const { moveSnapshot } = await import("./move-snapshot.ts");
    try {
      const moved = moveSnapshot(cut, to, options);
      if (!isResized || moved.dropped.length === 0)
        return { options: startingFrom(options, moved.cut), moved };
    } catch (error) {
      if (!isResized || (error as MeshError).code !== "MESH_JOURNAL_MISMATCH") throw error;
    }
  }
  if (!isResized) return { options: startingFrom(options, cut) };
  // This way the snapshot opens whole, with its timers, children and operations.
  process.emitWarning("maxActive keeps the value of the mesh snapshot for this start", {
    code: "MESH_MAX_ACTIVE_KEPT",
  });
  return { options: startingFrom(withRowsOf(cut.topology, options), cut) };
}

function startingFrom(options: MeshOptions, from: Cut): MeshOptions {
  return withRefs({ ...options, from }, from.topology.refs);
}
