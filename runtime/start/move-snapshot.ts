/** The steps of a change of the tree that need no files, and that a test mesh takes too. */
import { isResumable } from "../../actors/operations/orchestrator/operation-record.ts";
import type { Cut } from "../../api/mesh/cut.ts";
import type { MeshOptions } from "../../api/mesh/mesh-api.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import { readHead } from "../../named/state/record.ts";
import { StateCodec } from "../../named/state/state-codec.ts";
import type { RecoveredJournal } from "../../storage/journal/journal-recovery.ts";
import {
  type MovedCut,
  moveCut,
  refusedMove,
  UNFINISHED,
} from "../../storage/tree-move/moved-cut.ts";

/** Moves a mesh snapshot to the topology `to`. Throws MESH_JOURNAL_MISMATCH. */
export function moveSnapshot(cut: Cut, to: Topology, { treeChanges }: MeshOptions): MovedCut {
  const codec = new StateCodec();
  const nameOf = (bytes: Uint8Array): string => readHead(codec.decode(bytes) as Uint8Array).name;
  return moveCut(cut, { to, changes: treeChanges, nameOf });
}

/** Throws MESH_JOURNAL_MISMATCH if a start at `dateMs`, ms since the epoch, would resume an operation of the journal. */
export function checkFinished(
  { live }: RecoveredJournal,
  from: Topology,
  to: Topology,
  dateMs: number,
): void {
  for (const { opened } of live.operations.values())
    if (isResumable(opened.value as Uint8Array, dateMs)) throw refusedMove(from, to, UNFINISHED);
}
