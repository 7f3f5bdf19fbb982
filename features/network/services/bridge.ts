import { isDeepStrictEqual } from "node:util";
import { hashOf } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import type { RemoteKind } from "../../../base/api/named/devices.ts";
import type { MemberChanges, ServiceState } from "../../../base/api/named/services.ts";
import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { HttpPool } from "../../../base/platform/http/http-pool.ts";
import { prepareProbe } from "../../../base/platform/http/http-probe.ts";
import { LoopBatches } from "../../../base/platform/loop-batches.ts";
import { Deferred, withinMs } from "../../../base/platform/promises.ts";
import type { CommandEnd } from "../../../base/platform/run-command.ts";
import { refuseVariables } from "../../../base/platform/variable-hint.ts";
import type { Enrolment } from "../../named/groups/kind-selections.ts";
import type { LocalDevices } from "../devices/hub/hub.ts";
import type { TagRegistry } from "../devices/tags.ts";
import { CLOSED_AT_ONCE, type HealthPorts, ServiceHealth } from "./health.ts";
import { KindSupervisor, type KindSupervisorPorts } from "./kind-supervisor.ts";
import type { MemberSource } from "./member-source.ts";
import { isSuccess } from "./messages.ts";
import { type Member, readMembers } from "./options.ts";
import { restartCommandOf, warnOfMissingPrograms } from "./restart-command.ts";
import { ServiceSession, type SessionPorts } from "./session.ts";
import {
  type RestartSettings,
  SupervisedService,
  type SupervisionPorts,
} from "./supervised-service.ts";
import { Workload } from "./workload.ts";

/** How soon a service is probed after its sector has come to this node, and how often restarts are considered, ms. */
export const TICK_MS = 1000;
/** The time between the first probes of two members, ms. A probe that waits for this thread overstates the latency. */
const FIRST_PROBE_MS = 3;
/** Waking the thread costs about as much as a probe, so this many share a wakeup. More would overstate the latency. */
const PROBES_PER_SLOT = 4;
/** Moving a probe into a slot delays it by at most half a slot, which must be a small part of a heartbeat. */
const MIN_SLOTS = 32;
/** Probes that are all due at once begin in at most this many turns of the event loop. */
const TURNS_PER_ROUND = 200;
/** How long the start of a mesh waits for the first probes, ms. */
export const START_MS = 2000;
/** How long the stop of a mesh waits for the records of sent requests and of outages, ms. */
export const STOP_MS = 5000;
const NO_KEYS: ReadonlySet<string> = new Set();

/** The dependencies of {@link ServiceBridge}. */
export interface ServiceBridgePorts
  extends Pick<SessionPorts, "later" | "readSent" | "isRestored">,
    Omit<KindSupervisorPorts, "memberCount">,
    SupervisionPorts {
  readonly tags: TagRegistry;
  /** Runs a restart command. Never rejects. */
  readonly run: (command: readonly string[]) => Promise<CommandEnd>;
}

/** One member on this node. */
interface Service {
  readonly name: string;
  readonly health: ServiceHealth;
  readonly session: ServiceSession;
  /** Resolves when its first probe has ended. */
  readonly probed: Deferred<void>;
  /** Set while it is being attached. */
  attaching: Promise<void> | undefined;
  /** The capabilities with which it was last attached. */
  attachedWith: readonly string[] | undefined;
  hasAdvisedExpect: boolean;
}

/** The services of one kind. A node probes, serves and supervises those of its own sectors. */
export class ServiceBridge implements MemberSource {
  /** Replaced at each change of the members. */
  enrolment!: Enrolment;
  readonly supervisor: KindSupervisor;
  readonly #hub: LocalDevices;
  readonly #kind: RemoteKind;
  readonly #ports: ServiceBridgePorts;
  readonly #servicePorts: HealthPorts & SessionPorts;
  readonly #pools: { readonly verifying: HttpPool; readonly insecure: HttpPool };
  /** By name. */
  readonly #services = new Map<string, Service>();
  /** By URL. */
  #workloads = new Map<string, Workload>();
  #keysByClass = new Map<string | undefined, Set<string>>();
  /** The members that have been warned of bytes in JSON. */
  #tags: "unstored" | "storing" | "stored" = "unstored";
  #cancelTick: (() => void) | undefined;
  #isClosed = false;

