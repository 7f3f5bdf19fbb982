import { MeshError } from "../../api/actor/errors.ts";
import type {
  Delivery,
  DeviceClock,
  DeviceHub,
  DeviceLink,
  DeviceSession,
  RemoteKind,
} from "../../api/named/devices.ts";
import type { NamedAgents } from "../../api/named/named-agents.ts";
import { bitsOf, type GrowingCapabilityTable } from "../../coordination/capability.ts";
import { sectorsOfShard } from "../../coordination/placement.ts";
import { coordinatorOf } from "../../coordination/topology.ts";
import { backOffMs } from "../../platform/back-off.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import type { ThreadContext } from "../../thread/context.ts";
import { NameTable } from "../../thread/name-table.ts";
import { checkKey, hashOf, sectorOfHash } from "../../thread/names.ts";
import { ConnectionTable } from "./connection-table.ts";
import { CapabilityGrants, checkCall } from "./grants.ts";
import { Link, type LinkOwner } from "./link.ts";
import { type DeviceRequest, OUTGOING_ITEMS } from "./protocol.ts";
import { WorkerChannel } from "./worker-channel.ts";

/** Heartbeats that a device misses before it is offline, and how often in a period that is checked. */
const MISSED_HEARTBEATS = 3;
const CHECKS_PER_HEARTBEAT = 2;
/** Attempts to get a row, and the delays between them. A full sector has to save an idle agent first. */
const BIND_ATTEMPTS = 8;
const BIND_BACK_OFF = { firstMs: 10, mostMs: 500 };

/** The dependencies of {@link LocalDevices}. */
export interface HubParts {
  readonly thread: Pick<ThreadContext, "plan" | "view">;
  readonly kinds: ReadonlyMap<string, RemoteKind>;
  /** The named rows' shared memory. */
  readonly shared: SharedArrayBuffer;
  /** Main's capability tables. */
  readonly capabilities: readonly GrowingCapabilityTable[];
  readonly named: Pick<NamedAgents, "call">;
  readonly later: Scheduler;
  readonly soon: (act: () => void) => void;
}

/**
 * Connects sessions to the rows of this node's sectors, on main. It decides who is online and passes everything else
 * on: the workers keep the messages, and send them again when a device comes back.
 */
