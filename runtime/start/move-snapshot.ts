/** The steps of a change of the tree that need no files, and that a test mesh takes too. */

import type { Cut } from "../../api/mesh/cut.ts";
import type { MeshOptions } from "../../api/mesh/mesh-options.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import { readHead } from "../../named/state/record.ts";
import { StateCodec } from "../../named/state/state-codec.ts";
import { type AgendaItem, encodeItem } from "../../operations/agenda/agenda-record.ts";
import { hasLapsed, storedRecordIn } from "../../operations/orchestrator/operation-record.ts";
import { cutOfJournal } from "../../storage/journal/journal-cut.ts";
import type { RecoveredJournal } from "../../storage/journal/journal-recovery.ts";
import {
  type MovedCut,
  moveCut,
  refusedMove,
  UNFINISHED,
} from "../../storage/tree-move/moved-cut.ts";
import type { Settings } from "../config/options.ts";

/** Moves a mesh snapshot to the topology `to`. Throws MESH_JOURNAL_MISMATCH. */
export function moveSnapshot(cut: Cut, to: Topology, { treeChanges }: MeshOptions): MovedCut {
  const codec = new StateCodec();
  const nameOf = (bytes: Uint8Array): string => readHead(codec.decode(bytes) as Uint8Array).name;
  return moveCut(cut, { to, changes: treeChanges, nameOf });
}

/**
 * What a journal has for a move from the topology `from`, as a mesh snapshot. Throws MESH_JOURNAL_MISMATCH if a start at `dateMs`,
 * ms since the epoch, would resume an operation that has begun.
 */
export function snapshotToMove(
  recovered: RecoveredJournal,
  from: Topology,
  { topology: to, predictor }: Pick<Settings, "topology" | "predictor">,
  dateMs: number,
): Cut {
  const records = Array.from(recovered.live.operations.values(), ({ opened }) =>
    storedRecordIn(opened.value as Uint8Array),
  );
  if (!records.every((record) => hasLapsed(record, dateMs)))
    throw refusedMove(from, to, UNFINISHED);
  const routes = records.flatMap((record) => record.routes ?? []);
  const agenda = records
    .flatMap((record) => (record.agenda as AgendaItem | undefined) ?? [])
    .map((item) => Buffer.from(encodeItem(item)).toString("base64"));
  return { ...cutOfJournal(recovered, predictor, dateMs), routes, agenda };
}