  constructor(hub: LocalDevices, kind: RemoteKind, ports: ServiceBridgePorts) {
    this.#hub = hub;
    this.#kind = kind;
    this.#ports = ports;
    const { heartbeatMs, maxPayloadBytes: maxResponseBytes } = hub;
    // Each service limits its own connections. With a limit for the origin, hung ones would take those of their neighbours.
    // A server may close a kept connection just as a POST is written, and nothing then shows whether that has run.
    const bounds = { maxResponseBytes, carriesResult: isSuccess, keepAliveMs: 0 };
    this.#pools = {
      verifying: new HttpPool(bounds),
      insecure: new HttpPool({ ...bounds, insecure: true }),
    };
    const poolOf = ({ insecure }: Pick<Member, "insecure">): HttpPool =>
      insecure ? this.#pools.insecure : this.#pools.verifying;
    const members = readMembers(kind.name, kind);
    this.#servicePorts = {
      ...ports,
      poolOf,
      prepareProbe: (target) => prepareProbe(target, poolOf(target), ports.clock),
      batches: new LoopBatches(Math.max(1, Math.ceil(members.length / TURNS_PER_ROUND))),
      heartbeatMs,
      spreadMs: Math.min(heartbeatMs, members.length * FIRST_PROBE_MS),
      slotMs: heartbeatMs / Math.max(MIN_SLOTS, Math.ceil(members.length / PROBES_PER_SLOT)),
      idleMs: kind.idleMs,
    };
    const memberCount = (): number => this.#services.size;
    this.supervisor = new KindSupervisor(kind.name, { ...ports, memberCount });
    this.setMembers(members);
    hub.onStop(() => this.#close());
  }

  /** Resolves when each service has a row, and those that answer promptly are up. */
  async open(): Promise<void> {
    await Promise.all([this.#pools.verifying.prepare(), this.#storeTags()]);
    if (this.#isClosed) return;
    this.#tick();
    await this.#untilProbed([...this.#services.values()]);
  }

  /** After {@link setMembers}: resolves when the new members are as ready as after {@link open}. */
  async opened(names: readonly string[]): Promise<void> {
    const services = names.flatMap((name) => this.#services.get(name) ?? []);
    for (const service of services) this.#serve(service);
    await Promise.all([
      withinMs(this.#storeTags(), START_MS, this.#ports.later),
      this.#untilProbed(services),
    ]);
  }

  /** Adds, changes and removes members. The others notice nothing. */
  setMembers(members: readonly Member[]): MemberChanges {
    for (const member of members)
      refuseVariables(`remoteKinds.${this.#kind.name}.http.members.${member.key}`, member);
    const byName = new Map(members.map((member) => [`${this.#kind.name}:${member.key}`, member]));
    const [added, changed]: string[][] = [[], []];
    const removed = [...this.#services.keys()].filter((name) => !byName.has(name));
    for (const name of removed) this.#remove(name);
    this.#workloads = new Map(
      members.map(({ url }) => [url, this.#workloads.get(url) ?? new Workload()]),
    );
    for (const [name, member] of byName) {
      const known = this.#services.get(name);
      if (isDeepStrictEqual(known?.session.target.member, member)) continue;
      if (known === undefined) this.#add(name, member);
      else this.#change(known, member);
      (known === undefined ? added : changed).push(name);
    }
    warnOfMissingPrograms(this.#kind.name, members);
    this.enrolment = {
      valid: new Set(byName.keys()),
      removed: { has: (name) => !this.#services.has(name), size: Number.POSITIVE_INFINITY },
      watchedOnly: new Set([...byName].flatMap(([name, { isTcp }]) => (isTcp ? name : []))),
    };
    this.#keysByClass = new Map();
    for (const { impedanceClass, key } of members)
      getOrCreate(this.#keysByClass, impedanceClass, () => new Set()).add(key);
    return { added, changed, removed };
  }

  /** After the stop: resolves when the records of sent requests and outages are up to date, or the store takes too long. */
  async settled(): Promise<void> {
    const writes = [
      ...Array.from(this.#services.values(), ({ session }) => session.settled),
      this.supervisor.synced(),
    ];
    await withinMs(Promise.all(writes), STOP_MS, this.#ports.later);
  }

  /** The keys of the members that have this impedance class. */
  membersOfClass(impedanceClass: string): ReadonlySet<string> {
    return this.#keysByClass.get(impedanceClass) ?? NO_KEYS;
  }

  remarksOn(name: string): { probeStatus?: number; closesAtOnce?: true } {
    const { doubtfulStatus, closesAtOnce } = this.#services.get(name)?.health ?? {};
    return defined({ probeStatus: doubtfulStatus, closesAtOnce: closesAtOnce || undefined });
  }

  /** Whether a member is up and can be called. */
  isInUse(name: string): boolean {
    return this.#services.get(name)?.session.link !== undefined;
  }

  async #untilProbed(services: readonly Service[]): Promise<void> {
    const here = services.filter(({ name }) => this.#hub.isHere(name));
    const probed = Promise.all(here.map((service) => service.probed.promise));
    await withinMs(probed, START_MS, this.#ports.later);
    await Promise.all(here.map(({ name, attaching }) => attaching ?? this.#hub.ensureRow(name)));
  }

  #add(name: string, member: Member): void {
    const ports = this.#servicePorts;
    const workload = this.#workloads.get(member.url) as Workload;
    const health = new ServiceHealth(member, workload, ports, hashOf(name) / 2 ** 32, (before) =>
      this.#onProbed(service, before),
    );
    const service: Service = {
      name,
      health,
      session: new ServiceSession(name, { member, workload }, health, ports),
      probed: new Deferred<void>(),
      attaching: undefined,
      attachedWith: undefined,
      hasAdvisedExpect: false,
    };
    this.#services.set(name, service);
  }

  #change({ name, health, session }: Service, member: Member): void {
    const workload = this.#workloads.get(member.url) as Workload;
    session.target = { member, workload };
    health.retarget(member, workload);
    const supervised = this.supervisor.services.get(name);
    if (supervised !== undefined) supervised.member = this.#restartSettingsOf(member);
  }

  #restartSettingsOf({ key, restart, startupMs }: Member): RestartSettings {
    return {
      restart: restart && (() => this.#ports.run(restartCommandOf(key, restart))),
      startupMs,
    };
  }

  #remove(name: string): void {
    this.#end(this.#services.get(name) as Service);
    this.#services.delete(name);
    void this.supervisor.services.get(name)?.remove();
    this.supervisor.services.delete(name);
  }

  #onProbed(service: Service, before: ServiceState): void {
    const { name, health, session } = service;
    const { state, failure: reason, doubtfulStatus: status } = health;
    const { log } = this.#ports;
    if (state === "down" && before !== "down")
      log.warn({ service: name, reason }, "a service is down");
    // The twin may have last heard `online` from an earlier process or another node.
    if (state === "down" && before === "unknown")
      void this.#hub.twins.tell(this.#kind, name, "offline");
    if (state === "up" && before === "down") log.info({ service: name }, "a service is up again");
    if (status !== undefined && !service.hasAdvisedExpect) {
      service.hasAdvisedExpect = true;
      const text = `a service's probe is answered with ${status}, which counts as up; set expect to the statuses of a good probe`;
      log.warn({ service: name, status }, text);
    }
    if (reason !== undefined) void this.#hub.noteError(name, reason);
    this.#serve(service);
    if (state !== before) this.supervisor.services.get(name)?.review();
    if (state === "up") session.retryHeld();
    service.probed.resolve();
  }

  #serve(service: Service): void {
    const { name, health, session } = service;
    const { member } = session.target;
    const { services: supervised } = this.supervisor;
    if (this.#isClosed || this.#services.get(name) !== service) return void session.detach();
    if (!this.#hub.isHere(name)) {
      session.detach();
      health.stop();
      supervised.get(name)?.release();
      supervised.delete(name);
      return;
    }
    if (!supervised.has(name))
      supervised.set(
        name,
        new SupervisedService(name, this.#restartSettingsOf(member), health, this.#ports),
      );
    const { log, isReady } = supervised.get(name) as SupervisedService;
    if (log.open?.reason === CLOSED_AT_ONCE) health.expectOpenConnections();
    // The stored outage decides what the first probe of a TCP port means.
    if (isReady || !member.isTcp) health.start();
    else void log.syncing?.then(() => this.#serve(service));
    if (health.state !== "up") {
      session.detach();
      void this.#hub.ensureRow(name);
    } else if (session.link !== undefined && isSame(service.attachedWith, member.capabilities))
      session.link.heartbeat(health.latencyMs, Number.NaN, 0);
    else service.attaching ??= this.#attach(service);
  }

  /** If it fails, the next tick tries again. */
  async #attach(service: Service): Promise<void> {
    const { name, session } = service;
    try {
      const { key, capabilities } = session.target.member;
      session.link = await this.#hub.attach(this.#kind.name, key, capabilities, session);
      service.attachedWith = capabilities;
      this.#serve(service);
    } catch (error) {
      const fields = { service: name, error: thrownMessage(error, 500) };
      this.#ports.warn(fields, "a service is up, but cannot be used yet");
    }
    service.attaching = undefined;
  }

  /** Keeps the tags that an operator has set. If it fails, the next tick tries again. */
  async #storeTags(): Promise<void> {
    const { enrolment } = this;
    this.#tags = "storing";
    try {
      await this.#ports.tags.replaceAll(this.#kind.name, (stored) => {
        const tagged = Array.from(this.#services.values(), ({ session }) => {
          const { key, tags } = session.target.member;
          return [key, { own: tags, operator: stored.get(key)?.operator ?? {} }] as const;
        });
        return new Map(tagged);
      });
      this.#tags = enrolment === this.enrolment ? "stored" : "unstored";
    } catch (error) {
      this.#tags = "unstored";
      const fields = { error: thrownMessage(error, 500) };
      this.#ports.warn(fields, "the tags of services cannot be stored yet");
    }
  }

  #tick(): void {
    if (this.#tags === "unstored") void this.#storeTags();
    for (const service of this.#services.values()) this.#serve(service);
    this.supervisor.tick();
    const delayMs = Math.min(TICK_MS, this.#hub.heartbeatMs);
    this.#cancelTick = this.#ports.later(delayMs, () => this.#tick());
  }

  #end({ health, session, probed }: Service): void {
    session.close();
    health.stop();
    probed.resolve();
  }

  #close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
    for (const service of this.#services.values()) this.#end(service);
    for (const supervised of this.supervisor.services.values()) supervised.release();
    for (const pool of Object.values(this.#pools)) void pool.close();
  }
}

function isSame(one: readonly string[] | undefined, other: readonly string[]): boolean {
  return one === other || isDeepStrictEqual(one, other);
}