export class LocalDevices implements DeviceHub {
  readonly kinds: ReadonlyMap<string, RemoteKind>;
  readonly heartbeatMs: number;
  readonly #parts: HubParts;
  readonly #names: NameTable;
  readonly #connections: ConnectionTable;
  readonly #grants: CapabilityGrants;
  /** By worker, from 0, and by sector. */
  readonly #channels: WorkerChannel[] = [];
  readonly #channelOfSector: WorkerChannel[] = [];
  readonly #links = new Map<string, Link>();
  readonly #linkOfRow: (Link | undefined)[];
  readonly #stopListeners = new Set<() => void>();
  readonly #owner: LinkOwner = {
    revive: (link) => this.#revive(link),
    renew: (link) => this.#goOnline(link, link.row),
    detach: (link) => this.#detach(link),
    call: (link, ...call) => this.call(link.isDetached ? undefined : link.kind, ...call),
  };
  #lastConnection = 0;
  #cancelCheck: (() => void) | undefined;
  #state: "running" | "stopping" | "stopped" = "running";

  constructor(parts: HubParts) {
    const { thread, shared, later, soon } = parts;
    const { threads, heartbeatMs, hasNodes } = thread.plan;
    const { topology } = thread.view;
    this.#parts = parts;
    this.kinds = parts.kinds;
    this.heartbeatMs = heartbeatMs;
    this.#linkOfRow = new Array(topology.agents).fill(undefined);
    this.#names = new NameTable(shared, topology);
    this.#connections = new ConnectionTable(shared, topology, threads);
    this.#grants = new CapabilityGrants(parts.capabilities, topology, hasNodes !== true);
    const facts = () => ({
      capabilities: this.#grants.table.names,
      isStopping: this.#state !== "running",
    });
    for (let worker = 1; worker < threads; worker++) {
      const channel = new WorkerChannel({ later, soon, facts });
      const { from, to } = sectorsOfShard(topology.sectors, threads - 1, worker);
      this.#channels.push(channel);
      for (let sector = from; sector < to; sector++) this.#channelOfSector[sector] = channel;
    }
  }

  get heartbeats(): number {
    return this.#connections.heartbeats.reduce((sum, count) => sum + count, 0);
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
    return [found, this.#grants.grant(found, claimed)];
  }

  async attach(
    kindName: string,
    key: string,
    claimed: readonly string[],
    session: DeviceSession,
  ): Promise<DeviceLink> {
    const [kind, capabilities] = this.admit(kindName, key, claimed);
    const name = `${kindName}:${key}`;
    const channel = this.#channelOfSector[this.#sectorOf(name)];
    const facts = { name, kind, capabilities, session, channel };
    const link = new Link(this.#owner, facts);
    const previous = this.#links.get(name);
    previous?.outbox.replace();
    previous?.detach();
    this.#links.set(name, link);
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
        if (attempt > 1) await this.#pause(backOffMs(BIND_BACK_OFF, attempt - 1));
        if (link.isDetached) break;
        if (!this.#isHere(name)) return "its sector does not run on this node now";
        const row = this.#names.rowOf(name);
        if (row < 0) channel.join(name);
        else this.#goOnline(link, row);
        if (!(await channel.applied())) return "its worker is frozen or does not answer";
        if (this.#hasRow(link)) return undefined;
        this.#goOffline(link);
      }
      if (link.isDetached) return "it has joined again, or the mesh has stopped";
      return "all rows of its sector are in use; raise maxActive";
    } finally {
      link.isBinding = false;
    }
  }

  #revive(link: Link): void {
    if (!link.isBinding && !link.isDetached) void this.#bind(link);
  }

  #goOnline(link: Link, row: number): void {
    if (link.row !== row) this.#goOffline(link);
    this.#lastConnection = (this.#lastConnection % 0x7fffffff) + 1;
    link.connection = this.#lastConnection;
    link.row = row;
    link.silentChecks = 0;
    this.#linkOfRow[row] = link;
    this.#connections.set(row, link, bitsOf(this.#grants.table, link.capabilities));
    link.channel.change(row);
  }

  #goOffline(link: Link): void {
    if (link.row < 0) return;
    if (this.#linkOfRow[link.row] === link) this.#linkOfRow[link.row] = undefined;
    this.#connections.clear(link.row, link.connection);
    link.channel.change(link.row);
    link.row = -1;
  }

  #detach(link: Link): void {
    if (link.isDetached) return;
    link.isDetached = true;
    link.outbox.close();
    this.#goOffline(link);
    this.#links.delete(link.name);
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
    if (++link.silentChecks > MISSED_HEARTBEATS * CHECKS_PER_HEARTBEAT) this.#goOffline(link);
    else if (!this.#hasRow(link)) {
      this.#goOffline(link);
      this.#revive(link);
    }
  }

  /** A call of a named agent by a device of the kind `caller`, which is undefined once the device is detached. */
  async call(
    caller: RemoteKind | undefined,
    ...[kind, key, action, args, { timeoutMs } = {}]: Parameters<DeviceLink["call"]>
  ): Promise<unknown> {
    if (caller === undefined) throw unavailable("the caller", "it is no longer joined");
    // The first colon ends the kind.
    checkCall(caller, kind.split(":")[0], this.kinds);
    const options = timeoutMs === undefined ? {} : { timeoutMs };
    return this.#parts.named.call(`${kind}:${key}`, action, args, options);
  }

  /** Carries out a worker's request. */
  async serve(request: DeviceRequest): Promise<unknown> {
    if (request.devices === "poll") return this.#channels[request.thread - 1].poll(request.isFirst);
    const { messages } = request;
    for (let at = 0; at < messages.length; at += OUTGOING_ITEMS) {
      const link = this.#linkOfRow[messages[at] as number];
      // Otherwise the worker is about to learn of the change, and sends the message again then.
      if (link === undefined || link.connection !== messages[at + 1]) continue;
      const [message, prepareAtMs] = [messages[at + 2], messages[at + 3] as number];
      if (prepareAtMs === 0) link.outbox.send(message as Delivery | string);
      else link.outbox.send({ ...(message as Delivery), prepareAtMs });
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

  /** The mesh drains, and must not wait for devices that are offline. */
  beginStop(): void {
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
    return sectorOfHash(hashOf(name), this.#parts.thread.view.topology.sectors);
  }

  #isHere(name: string): boolean {
    const { topology, placement } = this.#parts.thread.view;
    return placement[coordinatorOf(topology, this.#sectorOf(name))] !== 0;
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#parts.later(delayMs, resolve));
  }
}

/** The error for an attach that may succeed later. */
export function unavailable(name: string, why: string): MeshError {
  return new MeshError("MESH_DEVICE_UNAVAILABLE", `${name} cannot be served: ${why}`);
}
