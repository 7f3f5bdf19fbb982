import { randomUUID } from "node:crypto";
import { MAX_STATE_TEXT, printed } from "../../../actors/inspection/printed.ts";
import type { StatusReader } from "../../../actors/inspection/status.ts";
import {
  coordinatorOfName,
  isName,
  rowAddressOf,
  rowIn,
} from "../../../actors/thread/addresses.ts";
import type { ThreadView } from "../../../actors/thread/memory.ts";
import { checkKey, sectorOfName } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import {
  InvalidOptionError,
  MeshError,
  UnknownActorError,
} from "../../../base/api/actor/errors.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import type { Inspection } from "../../../base/api/mesh/inspection-api.ts";
import type { ActorAccess } from "../../../base/api/mesh/mesh-services.ts";
import { agentOf, type Call, resultOf } from "../../../base/api/named/call.ts";
import type { DeviceClock } from "../../../base/api/named/devices.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import type { AgentDetails, StoredFacts } from "../../../base/api/named/named-agents.ts";
import type { Incident } from "../../../base/api/services/incident-api.ts";
import type { RestartOptions, RestartResult } from "../../../base/api/services/restart-api.ts";
import type { Why } from "../../../base/api/services/why-api.ts";
import { addressOf, sectorAddress } from "../../../base/coordination/topology/address.ts";
import { impedanceClassName } from "../../../base/coordination/topology/impedance-class.ts";
import { isNamedRow, namedRowsOf } from "../../../base/coordination/topology/topology.ts";
import { restartOrder } from "../../../supervisors/healing/admin-actions.ts";
import { NOT_LOADED } from "../activation.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { CHANGED, RESET, UNDO_RESET } from "../calls/protocol.ts";
import { outlineIn } from "../calls/stubs.ts";
import type { NamedClient } from "../client.ts";
import { readHead, withBody } from "../state/record.ts";
import { StateCodec } from "../state/state-codec.ts";
import { agentDamaged, isDamaged } from "../stores/damage.ts";
import { KEEP_ROWS } from "../stores/row-writes.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import { detailsOf } from "./agent-details.ts";

/** How many agents of a kind are restarted concurrently. */
const BATCH = 256;

/** The dependencies of {@link namedAdmin}. */
export interface NamedAdminParts {
  readonly view: ThreadView;
  readonly client: NamedClient;
  /** Gives the clock of a device. Set only in a mesh with remote kinds. */
  readonly devices?: { clockOf(name: string): DeviceClock | undefined } | undefined;
  /** The same operator actions (`inspect`, `restart` and so on) for agents addressed by registry row, not by name. */
  readonly rows: ActorAccess;
  readonly status: StatusReader;
  incidentsOf(address: string): readonly Incident[];
  /** Throws while the mesh is frozen. */
  assertNotFrozen(what: string): void;
}

/**
 * An operator's actions on `kind:key`. An active agent is found by its row and an unloaded one in the store. Looking at
 * an agent neither activates nor creates it.
 */
