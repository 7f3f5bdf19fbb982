import { hashOf } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../api/actor/error-details.ts";
import type { Log } from "../../../api/actor/ports.ts";
import type { RemoteKind } from "../../../api/named/devices.ts";
import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import type { Enrolment } from "../../../named/groups/kind-selections.ts";
import { HttpPool } from "../../../platform/http/http-pool.ts";
import { LoopBatches } from "../../../platform/loop-batches.ts";
import { Deferred, withinMs } from "../../../platform/promises.ts";
import type { LocalDevices } from "../hub/hub.ts";
import type { TagRegistry } from "../tags.ts";
import { ServiceHealth, type ServiceState } from "./health.ts";
import { isSuccess } from "./messages.ts";
import { type Member, readMembers } from "./options.ts";
import { ServiceSession, type SessionPorts } from "./session.ts";

/** How soon a service is probed after its sector has come to this node, ms. */
const TICK_MS = 1000;
/** The time between the first probes of two members, ms. A probe that waits for this thread overstates the latency. */
const FIRST_PROBE_MS = 3;
/** Probes that are all due at once begin in at most this many turns of the event loop. */
const TURNS_PER_ROUND = 200;
/** How long the start of a mesh waits for the first probes, ms. */
const START_MS = 2000;
/** How long the stop of a mesh waits for the records of sent requests, ms. */
const STOP_MS = 5000;
/** How long a probe's idle connection is kept, unless its server announces a time, ms. Many servers close it after 5 s. */
const KEEP_ALIVE_MS = 4000;
const NO_KEYS: ReadonlySet<string> = new Set();

/** The dependencies of {@link ServiceBridge}. */
export interface ServiceBridgePorts
  extends Pick<SessionPorts, "clock" | "later" | "readSent" | "isRestored"> {
  readonly tags: TagRegistry;
  readonly log: Log;
}

/** One member on this node. */
interface Service {
  readonly name: string;
  readonly member: Member;
  readonly health: ServiceHealth;
  readonly session: ServiceSession;
  /** Resolves when its first probe has ended. */
  readonly probed: Deferred<void>;
  /** Set while it is being attached. */
  attaching: Promise<void> | undefined;
}

/** The services of one kind. A node probes and serves those of its own sectors. */
export class ServiceBridge {
  readonly enrolment: Enrolment;
  readonly #hub: LocalDevices;
  readonly #kind: RemoteKind;
  readonly #ports: ServiceBridgePorts;
  readonly #pools: { readonly pool: HttpPool; readonly postPool: HttpPool };
  readonly #services: Service[];
  readonly #keysByClass = new Map<string | undefined, Set<string>>();
  #tags: "unstored" | "storing" | "stored" = "unstored";
  #cancelTick: (() => void) | undefined;
  #isClosed = false;

