/**
 * Transfers in a running mesh. Reads go to the store. Each change is sent as a call to the agent, on whichever node
 * runs it.
 */

import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import { actionOf, agentOf, type Call, resultOf } from "../../../base/api/named/call.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type { AgentTransfer } from "../../../base/api/named/transfer.ts";
import { addressOf } from "../../../base/coordination/topology/address.ts";
import { coordinatorOf } from "../../../base/coordination/topology/topology.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { CALL_TIMEOUT_MS, withName } from "../calls/calls.ts";
import { Verb } from "../calls/protocol.ts";
import { type Caller, outlineIn } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";
import { findAgents } from "../queries/finder.ts";
import { deletionOf } from "./destroy.ts";
import { importAgents } from "./import.ts";
import { PARCELS, type Parcel, removeParcel } from "./parcels.ts";
import type { StatesCheck, TransferPorts } from "./ports.ts";
import { agentTransfer } from "./transfer.ts";
import { unindexedAgents } from "./unjudged.ts";
import { DESTROY, IMPORT } from "./worker-actions.ts";

/** Time that a worker gets to write its agents to the store, ms. */
const FLUSH_MS = 60_000;
/** Extra time added to an import call's timeout for each parcel that it carries, ms. */
const PAGE_MS = 1000;

/** What {@link runningTransfer} needs besides main's parts. */
export interface RunningTransferParts
  extends MainParts,
    Required<Pick<TransferPorts, "deleteLetters" | "eraseCopies">> {
  /** Resolves when the large arguments of finished calls have left the store. */
  argumentsRemoved(): Promise<void>;
  readonly ask: Caller["ask"];
  readonly disk:
    | { readonly dataDir: string; flushJournal(): Promise<void>; compactJournal(): Promise<void> }
    | undefined;
  /** Aborts with MESH_STOPPED when the mesh begins to stop. */
  readonly stopping: AbortSignal;
}

/** The transfers of a running mesh. */
export interface RunningTransfer extends AgentTransfer {
  /** Imports the agents that are absent or have only what a new agent has, and resolves to the names of the others. */
  importUnchanged(lines: readonly string[]): Promise<readonly string[]>;
}

