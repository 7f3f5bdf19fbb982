/** `mesh.tap` on main: reads an agent's turns from its worker. */

import { resolve } from "../../actors/cell/resolve.ts";
import { type ControlSender, REQUEST_MS } from "../../actors/messaging/control-sender.ts";
import { coordinatorOfName, isName } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TapReply } from "../../actors/thread/control-requests.ts";
import { MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { AgentNames } from "../../base/api/mesh/mesh-services.ts";
import type { TapEntry } from "../../base/api/services/tap-api.ts";
import { STOPPED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { refOf } from "../../base/coordination/registry/child-ref.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import { isNamedRow, kindOf } from "../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { InspectionParts } from "./parts.ts";

/** The pause between two reads, ms. */
const READ_EVERY_MS = 50;

/** An agent as its worker's taps know it, and the row to which requests go. */
interface Tapped {
  readonly agent: number | string;
  readonly row: number;
  readonly childRow?: number;
  hasEnded(): boolean | Promise<boolean>;
}

/** See `Mesh.tap`. */
export async function openTap(
  parts: InspectionParts,
  names: AgentNames,
  address: string,
  signal?: AbortSignal,
): Promise<AsyncGenerator<TapEntry, void, void>> {
  const name = await names.resolveName(address);
  const isRemote = parseChildAddress(parts.thread.view.topology, name)?.node !== undefined;
  const tapped = isRemote ? await remoteChildAt(names, name) : tappedAt(parts.thread, name);
  // Other nodes open taps too.
  const id = `${parts.thread.ports.clock.nowMs()} ${parts.thread.ports.random.next()}`;
  if ((await read(parts.requests, tapped, id)) === undefined)
    throw new MeshError(
      "MESH_NO_ANSWER",
      `the worker of ${address} does not answer: it is blocked or restarting; why shows the cause`,
    );
  const entries = entriesOf(parts, tapped, id, signal);
  // A generator that has not begun would skip its `finally` when it is closed.
  await entries.next();
  return entries;
}

/** The first entry is a placeholder. */
async function* entriesOf(
  { requests, later }: InspectionParts,
  tapped: Tapped,
  id: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<TapEntry, void, void> {
  try {
    yield { type: "gap" };
    while (signal?.aborted !== true) {
      const hadEnded = await tapped.hasEnded();
      const reply = await read(requests, tapped, id);
      // An answer that comes too late takes its entries along.
      if (reply?.isNew !== false) yield { type: "gap" };
      yield* reply?.entries ?? [];
      if (!hadEnded) await pauseOn(later, READ_EVERY_MS);
      else if (!reply?.entries.length) return;
    }
  } finally {
    // If this does not arrive, the tap's lease ends it.
    requests
      .ask(tapped.row, { verb: "untap", id, agent: tapped.agent }, REQUEST_MS)
      .catch(() => {});
  }
}

async function read(
  requests: ControlSender,
  { row, agent, childRow }: Tapped,
  id: string,
): Promise<TapReply | undefined> {
  return (await requests.ask(row, { verb: "tap", id, agent, childRow }, REQUEST_MS)) as
    | TapReply
    | undefined;
}

/** A child has no row on this node, so the requests go to its ancestor's. */
async function remoteChildAt(names: AgentNames, address: string): Promise<Tapped> {
  const child = await names.findChild(address);
  if (child === undefined) throw new UnknownActorError(address, "a child that has not stopped");
  const hasEnded = async (): Promise<boolean> =>
    (await names.findChild(address))?.ref !== child.ref;
  return { agent: child.ref, row: child.home, childRow: child.row, hasEnded };
}

function tappedAt(thread: ThreadContext, address: string): Tapped {
  const { view } = thread;
  const { topology, registry } = view;
  if (isName(view, address))
    return { agent: address, row: coordinatorOfName(topology, address), hasEnded: () => false };
  const row = resolve(thread, address);
  const kind = kindOf(topology, row);
  const ref = refOf(topology, registry, row);
  // A fixed agent that has stopped can be restarted.
  const hasEnded = (): boolean =>
    refOf(topology, registry, row) !== ref ||
    registry.state[row] === (kind === "spawned" ? STOPPED : VACANT_SLOT);
  if ((kind !== "agent" && kind !== "spawned") || isNamedRow(topology, row) || hasEnded())
    throw new UnknownActorError(address, "one agent that exists; a named agent is kind:key");
  return { agent: ref, row, hasEnded };
}