  constructor(hub: LocalDevices, kind: RemoteKind, ports: ServiceBridgePorts) {
    this.#hub = hub;
    this.#kind = kind;
    this.#ports = ports;
    // Each service limits its own connections. With a limit for the origin, hung ones would take those of their neighbours.
    const { heartbeatMs, maxPayloadBytes } = hub;
    const bounds = { maxResponseBytes: maxPayloadBytes, carriesResult: isSuccess };
    this.#pools = {
      pool: new HttpPool({ ...bounds, keepAliveMs: KEEP_ALIVE_MS }),
      // A server may close a kept connection just as a POST is written, and nothing then shows whether that has run.
      postPool: new HttpPool({ ...bounds, keepAliveMs: 0 }),
    };
    const members = readMembers(kind.name, kind);
    const spreadMs = Math.min(heartbeatMs, members.length * FIRST_PROBE_MS);
    const batches = new LoopBatches(Math.ceil(members.length / TURNS_PER_ROUND));
    const shared = {
      ...ports,
      ...this.#pools,
      batches,
      heartbeatMs,
      spreadMs,
      idleMs: kind.idleMs,
    };
    this.#services = members.map((member) => this.#serviceOf(member, shared));
    const valid = new Set(this.#services.map(({ name }) => name));
    const removed = { has: (name: string) => !valid.has(name), size: Number.POSITIVE_INFINITY };
    this.enrolment = { valid, removed };
    for (const { member } of this.#services)
      getOrCreate(this.#keysByClass, member.impedanceClass, () => new Set()).add(member.key);
    hub.onStop(() => this.#close());
  }

  /** Resolves when each service has a row, and those that answer promptly are up. */
  async open(): Promise<void> {
    await Promise.all([this.#pools.pool.prepare(), this.#storeTags()]);
    if (this.#isClosed) return;
    this.#tick();
    const here = this.#services.filter(({ name }) => this.#hub.isHere(name));
    const probed = Promise.all(here.map((service) => service.probed.promise));
    await withinMs(probed, START_MS, this.#ports.later);
    await Promise.all(here.map(({ name, attaching }) => attaching ?? this.#hub.ensureRow(name)));
  }

  /** After the stop: resolves when the records of sent requests are up to date, or the store takes too long. */
  async settled(): Promise<void> {
    const writes = Promise.all(this.#services.map(({ session }) => session.settled));
    await withinMs(writes, STOP_MS, this.#ports.later);
  }

  /** The keys of the members that have this impedance class. */
  membersOfClass(impedanceClass: string): ReadonlySet<string> {
    return this.#keysByClass.get(impedanceClass) ?? NO_KEYS;
  }

  #serviceOf(member: Member, ports: SessionPorts): Service {
    const name = `${this.#kind.name}:${member.key}`;
    const phase = hashOf(name) / 2 ** 32;
    const health = new ServiceHealth(member, ports, phase, (before) =>
      this.#onProbed(service, before),
    );
    const session = new ServiceSession(name, member, health, ports);
    const probed = new Deferred<void>();
    const service: Service = { name, member, health, session, probed, attaching: undefined };
    return service;
  }

  #onProbed(service: Service, before: ServiceState): void {
    const { name, health, session } = service;
    const { state, failure: reason } = health;
    if (state === "down" && before !== "down")
      this.#ports.log.warn({ service: name, reason }, "a service is down");
    // The twin may have last heard `online` from an earlier process or another node.
    if (state === "down" && before === "unknown")
      void this.#hub.twins.tell(this.#kind, name, "offline");
    if (state === "up" && before === "down")
      this.#ports.log.info({ service: name }, "a service is up again");
    if (reason !== undefined) void this.#hub.noteError(name, reason);
    this.#serve(service);
    if (state === "up") session.retryHeld();
    service.probed.resolve();
  }

  #serve(service: Service): void {
    const { name, health, session } = service;
    if (this.#isClosed || !this.#hub.isHere(name)) {
      session.detach();
      health.stop();
      return;
    }
    health.start();
    if (health.state !== "up") {
      session.detach();
      void this.#hub.ensureRow(name);
    } else if (session.link !== undefined) session.link.heartbeat(health.latencyMs, Number.NaN, 0);
    else service.attaching ??= this.#attach(service);
  }

  /** If it fails, the next tick tries again. */
  async #attach(service: Service): Promise<void> {
    const { name, member, session } = service;
    try {
      const { key, capabilities } = member;
      session.link = await this.#hub.attach(this.#kind.name, key, capabilities, session);
      this.#serve(service);
    } catch (error) {
      const fields = { service: name, error: thrownMessage(error, 500) };
      if (!this.#isClosed) this.#hub.warn(fields, "a service is up, but cannot be used yet");
    }
    service.attaching = undefined;
  }

  /** Keeps the tags that an operator has set. If it fails, the next tick tries again. */
  async #storeTags(): Promise<void> {
    this.#tags = "storing";
    try {
      await this.#ports.tags.replaceAll(this.#kind.name, (stored) => {
        const tagged = this.#services.map(({ member: { key, tags } }) => {
          return [key, { own: tags, operator: stored.get(key)?.operator ?? {} }] as const;
        });
        return new Map(tagged);
      });
      this.#tags = "stored";
    } catch (error) {
      this.#tags = "unstored";
      const fields = { error: thrownMessage(error, 500) };
      if (!this.#isClosed) this.#hub.warn(fields, "the tags of services cannot be stored yet");
    }
  }

  #tick(): void {
    if (this.#tags === "unstored") void this.#storeTags();
    for (const service of this.#services) this.#serve(service);
    const delayMs = Math.min(TICK_MS, this.#hub.heartbeatMs);
    this.#cancelTick = this.#ports.later(delayMs, () => this.#tick());
  }

  #close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
    for (const { health, session, probed } of this.#services) {
      session.close();
      health.stop();
      probed.resolve();
    }
    for (const pool of Object.values(this.#pools)) void pool.close();
  }
}
