/** What was done to a mesh from its consoles, and what would take it back. */
import { MeshError } from "../../actors/errors.ts";
import type { Mesh } from "../../runtime/api/mesh-api.ts";
import { withoutSecrets } from "../operator/audit-entry.ts";
import type { MeshCommand, Step } from "./command.ts";

/** One change, and its inverse where it has one. */
export interface Deed extends Step {
  readonly inverse?: Step | undefined;
  /** What was ordered by the same yes has the same, and is taken back with it. */
  readonly order?: string | undefined;
}

/** Changes remembered for each mesh. */
const MOST = 100;
const deedsOfMesh = new WeakMap<Mesh, readonly Deed[]>();
/** Changes that were begun here and have not ended. */
const underWay = new WeakMap<Mesh, Set<Step>>();

/** Of a mesh of several nodes they are with all of them, for whoever takes one back at another. */
function deedsOf(mesh: Mesh): readonly Deed[] {
  return (mesh.nodes?.changes as readonly Deed[] | undefined) ?? deedsOfMesh.get(mesh) ?? [];
}

async function rewrite(
  mesh: Mesh,
  change: (deeds: readonly Deed[]) => readonly Deed[],
): Promise<void> {
  if (mesh.nodes === undefined) deedsOfMesh.set(mesh, change(deedsOf(mesh)));
  else await mesh.nodes.rewriteChanges((deeds) => change(deeds as readonly Deed[]));
}

/**
 * Runs a command, and remembers the change that it made; the oldest is forgotten first. Until it has ended there is
 * nothing to take back: the change before would be the wrong one. For the same reason a command that `signal` cancelled
 * halfway counts as a change that cannot be undone.
 */
export async function followed<T>(
  mesh: Mesh,
  command: MeshCommand,
  { args, order }: Pick<Deed, "args" | "order">,
  run: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  // What `undo` did is no further deed: the next one takes back the change before.
  if (command.name === "undo" || !command.leavesDeed({ ...args })) return run();
  const running = underWayOf(mesh);
  const step = { command: command.name, args: withoutSecrets(args) };
  running.add(step);
  try {
    const data = await run();
    if (command.changed(data)) {
      const ways = [command.inverse({ ...args }, data)].flat();
      if (ways.every((way) => way === undefined)) await rememberIrreversible(mesh, step, order);
      else
        await remember(
          mesh,
          ways.map((inverse) => ({ ...step, inverse, order })),
        );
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
  const last = lastOf(deedsOf(mesh));
  if (last[0]?.command === command && last.every(({ inverse }) => inverse == null)) return;
  await remember(mesh, [{ command, args: {}, order }]);
}

function underWayOf(mesh: Mesh): Set<Step> {
  const known = underWay.get(mesh);
  if (known !== undefined) return known;
  const none = new Set<Step>();
  underWay.set(mesh, none);
  return none;
}

/** Remembers changes as the last ones. */
export async function remember(mesh: Mesh, more: readonly Deed[]): Promise<void> {
  // While the other nodes cannot be told it cannot be taken back; it is done all the same.
  await rewrite(mesh, (deeds) => [...deeds, ...more].slice(-MOST)).catch(() => {});
}

/**
 * The last change, or all that one yes did, the last first. Throws when there is none, or when nothing of it can be
 * taken back; then it stays, so that the one before it is not undone by mistake. Nor is anything taken back while a
 * change is under way.
 */
export function lastDeeds(mesh: Mesh): readonly Deed[] {
  const [running] = underWayOf(mesh);
  if (running !== undefined)
    throw new MeshError("CONSOLE_UNDER_WAY", `undo: ${running.command} is still under way`);
  const last = lastOf(deedsOf(mesh));
  if (last.length === 0)
    throw new MeshError(
      "CONSOLE_NOTHING_DONE",
      "nothing has been changed from a console of this mesh",
    );
  if (last.every(({ inverse }) => inverse == null))
    throw new MeshError("CONSOLE_NO_INVERSE", `undo: ${last[0].command} cannot be taken back`);
  return last;
}

/** The same, which is forgotten: what takes it back is the caller's to run. */
export async function takeLastDeeds(mesh: Mesh): Promise<readonly Deed[]> {
  const last = lastDeeds(mesh);
  await rewrite(mesh, (deeds) => {
    const taken = new Set(lastOf(deeds));
    return deeds.filter((deed) => !taken.has(deed));
  });
  return last;
}

function lastOf(deeds: readonly Deed[]): readonly Deed[] {
  const last = deeds.slice(-1);
  const order = last[0]?.order;
  return order == null ? last : deeds.filter((deed) => deed.order === order).reverse();
}

/**
 * What a dry run of `undo` would take back, without its changing figures; undefined for another command's dry run. A
 * confirmation holds only while this stays the same: another console may have made a change meanwhile.
 */
export function undoTargetOf(plan: unknown): unknown {
  if (typeof plan !== "object" || plan === null || !("undone" in plan)) return undefined;
  const { undone, by } = plan as { readonly undone: unknown; readonly by: readonly object[] };
  return { undone, by: by.map((way) => ({ ...way, data: undefined })) };
}
