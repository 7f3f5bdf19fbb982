import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { NameTable } from "../../../../actors/thread/name-table.ts";
import { checkKey, sectorOfName } from "../../../../actors/thread/names.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type {
  Delivery,
  DeviceClock,
  DeviceHub,
  DeviceLink,
  DeviceSession,
  RemoteKind,
} from "../../../../base/api/named/devices.ts";
import {
  bitsOf,
  type GrowingCapabilityTable,
} from "../../../../base/coordination/registry/capability.ts";
import { sectorsOfWorker } from "../../../../base/coordination/topology/placement.ts";
import { coordinatorOf } from "../../../../base/coordination/topology/topology.ts";
import { backOffMs } from "../../../../base/platform/back-off.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import { ErrorAudience } from "../../../named/access/error-audience.ts";
import { ErrorLog } from "../../../named/access/error-log.ts";
import { restoreBuffers } from "../../../named/remote/buffers.ts";
import { ConnectionTable } from "../../../named/remote/connection-table.ts";
import {
  type DeviceRequest,
  type Members,
  OUTGOING_ITEMS,
} from "../../../named/remote/protocol.ts";
import { unavailable } from "../refusal.ts";
import { type DeviceCall, type DeviceCallsPorts, deviceCalls } from "./device-calls.ts";
import { capabilityGrants, type Grant } from "./grants.ts";
import { Link } from "./link.ts";
import { PlannedActs } from "./planned-acts.ts";
import { Twins } from "./twins.ts";
import { limitedWarnings, type Warn } from "./warnings.ts";
import { WorkerChannel } from "./worker-channel.ts";

/** Heartbeats that a device misses before it is offline, and how often in a period that is checked. */
const MISSED_HEARTBEATS = 3;
const CHECKS_PER_HEARTBEAT = 2;
/** Attempts to get a row, and the delays between them. A full sector has to save an idle agent first. */
const BIND_ATTEMPTS = 8;
const BIND_BACK_OFF = { firstMs: 10, mostMs: 500 };

/** The dependencies of {@link LocalDevices}. */
export interface HubParts extends Pick<DeviceCallsPorts, "kinds" | "named" | "later"> {
  readonly thread: Pick<ThreadContext, "plan" | "view" | "ports">;
  /** The named rows' shared memory. */
  readonly shared: SharedArrayBuffer;
  /** Main's capability tables. */
  readonly capabilities: readonly GrowingCapabilityTable[];
  readonly soon: (act: () => void) => void;
}

/**
 * Connects sessions to the rows of this node's sectors, on main. It decides who is online and passes everything else
 * on: the workers keep the messages, and send them again when a device comes back.
 */
export class LocalDevices implements DeviceHub {
  readonly kinds: ReadonlyMap<string, RemoteKind>;
  readonly heartbeatMs: number;
  /** The largest answer that a worker can pass on, bytes. */
  readonly maxPayloadBytes: number;
  readonly twins: Twins;
  readonly plannedActs: PlannedActs;
  readonly warn: Warn;
  /** Gets the name of an offline device that has a message, if its kind `joinsWhenCalled`. */
  onCalled: (name: string) => void = () => {};
  readonly call: DeviceCall;
  readonly #parts: HubParts;
  readonly #names: NameTable;
  readonly #connections: ConnectionTable;
  readonly #grant: Grant;
  /** By worker, from 0, and by sector. */
  readonly #channels: WorkerChannel[] = [];
  readonly #channelOfSector: WorkerChannel[] = [];
  readonly #links = new Map<string, Link>();
  readonly #linkOfRow: (Link | undefined)[];
  readonly #stopListeners = new Set<() => void>();
  /** By kind: the members that have changed since the start. */
  #members = new Map<string, Members>();
  #lastConnection = 0;
  #cancelCheck: (() => void) | undefined;
  #state: "running" | "stopping" | "stopped" = "running";

  constructor(parts: HubParts) {
    const { thread, shared, later, soon } = parts;
    const { threads, heartbeatMs, hasNodes } = thread.plan;
    const { topology } = thread.view;
    this.#parts = parts;
    this.kinds = parts.kinds;
    this.warn = limitedWarnings(thread.ports);
    this.plannedActs = new PlannedActs(thread.ports.clock);
    this.twins = new Twins(parts.named, this.warn);
    const errors = new ErrorAudience(new ErrorLog(thread.ports), true);
    this.call = deviceCalls({ ...parts, view: thread.view, errors });
    this.heartbeatMs = heartbeatMs;
    this.maxPayloadBytes = thread.plan.maxPayloadBytes;
    this.#linkOfRow = new Array(topology.agents).fill(undefined);
    this.#names = new NameTable(shared, topology);
    this.#connections = new ConnectionTable(shared, topology, threads);
    this.#grant = capabilityGrants(parts.capabilities, topology, hasNodes !== true);
    const facts = () => ({
      capabilities: parts.capabilities[0].names,
      isStopping: this.#state !== "running",
    });
    for (let worker = 1; worker < threads; worker++) {
      const channel = new WorkerChannel({ later, soon, facts });
      const { from, to } = sectorsOfWorker(topology.sectors, threads - 1, worker);
      this.#channels.push(channel);
      for (let sector = from; sector < to; sector++) this.#channelOfSector[sector] = channel;
    }
  }

