/** A worker's part of an import and of `destroy`. */

import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import type { ActionFunction } from "../catalog.ts";
import { meets, parseWhere } from "../queries/conditions.ts";
import { decodeFields } from "../queries/fields.ts";
import type { ImportStage } from "../schedules/schedule-table.ts";
import type { StoreAccess } from "../stores/store.ts";
import { isOneWay } from "../stores/store-outages.ts";
import type { SideCommitter, Transaction } from "../transaction.ts";
import { isAsNew, isUnchanged, keepUnchanged } from "../unchanged-agents.ts";
import type { WorkerParts } from "../worker-parts.ts";
import type { WriteBehind } from "../write-behind.ts";
import { openParcel, type Parcel } from "./parcels.ts";
import type { ImportedAgent, ImportMode, StatesCheck } from "./ports.ts";
import { checkStates, conflictOf, migratedState, replacedSchedule } from "./replacement.ts";
import { finishStagedRows, prepareRows, type RowTarget } from "./staged-rows.ts";
import { unjudged } from "./unjudged.ts";

type Parts = Pick<WorkerParts, "codec" | "catalog" | "store">;

/**
 * The name of a built-in action. Its arguments are an {@link ImportMode}, an encoded agent and the pages of that
 * agent's rows. It returns whether the agent already existed: as `{ exists }` if the next turn has staged rows to copy.
 */
export const IMPORT = "\0import";
/**
 * The name of a built-in action. Its optional argument is a `where` condition. It returns whether it destroyed an
 * existing agent.
 */
export const DESTROY = "\0destroy";

/** What the actions need of a worker. */
export interface TransferActionParts extends Parts, Pick<WorkerParts, "thread"> {
  readonly committer: SideCommitter;
  readonly writeBehind: WriteBehind;
}

/** The built-in action of this name for one transaction; undefined if there is none. */
export function transferAction(
  parts: TransferActionParts,
  name: unknown,
  transaction: Transaction,
): ActionFunction | undefined {
  if (name !== IMPORT && name !== DESTROY) return undefined;
  // Both are always awaited, so this is the replay of a dead letter. Its sender was told that it failed.
  if (isOneWay(parts.thread, transaction.cell)) {
    const command = name === IMPORT ? "import" : "destroy";
    const text = `a failed ${command} of ${transaction.activation.name} is not replayed, because the agent may have changed since; run ${command} again if you still want it`;
    throw new MeshError("MESH_TIMEOUT", text);
  }
  if (name === IMPORT)
    return (ctx, mode, ...parcels) =>
      importAgent(parts, transaction, ctx, mode as ImportMode, parcels as Parcel[]);
  return (ctx, where) => {
    // A call may have changed the agent since the query found it.
    const { fields } = transaction.kind;
    const { exists, isAbsent } = transaction.activation;
    if (where && isAbsent) throw unjudged("its first run has left no state");
    if (
      where &&
      fields &&
      exists &&
      !meets(decodeFields(fields.encode(ctx.state)), parseWhere(where))
    )
      return false;
    ctx.destroy();
    return exists;
  };
}

/** The reply to a `check-import` request: see `TransferPorts.check`. */
export async function checkImport(
  { store, codec, catalog }: Parts,
  parcel: Parcel,
): Promise<StatesCheck> {
  const agents = codec.decode(await openParcel(store, parcel)) as ImportedAgent[];
  return checkStates(codec, catalog, agents);
}

async function importAgent(
  parts: TransferActionParts,
  transaction: Transaction,
  ctx: KindContext,
  mode: ImportMode,
  [head, ...pages]: readonly Parcel[],
): Promise<boolean | { exists: boolean }> {
  const { store, codec, writeBehind } = parts;
  const { activation, kind } = transaction;
  const agent = codec.decode(await openParcel(store, head)) as ImportedAgent;
  const exists = !isUnchanged(activation);
  const isOverwritten = !exists || (mode === "restore" && (await isAsNew(codec, transaction, ctx)));
  const conflict = isOverwritten ? undefined : conflictOf(agent, activation.revision, mode);
  if (conflict !== undefined) throw new MeshError("MESH_IMPORT", conflict);
  const state = migratedState(codec, kind, agent);
  if (activation.rows !== undefined && writeBehind.isBehind(activation))
    await writeBehind.flush([activation]);
  const { writes, stage } = await prepareRows(rowTarget(parts, transaction), eachOf(store, pages));
  ctx.state = state;
  for (const [key, value] of writes) transaction.writeRow(key, value);
  // Setting the schedule commits a new agent even if its state equals the kind's initial `state()`.
  if (!exists || activation.hasSchedule || agent.lastId > 0)
    transaction.schedule = replacedSchedule(transaction.schedule, agent);
  if (stage !== undefined) transaction.schedule = { ...transaction.schedule, importStage: stage };
  // Unload the imported agent once it is saved, so that it does not displace agents that are in use.
  transaction.whenCommitted(() => {
    activation.isLeaving = true;
    writeBehind.save(activation);
  });
  return stage === undefined ? exists : { exists };
}

/** Deals with the agent's staged rows at the start of a turn. Rejects with MESH_STORE, or as a commit does. */
export async function finishImport(parts: TransferActionParts, turn: Transaction): Promise<void> {
  const { activation } = turn;
  try {
    await parts.writeBehind.flush([activation]);
    await finishStagedRows(rowTarget(parts, turn), activation.importStage as ImportStage);
  } catch (cause) {
    const text = `the import of ${activation.name} could not be finished: ${thrownMessage(cause, 500)}`;
    throw new MeshError("MESH_STORE", text, { cause });
  }
}

function rowTarget(
  { store, committer, writeBehind }: TransferActionParts,
  turn: Transaction,
): RowTarget {
  const { activation } = turn;
  return {
    name: activation.name,
    hasRows: activation.rows !== undefined,
    store,
    async commit(writes, importStage) {
      await committer.commitDuring(turn, (side) => {
        side.rowWrites = new Map(writes);
        // Staged rows must not create their agent.
        const absence = !activation.exists && { absentAt: activation.revision + 1 };
        keepUnchanged(side);
        side.schedule = { ...side.schedule, ...absence, importStage };
      });
      await writeBehind.flush([activation]);
    },
  };
}

async function* eachOf(store: StoreAccess, parcels: readonly Parcel[]): AsyncIterable<Uint8Array> {
  for (const parcel of parcels) yield openParcel(store, parcel);
}