/** Makes the `AgentTransfer` of a running mesh. */
export function runningTransfer(parts: RunningTransferParts): RunningTransfer {
  const { main, store, codec } = parts;
  const { view, plan } = main.thread;
  const { topology } = view;

  async function settle(): Promise<void> {
    const coordinators = Array.from({ length: topology.sectors }, (_, sector) =>
      coordinatorOf(topology, sector),
    );
    // Ask each local worker once, because it flushes all its sectors. Ask every remote sector, because its worker is
    // unknown here.
    const targets = coordinators.filter(
      (target) =>
        view.placement[target] === 0 ||
        view.placement[target] !== view.placement[target - 1] ||
        target === coordinators[0],
    );
    await Promise.all(
      targets.map((target) => request(target, { verb: "flush-named", isFinal: false })),
    );
    await parts.argumentsRemoved();
  }

  async function request(
    target: number,
    what: Parameters<typeof main.requests.ask>[1],
  ): Promise<unknown> {
    const reply = await main.requests.ask(target, what, FLUSH_MS);
    if (reply !== undefined) return reply;
    const text = `${addressOf(topology, target)} did not answer within ${FLUSH_MS} ms; retry when its worker or node is back, or the mesh is thawed`;
    throw new MeshError("MESH_SECTOR_SILENT", text);
  }

  async function call(message: Call, timeoutMs: number): Promise<unknown> {
    const name = agentOf(message);
    try {
      const answer = await parts.ask(coordinatorOfName(topology, name), message, { timeoutMs });
      return resultOf(answer as Answer, message);
    } catch (error) {
      if (Object(error).code === "MESH_TIMEOUT") {
        const outcome = actionOf(message) === DESTROY ? "destroyed" : "imported";
        const text = `${name} did not answer within ${timeoutMs} ms, and may not have been ${outcome}; if it has an open run, end that with runs cancel, and retry`;
        throw new MeshError("MESH_TIMEOUT", text, { cause: error });
      }
      if (Object(error).code !== "MESH_STATE_UNREADABLE") throw withName(error, name);
      const text = `${(error as Error).message}; fix migrate, or stop the mesh and run this command on its data directory`;
      throw new MeshError("MESH_STATE_UNREADABLE", text, { cause: error });
    }
  }

  /**
   * Turns the blocks into parcels and calls `use` with them. Blocks are passed as bytes while they fit into a message;
   * the rest are put into the store, and removed again afterwards.
   */
  async function withParcels<T>(
    blocks: Iterable<Uint8Array>,
    use: (parcels: Parcel[]) => Promise<T>,
  ): Promise<T> {
    const parcels: Parcel[] = [];
    let room = plan.maxPayloadBytes / 2;
    try {
      for (const record of blocks) {
        room -= record.length;
        const parcel = room >= 0 ? record : `${PARCELS}:${parts.newId()}`;
        parcels.push(parcel);
        if (typeof parcel === "string")
          await store.swap([{ name: parcel, expected: undefined, record }]);
      }
      return await use(parcels);
    } finally {
      // A failed removal is ignored, because `compact` removes leftover parcels.
      for (const parcel of parcels)
        if (typeof parcel === "string") await removeParcel(store, parcel).catch(() => {});
    }
  }

  /**
   * Deletes an agent directly in the store. This is for kinds that the module does not export, which no worker can
   * load.
   */
  async function deleteStored(name: string): Promise<boolean> {
    const [stored] = await store.load([name]);
    if (stored === undefined) return false;
    if ((await store.save([deletionOf(stored)])).length === 0) return true;
    const text =
      "it belongs to another node; because its kind is no longer exported, run this on each node";
    throw new MeshError("MESH_STORE_FENCED", text);
  }

  const ports: TransferPorts = {
    store,
    codec,
    directory: parts.disk?.dataDir,
    stopping: parts.stopping,
    kinds: async () => parts.kinds(),
    settle,
    async *find(kind, where, onUnindexed) {
      yield* findAgents(parts, outlineIn(parts.kinds(), kind), where);
      if (onUnindexed === undefined) return;
      for await (const name of unindexedAgents(store, kind, where)) onUnindexed(name);
    },
    check: (agents) =>
      withParcels([codec.copyOf(agents, "import")], async ([parcel]) => {
        const target = coordinatorOfName(topology, agents[0].name);
        return (await request(target, { verb: "check-import", agents: parcel })) as StatesCheck;
      }),
    write(agent, pages, mode) {
      function* blocks(): Iterable<Uint8Array> {
        yield codec.copyOf(agent, "import");
        yield* pages;
      }
      return withParcels(blocks(), async (parcels) => {
        const timeoutMs = CALL_TIMEOUT_MS + parcels.length * PAGE_MS;
        const result = await call([agent.name, IMPORT, mode, ...parcels], timeoutMs);
        if (typeof result === "boolean") return result;
        // Any turn copies the staged rows. This one spares the agent's next caller the wait.
        await call([agent.name, Verb.LOAD], timeoutMs);
        return (result as { exists: boolean }).exists;
      });
    },
    async destroy(name, where) {
      const kind = parts.kinds().find((each) => each.name === kindOfName(name));
      if (kind?.remote)
        throw new MeshError("MESH_UNSUPPORTED", `${name} is a device; see mesh-30k devices --help`);
      return kind === undefined
        ? deleteStored(name)
        : (await call([name, DESTROY, where], CALL_TIMEOUT_MS)) === true;
    },
    deleteLetters: parts.deleteLetters,
    eraseCopies: parts.eraseCopies,
    isRemote: (kind) => parts.kinds().some(({ name, remote }) => name === kind && remote),
    mayEndSoon: ({ status, wakeMs = 0 }) =>
      status === "open" && wakeMs < wallNowMs(main.thread.ports.clock) + CALL_TIMEOUT_MS,
    compactJournal: async () => parts.disk?.compactJournal(),
  };

  async function importUnchanged(lines: readonly string[]): Promise<readonly string[]> {
    const skipped: string[] = [];
    // No agent has this revision, so one that is not as new is refused.
    const write: TransferPorts["write"] = (agent, pages) =>
      ports.write({ ...agent, revision: -1 }, pages, "restore").catch((error) => {
        if (Object(error).code !== "MESH_IMPORT") throw error;
        skipped.push(agent.name);
        return false;
      });
    await importAgents({ ...ports, write }, lines, { replace: true, force: true });
    return skipped;
  }

  return { ...agentTransfer(ports), importUnchanged };
}
