/** The steps of a change of the tree that need no files, and that a test mesh takes too. */

import type { Cut } from "../../base/api/mesh/cut.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { TreeChanges } from "../../base/api/mesh/tree.ts";
import { topologyWithMembers } from "../../base/coordination/topology/stored-members.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { planMove } from "../../base/coordination/topology/tree-move.ts";
import { readHead } from "../../features/named/state/record.ts";
import { StateCodec } from "../../features/named/state/state-codec.ts";
import { HELD, SKIPPED } from "../../mailbox/journal-entry.ts";
import {
  type AgendaItem,
  encodeItem,
  keyOf,
  recordBefore,
} from "../../operations/agenda/agenda-record.ts";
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

/** The release that a journal is moved for. */
export interface NextRelease extends Pick<Settings, "topology" | "predictor"> {
  readonly renamed: TreeChanges["renamed"];
  /** Whether the fixed agent in a row of `topology` has an `act`. */
  hasAct(row: number): boolean;
}

/**
 * What a journal has for a move from the topology `from`, as a mesh snapshot. An operation on which no agent has acted is only its
 * record again. Throws MESH_JOURNAL_MISMATCH if a start at `dateMs`, ms since the epoch, would resume any other.
 */
export function snapshotToMove(
  recovered: RecoveredJournal,
  from: Topology,
  { topology: to, predictor, renamed, hasAct }: NextRelease,
  dateMs: number,
): Cut {
  const cut = cutOfJournal(recovered, predictor, dateMs);
  const { rows } = planMove(topologyWithMembers(cut), to, renamed);
  // An agent without an `act` has acted when it is READY.
  const isAct = ([row, outcome]: [number, number]): boolean =>
    outcome === HELD ? rows.has(row) && !hasAct(rows.get(row) as number) : outcome !== SKIPPED;
  const records = Array.from(recovered.live.operations.values(), ({ opened, outcomes }) => ({
    ...storedRecordIn(opened.value as Uint8Array),
    outcomes,
  }));
  const items = records.flatMap((record) => (record.agenda as AgendaItem | undefined) ?? []);
  const byKey = new Map(items.map((item) => [keyOf(item), item]));
  for (const record of records.filter(({ plan }) => plan !== undefined)) {
    const hasActs = (record.earlier?.ready ?? 0) > 0 || [...record.outcomes].some(isAct);
    const before = hasActs ? undefined : recordBefore(items, record.messageId);
    if (before !== undefined) byKey.set(keyOf(before), before);
    else if (!hasLapsed(record, dateMs)) throw refusedMove(from, to, UNFINISHED);
  }
  const routes = records.flatMap((record) => record.routes ?? []);
  const agenda = Array.from(byKey.values(), (item) =>
    Buffer.from(encodeItem(item)).toString("base64"),
  );
  return { ...cut, routes, agenda };
}
