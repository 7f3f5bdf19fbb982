import type { Cut } from "../base/api/mesh/cut.ts";
import { createTopology } from "../base/coordination/topology/topology.ts";
import { roleAt } from "../base/coordination/topology/tree.ts";
import { hasSameNames, needsMove } from "../base/coordination/topology/tree-move.ts";
import { withRefs } from "../runtime/config/named-topology.ts";
import { readOptions } from "../runtime/config/options.ts";
import { moveSnapshot, snapshotToMove } from "../runtime/start/move-snapshot.ts";
import { recoverJournal } from "../storage/journal/journal-recovery.ts";
import { withOtherTree } from "./options.ts";
import type { NextTree } from "./test-mesh-api.ts";
import type { Machine } from "./virtual-process.ts";

/**
 * Checks the next tree of a test mesh, or throws InvalidOptionError. Call the result with the next roles while the mesh is stopped: it gives the
 * machine that tree, and returns the snapshot to start from if the data has moved. If it throws MESH_JOURNAL_MISMATCH, nothing
 * has changed.
 */
export function planTreeChange(
  machine: Machine,
  next: NextTree,
): (roles: object | undefined) => Cut | undefined {
  const options = withOtherTree(machine.options, next);
  const { topology: to, predictor } = readOptions(options);
  return (roles) => {
    const recovered = recoverJournal(machine.journalDisk);
    const from = recovered.mesh && createTopology(recovered.mesh.topology);
    let moved: Cut | undefined;
    if (from !== undefined && needsMove(from, to, options.treeChanges?.renamed)) {
      const hasAct = (row: number): boolean =>
        Object(roles)[roleAt(to.tree, row)?.name ?? ""]?.act !== undefined;
      const release = { topology: to, predictor, renamed: options.treeChanges?.renamed, hasAct };
      const cut = snapshotToMove(recovered, from, release, machine.time.dateMs());
      moved = moveSnapshot(cut, to, options).cut;
    }
    const kept = from !== undefined && hasSameNames(from, to) ? from.refs?.table : undefined;
    machine.options = withRefs(options, moved?.topology.refs ?? kept);
    machine.settings = readOptions(machine.options);
    return moved;
  };
}
