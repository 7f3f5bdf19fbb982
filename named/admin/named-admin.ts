import { randomUUID } from "node:crypto";
import { MAX_STATE_TEXT, printed } from "../../actors/inspection/printed.ts";
import type { StatusReader } from "../../actors/inspection/status.ts";
import { coordinatorOfName, isName, rowAddressOf, rowIn } from "../../actors/thread/addresses.ts";
import type { ThreadView } from "../../actors/thread/memory.ts";
import { checkKey, sectorOfName } from "../../actors/thread/names.ts";
import { thrownMessage } from "../../api/actor/error-details.ts";
import { InvalidOptionError, MeshError, UnknownActorError } from "../../api/actor/errors.ts";
import type { Answer } from "../../api/actor/result.ts";
import type { Inspection } from "../../api/mesh/mesh-api.ts";
import type { ActorAccess } from "../../api/mesh/mesh-services.ts";
import { agentOf, type Call, resultOf } from "../../api/named/call.ts";
import type { DeviceClock } from "../../api/named/devices.ts";
import { keyOfName, kindOfName } from "../../api/named/name.ts";
import type { AgentDetails, StoredFacts } from "../../api/named/named-agents.ts";
import type { Incident } from "../../api/services/incident-api.ts";
import type { RestartOptions, RestartResult } from "../../api/services/restart-api.ts";
import type { Why } from "../../api/services/why-api.ts";
import { setNewest } from "../../coordination/primitives/bounded-map.ts";
import { addressOf, sectorAddress } from "../../coordination/topology/address.ts";
import { impedanceClassName } from "../../coordination/topology/impedance-class.ts";
import { isNamedRow, namedRowsOf } from "../../coordination/topology/topology.ts";
import { restartOrder } from "../../supervisors/healing/admin-actions.ts";
import { NOT_LOADED } from "../activation.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { RESET, UNDO_RESET } from "../calls/protocol.ts";
import { outlineIn } from "../calls/stubs.ts";
import type { NamedClient } from "../client.ts";
import { readHead, withBody } from "../state/record.ts";
import { StateCodec } from "../state/state-codec.ts";
import { KEEP_ROWS } from "../stores/row-writes.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import { MAX_RESETS } from "../turns/state-resets.ts";
import { detailsOf } from "./agent-details.ts";

/** Agents of a kind that are restarted at once. */
const BATCH = 256;

/** The dependencies of {@link namedAdmin}. */
export interface NamedAdminParts {
  readonly view: ThreadView;
  readonly client: NamedClient;
  /** Only in a mesh with remote kinds. */
  readonly devices?: { clockOf(name: string): DeviceClock | undefined } | undefined;
  /** The same actions by the addresses of rows. */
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
  /** The agents of the latest resets, by reset id. */
  const resets = new Map<string, readonly string[]>();

  async function undo(address: string, resetId: string): Promise<RestartResult> {
    const isMeant = (name: string): boolean => [name, `${kindOfName(name)}:*`].includes(address);
    const names = resets.get(resetId)?.filter(isMeant) ?? [];
    const restored = await countOf(names, (name) => send([name, UNDO_RESET, resetId]));
    if (restored > 0 && restored === names.length)
      return { restarted: restored, statesRestored: restored };
    throw new MeshError(
      "MESH_NO_RESET",
      `restore: no states of ${JSON.stringify(resetId)} are kept for ${address}: the id is wrong, or the ` +
        `copies are gone. ${restored} states were restored; use a backup for the rest`,
    );
  }

  /** The active agents of `kind:*`, or the one agent of a name. */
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

  async function send(call: Call): Promise<boolean> {
    const target = coordinatorOfName(view.topology, agentOf(call));
    const options = { timeoutMs: CALL_TIMEOUT_MS, priority: 2 } as const;
    const answer = (await rows.ask(target, call, options)) as Answer;
    if (answer.state === 0) {
      const text = `${agentOf(call)} did not answer within ${CALL_TIMEOUT_MS} ms, and may be unchanged; see what it waits for with why, and retry`;
      throw new MeshError("MESH_TIMEOUT", text);
    }
    return resultOf(answer, call) === true;
  }

