/** The undo history: changes made to a mesh from its consoles, and their inverses. */
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { withoutSecrets } from "../operator/audit-entry.ts";
import type { Step } from "../operator/step-digest.ts";
import { typedAddress } from "../terminal/names.ts";
import type { MeshCommand } from "./command.ts";
import { isCopiedReset, readUndoEntries, type UndoEntry, writeUndoEntries } from "./stored-undo.ts";

/** Changes remembered for each mesh. */
const MAX_CHANGES = 100;
const undoEntriesOfMesh = new WeakMap<Mesh, readonly UndoEntry[]>();
/** Changes that were started in this process and have not finished. */
const inFlight = new WeakMap<Mesh, Set<Step>>();

/** In a multi-node mesh the history is shared, so a change can be undone from any node. */
function undoEntriesOf(mesh: Mesh): readonly UndoEntry[] {
  const { nodes, dataDir } = mesh;
  if (nodes !== undefined) return nodes.changes as readonly UndoEntry[];
  return getOrCreate(undoEntriesOfMesh, mesh, () => (dataDir ? readUndoEntries(dataDir) : []));
}

async function rewrite(
  mesh: Mesh,
  change: (entries: readonly UndoEntry[]) => readonly UndoEntry[],
): Promise<void> {
  if (mesh.nodes !== undefined)
    return mesh.nodes.rewriteChanges((entries) => change(entries as readonly UndoEntry[]));
  undoEntriesOfMesh.set(mesh, change(undoEntriesOf(mesh)));
  if (mesh.dataDir !== undefined) writeUndoEntries(mesh.dataDir, undoEntriesOf(mesh));
}

/**
 * Runs a command and records its change, dropping the oldest entry when the history is full. Undo is refused while the
 * command runs, because it would revert the previous change by mistake. For the same reason a command that `signal`
 * cancelled halfway counts as a change that cannot be undone.
 */
export async function followed<T>(
  mesh: Mesh,
  command: MeshCommand,
  { args, order }: Pick<UndoEntry, "args" | "order">,
  run: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  // `undo` itself is not recorded, so the next `undo` reverts the change before.
  if (command.name === "undo" || !command.isUndoable(args)) return run();
  const running = runningStepsOf(mesh);
  const step = { command: command.name, args: withoutSecrets(args) };
  running.add(step);
  try {
    const data = await run();
    if (command.changed(data)) {
      const ways = [command.inverse?.(args, data)].flat();
      const entries = ways.map((inverse) => ({ ...step, inverse, order }));
      if (ways.every((way) => way === undefined)) await rememberIrreversible(mesh, step, order);
      else await remember(mesh, entries);
    }
    return data;
  } catch (error) {
    if (signal?.aborted === true) await rememberIrreversible(mesh, step, order);
    throw error;
  } finally {
    running.delete(step);
  }
}

/**
 * Only the name is kept, since the arguments may hold a large message. A run of the same command is recorded once, so
 * that a stream of messages does not cost a write to the nodes' shared store each.
 */
async function rememberIrreversible(
  mesh: Mesh,
  { command }: Step,
  order: string | undefined,
): Promise<void> {
  const last = lastOf(undoEntriesOf(mesh));
  if (last[0]?.command === command && last.every(({ inverse }) => inverse == null)) return;
  await remember(mesh, [{ command, args: {}, order }]);
}

function runningStepsOf(mesh: Mesh): Set<Step> {
  return getOrCreate(inFlight, mesh, () => new Set());
}

/** Appends changes to the history. */
export async function remember(mesh: Mesh, more: readonly UndoEntry[]): Promise<void> {
  // If the other nodes are unreachable, the change still stands but cannot be undone.
  await rewrite(mesh, (entries) => [...entries, ...more].slice(-MAX_CHANGES)).catch(() => {});
}

/**
 * The last change, or all changes confirmed with it, newest first. Throws if the history is empty, a change is still
 * running, or the last change cannot be undone. Such a change stays in the history, so that the one before it is not
 * undone by mistake.
 */
export function lastUndoEntries(mesh: Mesh): readonly UndoEntry[] {
  const [running] = runningStepsOf(mesh);
  if (running !== undefined)
    throw new MeshError("CONSOLE_UNDER_WAY", `undo: ${running.command} is still running`);
  const last = lastOf(undoEntriesOf(mesh));
  if (last.length === 0)
    throw new MeshError(
      "CONSOLE_NOTHING_DONE",
      "nothing has been changed from a console of this mesh",
    );
  if (last.every(({ inverse }) => inverse == null))
    throw new MeshError(
      "CONSOLE_NO_INVERSE",
      `undo: ${last[0].command} cannot be undone${earlierReset(mesh)}`,
    );
  return last;
}

/** Names the last reset that can still be restored, because its id is shown nowhere else. */
function earlierReset(mesh: Mesh): string {
  const { dataDir } = mesh;
  const reset = dataDir && undoEntriesOf(mesh).findLast((entry) => isCopiedReset(dataDir, entry));
  if (!reset) return "";
  const { address, restore } = (reset.inverse as Step).args;
  return `. An earlier restart can: restart ${typedAddress(String(address))} --restore ${restore} --skip-changed`;
}

/** Like {@link lastUndoEntries}, but removes the changes from the history. The caller runs their inverses. */
export async function takeLastUndoEntries(mesh: Mesh): Promise<readonly UndoEntry[]> {
  const last = lastUndoEntries(mesh);
  await rewrite(mesh, (entries) => {
    const taken = new Set(lastOf(entries));
    return entries.filter((entry) => !taken.has(entry));
  });
  return last;
}

function lastOf(entries: readonly UndoEntry[]): readonly UndoEntry[] {
  const last = entries.slice(-1);
  const order = last[0]?.order;
  return order == null ? last : entries.filter((entry) => entry.order === order).reverse();
}

/**
 * What a dry run of `undo` would revert, without its volatile figures; undefined for another command's dry run. A
 * confirmation is valid only while this stays the same, because another console may have made a change meanwhile.
 */
export function undoTargetOf(plan: unknown): unknown {
  if (typeof plan !== "object" || plan === null || !("undone" in plan)) return undefined;
  const { undone, by } = plan as { readonly undone: unknown; readonly by: readonly object[] };
  return { undone, by: by.map((way) => ({ ...way, data: undefined })) };
}