export function namedAdmin(
  parts: NamedAdminParts,
): Pick<ActorAccess, "inspect" | "why" | "restart" | "kill"> {
  const { view, client, devices, rows, status, incidentsOf, assertNotFrozen } = parts;
  const codec = new StateCodec();
  const { resets } = client;

  /** Restores each agent from its worker's copy, or from the export once that copy is gone. */
  async function undo(
    address: string,
    resetId: string,
    skipChanged: boolean | undefined,
  ): Promise<RestartResult> {
    const isMeant = (name: string): boolean => [name, `${kindOfName(name)}:*`].includes(address);
    const names = resets.namesOf(resetId).filter(isMeant);
    const done = new Set<string>();
    const skipped: string[] = [];
    let restored = await countOf(names, async (name) => {
      const outcome = await send([name, UNDO_RESET, resetId, skipChanged === true]);
      if (outcome !== false) done.add(name);
      if (outcome === CHANGED) skipped.push(name);
      return outcome === true;
    });
    const isLeft = (name: string): boolean => isMeant(name) && !done.has(name);
    const exported = await resets.restore(resetId, isLeft, skipChanged !== false);
    restored += exported.restored.length;
    // The export lacks only agents that had stored nothing.
    const isComplete = resets.isExported(resetId) || done.size === names.length;
    const allSkipped = [...skipped, ...exported.skipped].sort();
    if (restored + allSkipped.length > 0 && isComplete)
      return {
        restarted: restored,
        statesRestored: restored,
        ...(allSkipped.length > 0 && { skipped: allSkipped }),
      };
    throw new MeshError(
      "MESH_NO_RESET",
      `restore: no states of ${JSON.stringify(resetId)} are kept for ${address}: the id is wrong, or the ` +
        `copies are gone. ${restored} states were restored; use a backup for the rest`,
    );
  }

  /** The names that `name` selects: all active agents of the kind for `kind:*`, or else that one agent. */
  async function selected(name: string): Promise<readonly string[]> {
    const { table, kinds } = client;
    const { name: kind } = outlineIn(kinds, kindOfName(name));
    if (keyOfName(name) === "*")
      return (table.rowsOfKind(kind) ?? []).flatMap((row) => table.nameOf(row) ?? []);
    if (table.rowOf(name) < 0) await mustExist(name);
    return [name];
  }

  async function restartRow(name: string): Promise<boolean> {
    const row = rowIn(view, name);
    if (row < 0) return false;
    return (await rows.restart(addressOf(view.topology, row), { keepState: true })).restarted > 0;
  }

  async function send(call: Call): Promise<unknown> {
    const target = coordinatorOfName(view.topology, agentOf(call));
    const options = { timeoutMs: CALL_TIMEOUT_MS, priority: 2 } as const;
    const answer = (await rows.ask(target, call, options)) as Answer;
    if (answer.state === 0) {
      const text = `${agentOf(call)} did not answer within ${CALL_TIMEOUT_MS} ms, and may be unchanged; see what it waits for with why, and retry`;
      throw new MeshError("MESH_TIMEOUT", text);
    }
    return resultOf(answer, call);
  }

  /**
   * The name of the agent at an address, which is a name or a row's address. Undefined if the address is not that of a
   * named agent. Throws for an unused row or an invalid key.
   */
  function nameAt(address: string): string | undefined {
    if (isName(view, address)) {
      checkKey(keyOfName(address));
      return address;
    }
    const row = rowIn(view, address);
    if (row < 0 || !isNamedRow(view.topology, row)) return undefined;
    const name = client.table.nameOf(row);
    if (name !== undefined) return name;
    throw new UnknownActorError(address, "an agent: this is an unused row for named agents");
  }

  function isUnusedRow(address: string): boolean {
    const row = isName(view, address) ? -1 : rowIn(view, address);
    return row >= 0 && isNamedRow(view.topology, row) && client.table.nameOf(row) === undefined;
  }

  /**
   * Calls `look` with the address of the agent's row. Resolves to undefined if the agent is not active, or if its row
   * changed during the call, because the result may then describe another agent.
   */
  async function atRow<T>(name: string, look: (row: string) => Promise<T>): Promise<T | undefined> {
    const row = rowIn(view, name);
    if (row < 0) return undefined;
    const found = await look(addressOf(view.topology, row));
    return rowIn(view, name) === row ? found : undefined;
  }

  /** The inspection of an agent that is not active. It has no measurements, so its figures are placeholders. */
  function unloaded(name: string): Inspection {
    const sector = sectorOfName(name, view.topology.sectors);
    const { from } = namedRowsOf(view.topology, sector);
    return {
      address: name,
      kind: "agent",
      worker: status.workerOf(from),
      restarts: 0,
      generation: 0,
      handled: 0,
      failed: 0,
      incidents: [],
      queue: { depth: 0, bytes: 0 },
      state: { unavailable: "it is not active" },
      impedance: {
        agentId: name,
        sectorId: sectorAddress(sector),
        clusterId: "",
        isPerson: false,
        currentLatencyMs: 0,
        currentProcessingMs: 0,
        currentQueueDepth: 0,
        impedanceScore: 0,
        lastingScore: 0,
        usualScore: 0,
        lastHeartbeat: null,
        reliabilityScore: isRemote(name) ? 0 : 1,
        driftCoefficient: 0,
        currentContextHash: "",
        capabilities: [],
        agentClass: impedanceClassName(view.topology.classOf[from]),
        operationalState: "offline",
      },
    };
  }

  async function read(name: string): Promise<StoredView | undefined> {
    const { store } = client;
    const { record, fields } = (await store.load([name]))[0] ?? {};
    if (record === undefined) return undefined;
    if (isDamaged(record)) throw agentDamaged(name);
    const { version, revision, dueMs, isBodyInStore } = readHead(record);
    const body = isBodyInStore ? await store.loadBody(name, revision) : undefined;
    if (isDamaged(body)) throw agentDamaged(name);
    const whole = body === undefined ? Buffer.from(record) : withBody(record, body);
    const bytes = whole.subarray(readHead(whole).stateAt);
    const facts = { version, revision, stateBytes: bytes.length };
    let state: Inspection["state"];
    try {
      state = { value: printed(codec.decode(bytes), MAX_STATE_TEXT) };
    } catch (error) {
      state = { unavailable: `the stored state cannot be decoded: ${thrownMessage(error, 200)}` };
    }
    const outline = client.kinds.find((kind) => kind.name === kindOfName(name)) ?? {};
    const agent = {
      name,
      fields,
      record: whole,
      rows: new PendingRows(KEEP_ROWS, revision),
      awaiting: undefined,
    };
    const details = await detailsOf({ store, codec }, outline, agent).catch(() => ({}));
    return { state, details, facts: { ...facts, ...(Number.isFinite(dueMs) && { dueMs }) } };
  }

  async function mustExist(name: string): Promise<void> {
    const [stored] = await client.store.load([name]);
    if (stored?.record === undefined) throw missing(name);
  }

  /** The error for a name that has no agent. Throws MESH_UNKNOWN_KIND if the name's kind does not exist either. */
  function missing(name: string): MeshError {
    const { remote, http } = outlineIn(client.kinds, kindOfName(name));
    if (keyOfName(name) === "*")
      return new InvalidOptionError("address", name, "one agent; `agents` lists those of a kind");
    if (http)
      return new UnknownActorError(
        name,
        `a member of remoteKinds.${kindOfName(name)}.http.members, or a container of its docker`,
      );
    if (remote)
      return new UnknownActorError(
        name,
        "a device that has joined, and has not been offline for longer than idleMs",
      );
    return new UnknownActorError(
      name,
      "an agent that is active or stored; its first call creates it",
    );
  }

  function isRemote(name: string): boolean {
    return client.kinds.some((kind) => kind.remote && kind.name === kindOfName(name));
  }

  return {
    async inspect(address: string): Promise<Inspection> {
      if (isUnusedRow(address)) return { ...(await rows.inspect(address)), isVacant: true };
      const name = nameAt(address);
      if (name === undefined) return rows.inspect(address);
      const live = await atRow(name, (row) => rows.inspect(row));
      const found = live ?? unloaded(name);
      const named = { kind: kindOfName(name), key: keyOfName(name), active: live !== undefined };
      const isLoaded =
        live !== undefined && !("value" in live.state && live.state.value === NOT_LOADED);
      // An active agent can be inspected while the store is down: only its state is reported as unavailable.
      const unread = (error: unknown): Partial<StoredView> => {
        if (live === undefined) throw error;
        return { state: { unavailable: thrownMessage(error, 500) } };
      };
      const stored = isLoaded ? undefined : await read(name).catch(unread);
      if (live === undefined && stored === undefined) throw missing(name);
      // Ask the worker about a loaded agent, and also about an unloaded one with a scheduled call: that call may belong
      // to a suspended run, whose progress the worker keeps.
      const asksWorker = isLoaded ? "value" in found.state : stored?.facts?.dueMs !== undefined;
      const details = { ...stored?.details, ...(asksWorker && (await client.details(name))) };
      // Leave out the fields about the agent's position, which mean nothing for an agent that gets any free row.
      const { cluster, sector, lead, coordinator, ...own } = found;
      const clock = devices?.clockOf(name);
      return {
        ...own,
        address: name,
        incidents: incidentsOf(name),
        ...(clock && { clock }),
        state: isRemote(name)
          ? {
              unavailable: outlineIn(client.kinds, named.kind).http
                ? "it is in the service"
                : "it is on the device",
            }
          : (stored?.state ?? found.state),
        named: { ...named, ...details, ...(stored?.facts && { stored: stored.facts }) },
      };
    },

    async why(address: string): Promise<Why> {
      const name = nameAt(address);
      if (name === undefined) return rows.why(address);
      const live = await atRow(name, (row) => rows.why(row));
      if (live !== undefined) return { ...live, address: name };
      await mustExist(name);
      const { impedance, worker } = unloaded(name);
      return {
        address: name,
        agentClass: impedance.agentClass,
        state: impedance.operationalState,
        worker,
        workerAnswers: true,
        queue: { depth: 0 },
        unloaded: true,
      };
    },

    async kill(target: string): Promise<void> {
      return rows.kill(isName(view, target) ? rowAddressOf(view, target) : target);
    },

    async restart(address: string, options: RestartOptions = {}): Promise<RestartResult> {
      const name = nameAt(address);
      if (name === undefined) return rows.restart(address, options);
      const order = restartOrder(options);
      assertNotFrozen("restart");
      if (order.verb === "undo-restart") return undo(name, order.restore, options.skipChanged);
      const names = await selected(name);
      const restarted = await countOf(names, (each) => restartRow(each));
      if (order.verb !== "restart" || names.length === 0 || isRemote(name)) return { restarted };
      const resetId = `reset-${randomUUID().slice(0, 13)}`;
      resets.begin(resetId, names);
      const statesReset = await countOf(names, (each) =>
        send([each, RESET, resetId, resets.hasFiles]),
      ).catch((cause) => {
        const text = `${thrownMessage(cause, 500)}; the reset id is ${resetId}`;
        throw new MeshError(cause instanceof MeshError ? cause.code : "MESH_REQUEST", text, {
          cause,
        });
      });
      return { restarted: names.length, statesReset, resetId };
    },
  };
}

interface StoredView {
  readonly state: Inspection["state"];
  readonly details: AgentDetails;
  readonly facts: StoredFacts;
}

/** The number of names for which `act` resolves to true. */
async function countOf(
  names: readonly string[],
  act: (name: string) => Promise<unknown>,
): Promise<number> {
  let count = 0;
  for (let from = 0; from < names.length; from += BATCH)
    count += (await Promise.all(names.slice(from, from + BATCH).map(act))).filter(Boolean).length;
  return count;
}