  get heartbeats(): number {
    return this.#connections.heartbeats.reduce((sum, count) => sum + count, 0);
  }

  /** While the mesh stops: the messages that wait for offline devices until the next start. */
  get deferredMessages(): number {
    return this.#connections.deferred.reduce((sum, count) => sum + count, 0);
  }

  /** The kind, and the capabilities that a device of it gets. Throws as {@link attach} rejects. */
  admit(kind: string, key: string, claimed: readonly string[]): [RemoteKind, string[]] {
    const found = this.kinds.get(kind);
    if (found === undefined) {
      const text = `kind: expected a remote kind (${[...this.kinds.keys()].join(", ")}), got ${JSON.stringify(kind)}`;
      throw new MeshError("MESH_UNKNOWN_KIND", text);
    }
    checkKey(key);
    if (this.#state === "stopped") throw unavailable(`${kind}:${key}`, "the mesh has stopped");
    return [found, this.#grant(found, claimed, this.warn)];
  }

  /**
   * `joinedMs` is when the device joined, by this node's clock. After a sector has moved, every node attaches its
   * connections again, in any order, including one that its device has abandoned. So the one that joined last gets the name.
   */
  async attach(
    kindName: string,
    key: string,
    claimed: readonly string[],
    session: DeviceSession,
    joinedMs = 0,
  ): Promise<DeviceLink> {
    const name = `${kindName}:${key}`;
    const previous = this.#links.get(name);
    if (previous !== undefined && joinedMs < previous.joinedMs) {
      session.replaced();
      throw unavailable(name, "it has joined again");
    }
    const [kind, capabilities] = this.admit(kindName, key, claimed);
    const channel = this.#channelOfSector[this.#sectorOf(name)];
    const link = new Link(this, { name, kind, capabilities, session, channel, joinedMs });
    this.#links.set(name, link);
    previous?.outbox.replace();
    previous?.detach();
    this.#scheduleCheck();
    const problem = await this.#bind(link);
    if (problem !== undefined) {
      link.detach();
      throw unavailable(name, problem);
    }
    this.#parts.soon(() => link.outbox.open());
    return link;
  }

  /** Gives a link its agent's row and puts it online. Resolves to the reason if that fails. */
  async #bind(link: Link): Promise<string | undefined> {
    const { name, channel } = link;
    link.isBinding = true;
    try {
      for (let attempt = 0; attempt < BIND_ATTEMPTS; attempt++) {
        if (attempt > 1) await pauseOn(this.#parts.later, backOffMs(BIND_BACK_OFF, attempt - 1));
        if (link.isDetached) break;
        if (!this.isHere(name)) return "its sector does not run on this node now";
        const row = this.#names.rowOf(name);
        if (row < 0) channel.join(name);
        else this.goOnline(link, row);
        if (!(await channel.applied())) return "its worker is frozen or does not answer";
        if (this.#hasRow(link)) return void this.twins.online(link.kind, name);
        this.#goOffline(link);
      }
      if (link.isDetached) return "it has joined again, or the mesh has stopped";
      return "all rows of its sector are in use; raise maxActive";
    } finally {
      link.isBinding = false;
    }
  }

  /** Gives an offline agent of this node a row, so that it is listed. Resolves when its worker has tried. */
  async ensureRow(name: string): Promise<void> {
    if (this.#state !== "running" || this.#names.rowOf(name) >= 0) return;
    const channel = this.#channelOfSector[this.#sectorOf(name)];
    channel.join(name);
    await channel.applied();
  }

  /** Gives a row to each service of this node that has none yet, as after a takeover. Resolves like `ensureRow`. */
  async ensureServiceRows(): Promise<void> {
    const names = [...this.#parts.kinds].flatMap(([kind, { http }]) =>
      Object.keys(http?.members ?? {}).map((key) => `${kind}:${key}`),
    );
    await Promise.all(
      names.filter((name) => this.isHere(name)).map((name) => this.ensureRow(name)),
    );
  }

  /** Tells the workers the new members of these kinds. Resolves when they know, or take too long. */
  async setMembers(members: ReadonlyMap<string, Members>): Promise<void> {
    this.#members = new Map([...this.#members, ...members]);
    for (const channel of this.#channels) channel.setMembers(this.#members);
    await Promise.all(this.#channels.map((channel) => channel.applied()));
  }

  /** Records the last error of an agent of this node, for listings. */
  async noteError(name: string, text: string): Promise<void> {
    const { view, ports } = this.#parts.thread;
    await this.ensureRow(name);
    view.lastErrors.set(this.#names.rowOf(name), text, ports.clock.nowMs());
  }

  /** Puts a link that has lost its row online again. */
  revive(link: Link): void {
    if (!link.isBinding && !link.isDetached) void this.#bind(link);
  }

  /** Gives a link a new connection number, which makes the worker send its open messages again. */
  goOnline(link: Link, row: number): void {
    if (link.row !== row) this.#goOffline(link);
    this.#lastConnection = (this.#lastConnection % 0x7fffffff) + 1;
    link.connection = this.#lastConnection;
    link.row = row;
    link.silentChecks = 0;
    this.#linkOfRow[row] = link;
    this.#connections.set(row, link, bitsOf(this.#parts.capabilities[0], link.capabilities));
    link.channel.change(row);
  }

  #goOffline(link: Link): void {
    if (link.row < 0) return;
    if (this.#linkOfRow[link.row] === link) this.#linkOfRow[link.row] = undefined;
    this.#connections.clear(link.row, link.connection);
    link.channel.change(link.row);
    link.row = -1;
  }

  detach(link: Link): void {
    if (link.isDetached) return;
    link.isDetached = true;
    link.outbox.close();
    this.#goOffline(link);
    // A device that has replaced its connection was never offline.
    if (this.#links.get(link.name) !== link) return;
    this.#links.delete(link.name);
    this.twins.offline(link.name, !this.isHere(link.name));
  }

  /** A worker may unload an agent just before it learns that it is online, and a sector that returns starts empty. */
  #hasRow({ row, hash }: Link): boolean {
    return row >= 0 && this.#names.hashAt(row) === hash && this.#names.kindOf(row) >= 0;
  }

  #scheduleCheck(): void {
    this.#cancelCheck ??= this.#parts.later(this.heartbeatMs / CHECKS_PER_HEARTBEAT, () => {
      this.#cancelCheck = undefined;
      for (const link of this.#links.values()) this.#check(link);
      if (this.#links.size > 0) this.#scheduleCheck();
    });
  }

  /** Checks are counted, not timed, so a pause of this thread is not taken for the devices' silence. */
  #check(link: Link): void {
    if (link.row < 0 || link.isBinding) return;
    if (++link.silentChecks > MISSED_HEARTBEATS * CHECKS_PER_HEARTBEAT) {
      this.#goOffline(link);
      this.twins.offline(link.name, !this.isHere(link.name));
    } else if (!this.#hasRow(link)) {
      this.#goOffline(link);
      this.revive(link);
    }
  }

  /** Carries out a worker's request. */
  async serve(request: DeviceRequest): Promise<unknown> {
    if (request.type === "poll devices")
      return this.#channels[request.thread - 1].poll(request.isFirst);
    const { messages } = request;
    restoreBuffers(request.buffers);
    for (let at = 0; at < messages.length; at += OUTGOING_ITEMS) {
      if (messages[at + 1] === 0) this.onCalled(messages[at + 2] as string);
      const link = this.#linkOfRow[messages[at] as number];
      // Otherwise the worker is about to learn of the change, and sends the message again then.
      if (link === undefined || link.connection !== messages[at + 1]) continue;
      const [message, prepareAtMs] = [messages[at + 2], messages[at + 3] as number];
      if (prepareAtMs === 0) this.plannedActs.send(link, message as Delivery | string);
      else {
        // A literal, because spreading an object from another thread is slow.
        const { id, action, args, payload, act, atMs, untilMs, urgent, isShared } =
          message as Delivery;
        this.plannedActs.send(link, {
          id,
          action,
          args,
          payload,
          act,
          atMs,
          untilMs,
          urgent,
          isShared,
          prepareAtMs,
        });
      }
    }
    return undefined;
  }

  /** The estimate of a device's clock, while it is attached. */
  clockOf(name: string): DeviceClock | undefined {
    const link = this.#links.get(name);
    return link?.outbox.isOpen === true ? link.session.clock() : undefined;
  }

  onStop(listener: () => void): () => void {
    this.#stopListeners.add(listener);
    return () => this.#stopListeners.delete(listener);
  }

  /** The mesh is about to drain, and must not wait for devices that are offline. Call it while it accepts calls. */
  beginStop(): void {
    this.twins.close(this.#parts.thread.plan.hasNodes === true);
    this.#state = "stopping";
    for (const channel of this.#channels) channel.wake();
  }

  /** Detaches all devices. */
  close(): void {
    this.#state = "stopped";
    for (const listener of this.#stopListeners) listener();
    for (const link of this.#links.values()) link.detach();
    for (const channel of this.#channels) channel.close();
    this.#cancelCheck?.();
  }

  #sectorOf(name: string): number {
    return sectorOfName(name, this.#parts.thread.view.topology.sectors);
  }

  /** Whether this node runs the agent's sector. */
  isHere(name: string): boolean {
    const { topology, placement } = this.#parts.thread.view;
    return placement[coordinatorOf(topology, this.#sectorOf(name))] !== 0;
  }
}