  /** The name that an address stands for; undefined outside the named rows. Throws for an unused row or a bad key. */
  function nameAt(address: string): string | undefined {
    if (isName(view, address)) {
      checkKey(keyOfName(address));
      return address;
    }
    const row = rowIn(view, address);
    if (row < 0 || !isNamedRow(view.topology, row)) return undefined;
    const name = client.nameOf(row);
    if (name !== undefined) return name;
    throw new UnknownActorError(address, "an agent: this is an unused row for named agents");
  }

  /** Undefined unless the agent had the same row before and after the look. */
  async function atRow<T>(name: string, look: (row: string) => Promise<T>): Promise<T | undefined> {
    const row = rowIn(view, name);
    if (row < 0) return undefined;
    const found = await look(addressOf(view.topology, row));
    return rowIn(view, name) === row ? found : undefined;
  }

  /** An agent without a row has no measurements. */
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
        reliabilityScore: 1,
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
    const { version, revision, dueMs, isBodyInStore, stateAt } = readHead(record);
    const body = isBodyInStore ? await store.loadBody(name, revision) : undefined;
    const whole = body === undefined ? Buffer.from(record) : withBody(record, body);
    const bytes = whole.subarray(stateAt);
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

  /** Throws MESH_UNKNOWN_KIND. */
  function missing(name: string): MeshError {
    const { remote } = outlineIn(client.kinds, kindOfName(name));
    if (keyOfName(name) === "*")
      return new InvalidOptionError("address", name, "one agent; `agents` lists those of a kind");
    if (remote)
      return new UnknownActorError(
        name,
        "a device that has joined, and has not been away for idleMs",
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
      const name = nameAt(address);
      if (name === undefined) return rows.inspect(address);
      const live = await atRow(name, (row) => rows.inspect(row));
      const found = live ?? unloaded(name);
      const named = { kind: kindOfName(name), key: keyOfName(name), active: live !== undefined };
      const isLoaded =
        live !== undefined && !("value" in live.state && live.state.value === NOT_LOADED);
      // While the store is down, the row still shows what the agent waits for.
      const unread = (error: unknown): Partial<StoredView> => {
        if (live === undefined) throw error;
        return { state: { unavailable: thrownMessage(error, 500) } };
      };
      const stored = isLoaded ? undefined : await read(name).catch(unread);
      if (live === undefined && stored === undefined) throw missing(name);
      // A suspended run has a scheduled call, and its worker keeps its progress.
      const asksWorker = isLoaded ? "value" in found.state : stored?.facts?.dueMs !== undefined;
      const details = { ...stored?.details, ...(asksWorker && (await client.details(name))) };
      // Clusters and leads say nothing about an agent that takes any free row.
      const { cluster, sector, lead, coordinator, ...own } = found;
      const clock = devices?.clockOf(name);
      return {
        ...own,
        address: name,
        incidents: incidentsOf(name),
        ...(clock && { clock }),
        state: isRemote(name)
          ? { unavailable: "it is on the device" }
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
      if (order.verb === "undo-restart") return undo(name, order.restore);
      const names = await selected(name);
      const restarted = await countOf(names, (each) => restartRow(each));
      if (order.verb !== "restart" || names.length === 0 || isRemote(name)) return { restarted };
      const resetId = `reset-${randomUUID().slice(0, 13)}`;
      setNewest(resets, resetId, names, MAX_RESETS);
      const statesReset = await countOf(names, (each) => send([each, RESET, resetId])).catch(
        (cause) => {
          const text = `${thrownMessage(cause, 500)}; the reset id is ${resetId}`;
          throw new MeshError(cause instanceof MeshError ? cause.code : "MESH_REQUEST", text, {
            cause,
          });
        },
      );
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
  act: (name: string) => Promise<boolean>,
): Promise<number> {
  let count = 0;
  for (let from = 0; from < names.length; from += BATCH)
    count += (await Promise.all(names.slice(from, from + BATCH).map(act))).filter(Boolean).length;
  return count;
}
