/** Moves a data directory or a mesh snapshot to a changed tree, before the mesh starts. Loaded only for that. */

import { join } from "node:path";
import { behaviorAt } from "../../actors/cell/role-behaviors.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { statesAtStart } from "../../base/coordination/registry/agent-state.ts";
import { listAgents, numericAddressOf } from "../../base/coordination/topology/address.ts";
import { topologyWithMembers } from "../../base/coordination/topology/stored-members.ts";
import { hasSameNames, type TreeMove } from "../../base/coordination/topology/tree-move.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { backupsOf, JOURNAL_LOCK } from "../../base/platform/files/data-paths.ts";
import { closeChunks } from "../../base/platform/files/file-chunks.ts";
import { whileLocked } from "../../base/platform/locks/directory-lock.ts";
import { hasKeys } from "../../base/trust/keys/key-files.ts";
import type { AgentStore } from "../../features/named/stores/store.ts";
import type { TreeChangedError } from "../../storage/journal/journal.ts";
import { BY_BACKUP } from "../../storage/journal/journal-recovery.ts";
import { StoppedJournal } from "../../storage/journal/stopped-journal.ts";
import { moveEntries } from "../../storage/tree-move/move-entries.ts";
import { describeChanges, type MovedCut, refusedMove } from "../../storage/tree-move/moved-cut.ts";
import { movedThreats } from "../../storage/tree-move/moved-guards.ts";
import type { StoredThreats } from "../../supervisors/safeguards/threats-file.ts";
import { threatsFile } from "../../supervisors/safeguards/threats-file.ts";
import { writeBackup } from "../backups/backup-files.ts";
import { withoutOperations } from "../backups/without-operations.ts";
import type { Settings } from "../config/options.ts";
import { isOfNodes, openLocalStore } from "../data/agent-store.ts";
import { moveSnapshot, snapshotToMove } from "./move-snapshot.ts";

/** The warning that the mesh logs about a move. */
export interface MoveSummary {
  readonly fields: object;
  readonly text: string;
}

/** Entries of `dropped` that the log lists. */
const MAX_DROPPED = 50;

/**
 * Backs up a single node's directory, and moves its journal in one batch. Rejects with MESH_JOURNAL_MISMATCH before it has
 * changed anything, or with the error of the backup, the keys or the disk.
 */
export function moveDirectory(
  dataDir: string,
  { topology: to, predictor, moduleOf }: Settings,
  options: MeshOptions,
  behaviors: readonly Behavior[],
  { stored: from, wanted }: TreeChangedError,
): Promise<MoveSummary> {
  return whileLocked(join(dataDir, JOURNAL_LOCK), async () => {
    const journal = new StoppedJournal(dataDir);
    const ifShared = (): MeshError => refusedMove(from, to, BY_BACKUP);
    if (isOfNodes(dataDir)) throw ifShared();
    let store = from.named > 0 ? await openLocalStore(dataDir, journal, ifShared) : undefined;
    const threatStore = threatsFile(dataDir);
    let threats: StoredThreats | undefined;
    let moved: MovedCut;
    let entries: Uint8Array[];
    let backup: string | undefined;
    let keys: string | undefined;
    try {
      threats = threatStore.read();
      const recovered = journal.recover();
      const dateMs = systemClock.dateMs();
      const hasAct = (row: number): boolean =>
        behaviorAt(behaviors[moduleOf?.[row] ?? 0], to, row).act !== undefined;
      const release = { topology: to, predictor, renamed: options.treeChanges?.renamed, hasAct };
      const cut = snapshotToMove(recovered, from, release, dateMs);
      moved = moveSnapshot(cut, to, options);
      entries = moveEntries(recovered, moved.cut, dateMs);
      const resetKeys = await prepareKeys(dataDir, moved.move);
      if (!recovered.live.isEmpty || store !== undefined)
        backup = await backUp(dataDir, cut, store);
      // A journal with named rows must have a store, so a mesh that gains kinds creates it first.
      if (to.named > 0) store ??= await openLocalStore(dataDir, journal, ifShared);
      keys = await resetKeys();
    } finally {
      await store?.close();
    }
    journal.replace({ ...wanted, topology: moved.cut.topology }, entries);
    if (threats !== undefined) threatStore.write(movedThreats(threats, moved.move));
    return summaryOf(moved, { backup, keys });
  });
}

async function backUp(dataDir: string, cut: Cut, store: AgentStore | undefined): Promise<string> {
  const topology = topologyWithMembers(cut);
  // With this column, every release checks the backup's tree when it starts from it.
  const state = statesAtStart(topology);
  const stored = await store?.dump();
  const whole = {
    ...withoutOperations(cut),
    ...defined({ stored }),
    registry: { ...cut.registry, columns: { state } },
  };
  try {
    return (await writeBackup(backupsOf(dataDir), { cut: whole, dataDir })).path;
  } finally {
    closeChunks(stored);
  }
}

/**
 * Identities, revocations and tokens belong to rows. Returns what issues new identities under the same root, and says so.
 * That comes before the journal's move, because it can be repeated after a crash.
 */
export async function prepareKeys(
  dataDir: string | undefined,
  { from, to }: TreeMove,
): Promise<() => Promise<string | undefined>> {
  if (dataDir === undefined || !hasKeys(dataDir)) return async () => undefined;
  // The start then keeps the earlier `maxActive`.
  if (hasSameNames(from, to) && from.named > 0 && to.named > 0)
    throw refusedMove(from, to, "the keys in the data directory were made for the earlier value");
  const { KeyStore } = await import("../../base/trust/keys/key-store.ts");
  const keys = KeyStore.open(dataDir, process.env);
  if (keys.states.holding().length > 0)
    throw refusedMove(
      from,
      to,
      "some agents' keys are revoked, and the new keys would reinstate them. With the previous tree, run `keys rotate` " +
        "for those agents. Revoke them again after the change",
    );
  return async () => {
    await keys.reshape(to).catch((error: unknown) => {
      const reason = `the agents need new keys, which could not be issued (${thrownMessage(error, 300)})`;
      throw new MeshError("MESH_KEYS", `tree: ${reason}; fix that, and start again with this tree`);
    });
    return "all agents have new keys under the same root, and earlier tokens are void";
  };
}

/** Describes a move, and what it has dropped or reset. */
export function summaryOf(
  { cut, move, dropped }: MovedCut,
  { backup, keys }: { readonly backup?: string | undefined; readonly keys: string | undefined },
): MoveSummary {
  const { from, to, rows, gone, renamed } = move;
  const hasMovedPlaces = [...rows].some(
    ([row, newRow]) => numericAddressOf(from, row) !== numericAddressOf(to, newRow),
  );
  const more = dropped.length > MAX_DROPPED ? [`and ${dropped.length - MAX_DROPPED} more`] : [];
  const fields = {
    changes: describeChanges(from, to),
    states: cut.snapshots.length,
    messages: cut.messages.length,
    deadLetters: cut.deadLetters?.length ?? 0,
    ...(renamed.length > 0 && { renamed }),
    ...(gone.length > 0 && { removed: listAgents(from, gone) }),
    ...(dropped.length > 0 && { dropped: [...dropped.slice(0, MAX_DROPPED), ...more] }),
    ...defined({ backup, keys }),
  };
  const places = hasMovedPlaces
    ? ". Places have moved, so a numeric address such as sector-1/cluster-1/agent-1 may name another agent now"
    : "";
  return {
    fields,
    text: `the tree has changed, and its data has followed the names${places}`,
  };
}
