import { MAX_KEY_BYTES } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { DeviceLink, DeviceSession, RemoteKind } from "../../../base/api/named/devices.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import type { EngineStatus } from "../../../base/api/named/services.ts";
import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { withinMs } from "../../../base/platform/promises.ts";
import type { Enrolment } from "../../named/groups/kind-selections.ts";
import type { MemberSettings } from "../../named/remote/protocol.ts";
import type { LocalDevices } from "../devices/hub/hub.ts";
import { DEFAULT_MAX_DEVICES } from "../devices/limits.ts";
import { type ServiceBridgePorts, START_MS, STOP_MS, TICK_MS } from "./bridge.ts";
import { ContainerLife, type Verdict } from "./container-life.ts";
import { type ContainerEvent, DockerEngine, type ListedContainer } from "./docker-engine.ts";
import { type DockerSettings, exceptedNames } from "./docker-options.ts";
import { KindSupervisor } from "./kind-supervisor.ts";
import type { MemberSource } from "./member-source.ts";
import { MAX_COMMAND_MS } from "./restart-policy.ts";
import { type Findings, type RestartEnd, SupervisedService } from "./supervised-service.ts";

/** After an event, the next poll waits this long for the others of the same cause, ms. */
const GATHER_MS = 500;
/** A request to the engine may take two heartbeats, but at least this long, ms. */
const MIN_REQUEST_MS = 2000;
/** The longest time to stop that a restart waits for, ms. */
const MAX_STOP_MS = 3_600_000;
const WATCHED_ONLY: MemberSettings = { capabilities: [], isWatchedOnly: true };
/** The worker refuses each call of a container, so nothing is delivered. */
const NO_SESSION: DeviceSession = {
  deliver() {},
  cancel() {},
  replaced() {},
  clock: () => undefined,
};

/** The agent of a name. It outlasts the containers that have this name in turn. */
class ContainerAgent implements Findings {
  id = "";
  verdict: Verdict = { is: "starting" };
  /** False while Docker's latest word on it may be out of date. */
  isCurrent = false;
  /** The engine is restarting it for the mesh, which begins with a request to stop. */
  isRestarting = false;
  failingSinceMs = 0;
  bootingSinceMs: number | undefined;
  /** When a list last had its name, ms of the mesh clock. */
  listedMs = 0;
  link: DeviceLink | undefined;
  attaching: Promise<void> | undefined;

  get state(): Findings["state"] {
    const { is } = this.verdict;
    return is === "up" || is === "down" ? is : "unknown";
  }

  get failure(): Findings["failure"] {
    return this.verdict.is === "down" ? this.verdict.failure : undefined;
  }

  get remedy(): Findings["remedy"] {
    return this.verdict.is === "down" && this.isCurrent ? this.verdict.remedy : "none";
  }

  get isStopped(): boolean {
    return this.verdict.is === "stopped";
  }
}

/** The containers of one kind. It polls their engine at each heartbeat, and soon after each event. */
export class ContainerBridge implements MemberSource {
  enrolment!: Enrolment;
  readonly supervisor: KindSupervisor;
  readonly #hub: LocalDevices;
  readonly #kind: RemoteKind;
  readonly #settings: DockerSettings;
  readonly #excepted: RegExp;
  readonly #ports: ServiceBridgePorts;
  readonly #engine: DockerEngine;
  /** By name. */
  readonly #agents = new Map<string, ContainerAgent>();
  /** By id. An event can precede the list that has its container. */
  readonly #lives = new Map<string, ContainerLife>();
  #counts = { running: 0, unchecked: 0 };
  #unmatched: readonly string[] = [];
  #outage: { failure: string; readonly sinceMs: number; hasAlerted: boolean } | undefined;
  #isFollowing = false;
  #isPolling = false;
  #hasEvents = false;
  #cancelPoll: (() => void) | undefined;
  #cancelTick: (() => void) | undefined;
  #isClosed = false;

  constructor(hub: LocalDevices, kind: RemoteKind, ports: ServiceBridgePorts) {
    this.#hub = hub;
    this.#kind = kind;
    this.#ports = ports;
    this.#settings = kind.docker as DockerSettings;
    this.#excepted = exceptedNames(this.#settings);
    this.#engine = new DockerEngine(this.#settings.socket, ports.later);
    const memberCount = (): number =>
      [...this.#agents.values()].filter((each) => !each.isStopped).length;
    this.supervisor = new KindSupervisor(kind.name, { ...ports, memberCount });
    this.#enrol();
    hub.onStop(() => this.#close());
  }

  /** Rejects with MESH_DOCKER if the engine does not answer. */
  async open(): Promise<void> {
    this.#isPolling = true;
    await this.#askEngine(MAX_COMMAND_MS).catch((error: Error) => {
      const text = `remoteKinds.${this.#kind.name}.docker: ${this.#settings.socket}: ${error.message}`;
      throw new MeshError("MESH_DOCKER", text);
    });
    if (this.#isClosed) return;
    this.#schedulePoll();
    this.#tick();
    await Promise.all(
      Array.from(this.#agents, ([name, { attaching }]) => attaching ?? this.#hub.ensureRow(name)),
    );
  }

  /** See `Services.engines`. */
  status(): EngineStatus {
    const { socket } = this.#settings;
    return {
      kind: this.#kind.name,
      socket,
      ...this.#counts,
      ...defined({ failure: this.#outage?.failure }),
      unmatched: this.#unmatched,
    };
  }

  remarksOn(name: string): ReturnType<MemberSource["remarksOn"]> {
    const { verdict, id = "" } = this.#agents.get(name) ?? {};
    if (verdict?.is === "starting") return { containerState: "starting" };
    if (verdict?.is !== "stopped") return {};
    return { containerState: "stopped", ...defined({ exitCode: this.#lives.get(id)?.exitCode }) };
  }

  isInUse(name: string): boolean {
    return this.#agents.get(name)?.link !== undefined;
  }

  async settled(): Promise<void> {
    await withinMs(this.supervisor.synced(), STOP_MS, this.#ports.later);
  }

  get #requestMs(): number {
    return Math.max(MIN_REQUEST_MS, 2 * this.#hub.heartbeatMs);
  }

  #lifeOf(id: string): ContainerLife {
    const { startupMs } = this.#settings;
    return getOrCreate(
      this.#lives,
      id,
      () => new ContainerLife({ heartbeatMs: this.#hub.heartbeatMs, startupMs }),
    );
  }

  readonly #onEvent = (event: ContainerEvent): void => {
    this.#lifeOf(event.id).noteEvent(event, this.#ports.clock.nowMs());
    if (this.#hasEvents) return;
    this.#hasEvents = true;
    if (!this.#isPolling) this.#schedulePoll();
  };

  #schedulePoll(): void {
    this.#isPolling = false;
    this.#cancelPoll?.();
    if (this.#isClosed) return;
    const delayMs = Math.min(
      this.#hub.heartbeatMs,
      this.#hasEvents ? GATHER_MS : Number.POSITIVE_INFINITY,
    );
    this.#cancelPoll = this.#ports.later(delayMs, async () => {
      this.#isPolling = true;
      await this.#askEngine(this.#requestMs).then(
        () => this.#onAnswer(),
        (error: Error) => this.#onSilence(error.message),
      );
      this.#schedulePoll();
    });
  }

  async #askEngine(timeoutMs: number): Promise<void> {
    const { clock, later } = this.#ports;
    this.#hasEvents = false;
    // Before the list, so that no change falls between the two.
    if (!this.#isFollowing) await this.#follow(timeoutMs);
    const unlisted = new Set(this.#lives.keys());
    const all = await this.#engine.list(timeoutMs);
    if (this.#isClosed) return;
    for (const { id } of all) unlisted.delete(id);
    for (const id of unlisted) this.#lives.delete(id);
    const listed = all.filter(({ name, isOneOff }) => !isOneOff && !this.#excepted.test(name));
    // A pattern may be for containers that come and go.
    this.#unmatched = this.#settings.except.filter(
      (entry) => !entry.includes("*") && !all.some(({ name }) => name === entry),
    );
    if (this.#followMembers(listed, clock.nowMs()))
      await Promise.all([this.#tellWorkers(), withinMs(this.supervisor.synced(), START_MS, later)]);
    for (const container of listed) {
      const name = `${this.#kind.name}:${container.name}`;
      const agent = this.#agents.get(name);
      const supervised = this.supervisor.services.get(name);
      if (agent === undefined || supervised === undefined) continue;
      const life = this.#lifeOf(container.id);
      if (agent.id !== "" && agent.id !== container.id) life.noteReplacement();
      if (life.noteListed(container)) {
        try {
          const details = await this.#engine.inspect(container.id, this.#requestMs);
          if (details === undefined) continue;
          life.noteDetails(details, clock.nowMs());
        } catch (error) {
          // One broken container must not hide the others.
          const fields = { service: name, error: thrownMessage(error, 500) };
          this.#ports.warn(fields, "a container cannot be inspected");
          life.noteFailedInspection(container, clock.nowMs());
        }
      }
      agent.id = container.id;
      this.#judge(agent, supervised, life);
    }
    const running = listed.filter(({ state }) => state === "running");
    this.#counts = {
      running: running.length,
      unchecked: running.filter(({ id, health }) => !health && !this.#lives.get(id)?.hasCheck)
        .length,
    };
  }

  async #follow(timeoutMs: number): Promise<void> {
    const onEnd = (): void => {
      this.#isFollowing = false;
    };
    // The stream also ends when the engine is upgraded.
    await this.#engine.negotiate(timeoutMs);
    this.#isFollowing = true;
    await this.#engine.follow(this.#onEvent, onEnd, timeoutMs).catch((error) => {
      onEnd();
      throw error;
    });
    for (const life of this.#lives.values()) life.noteGap();
  }

  /** Adds and removes agents, and returns whether it has. */
  #followMembers(listed: readonly ListedContainer[], nowMs: number): boolean {
    const { name: kind, maxDevices = DEFAULT_MAX_DEVICES } = this.#kind;
    let hasChanged = false;
    for (const { name: key } of listed) {
      const name = `${kind}:${key}`;
      const isNew = !this.#agents.has(name);
      if (isNew && (this.#agents.size >= maxDevices || key.length > MAX_KEY_BYTES)) {
        this.#ports.warn(
          { container: key },
          "a container is not watched: it exceeds maxDevices, or its name is too long",
        );
        continue;
      }
      getOrCreate(this.#agents, name, () => this.#newAgent(name)).listedMs = nowMs;
      hasChanged ||= isNew;
    }
    for (const [name, agent] of this.#agents) {
      if (agent.listedMs === nowMs) continue;
      agent.isCurrent = false;
      // An update removes a container before its successor gets the name.
      if (nowMs - agent.listedMs < 2 * this.#hub.heartbeatMs) continue;
      agent.link?.detach();
      void this.supervisor.services.get(name)?.remove();
      this.supervisor.services.delete(name);
      hasChanged = this.#agents.delete(name);
    }
    if (hasChanged) this.#enrol();
    return hasChanged;
  }

  #newAgent(name: string): ContainerAgent {
    const agent = new ContainerAgent();
    const { restart, startupMs } = this.#settings;
    const settings = {
      startupMs,
      restart: restart ? (isManual: boolean) => this.#restart(agent, isManual) : undefined,
    };
    this.supervisor.services.set(name, new SupervisedService(name, settings, agent, this.#ports));
    return agent;
  }

  #enrol(): void {
    const valid = new Set(this.#agents.keys());
    const removed = { has: (name: string) => !valid.has(name), size: Number.POSITIVE_INFINITY };
    this.enrolment = { valid, removed, watchedOnly: valid };
  }

  #tellWorkers(): Promise<void> {
    const members = Array.from(this.#agents.keys(), (name) => [keyOfName(name), WATCHED_ONLY]);
    return this.#hub.setMembers(new Map([[this.#kind.name, Object.fromEntries(members)]]));
  }

  #judge(agent: ContainerAgent, supervised: SupervisedService, life: ContainerLife): void {
    const { name } = supervised;
    const { log, clock } = this.#ports;
    const before = agent.verdict.is;
    const verdict = life.verdict(clock.nowMs(), supervised.log.open?.reason);
    if (this.#isClosed || agent.isRestarting) return;
    agent.verdict = verdict;
    agent.isCurrent = true;
    agent.bootingSinceMs = life.startedMs;
    if (verdict.is === "down") void this.#hub.noteError(name, verdict.failure);
    if (verdict.is === before) return;
    agent.failingSinceMs = clock.nowMs();
    if (verdict.is === "down")
      log.warn({ service: name, reason: verdict.failure }, "a container is down");
    else if (before === "down") log.info({ service: name }, `a container is ${verdict.is}`);
    this.#serve(name, agent);
    supervised.review();
  }

  /** Looks again first, because a restart would also start a container that its owner has just stopped. */
  async #restart(agent: ContainerAgent, isManual: boolean): Promise<RestartEnd> {
    const { id } = agent;
    agent.isCurrent = false;
    if (!isManual) {
      const [found] = await Promise.allSettled([this.#engine.inspect(id, this.#requestMs)]);
      if (found.status === "rejected") return { error: found.reason.message, output: "" };
      const { state, health } = found.value ?? {};
      if (state !== "running" || health !== "unhealthy" || this.#lives.get(id)?.isAskedToStop)
        return { error: "skipped, because the container has changed", output: "" };
    }
    agent.isRestarting = true;
    const life = this.#lives.get(id);
    life?.noteRestart();
    const stopMs = Math.min(life?.stopTimeoutMs ?? 0, MAX_STOP_MS);
    const end = await this.#engine.restart(id, stopMs + MAX_COMMAND_MS);
    if (end.isRefused) life?.noteRefusedRestart();
    agent.isRestarting = agent.isCurrent = false;
    return end;
  }

  #onSilence(why: string): void {
    if (this.#isClosed) return;
    const failure = `the engine at ${this.#settings.socket} does not answer: ${why}`;
    for (const agent of this.#agents.values()) agent.isCurrent = false;
    const outage = this.#outage;
    this.#outage ??= { failure, sinceMs: Math.round(this.#ports.wallMs()), hasAlerted: false };
    this.#outage.failure = failure;
    // As for a service, one failed request is no alert.
    if (outage?.hasAlerted !== false || this.#ports.isUnderMaintenance(`${this.#kind.name}:*`))
      return;
    outage.hasAlerted = true;
    this.#ports.log.warn({ kind: this.#kind.name, why }, "Docker does not answer");
    this.#alert("firing", failure, outage.sinceMs);
  }

  #onAnswer(): void {
    const outage = this.#outage;
    this.#outage = undefined;
    if (outage?.hasAlerted) this.#alert("resolved", "the engine answers again", outage.sinceMs);
  }

  #alert(state: "firing" | "resolved", text: string, sinceMs: number): void {
    const subject = `docker (${this.#kind.name})`;
    this.#ports.alerts.raise({ subject, state, text: `${subject}: ${text}`, sinceMs });
  }

  #serve(name: string, agent: ContainerAgent): void {
    if (agent.state !== "up" || this.#isClosed || this.#agents.get(name) !== agent) {
      agent.link?.detach();
      agent.link = undefined;
      if (this.#agents.has(name)) void this.#hub.ensureRow(name);
    } else if (agent.link !== undefined) agent.link.heartbeat(Number.NaN, Number.NaN, 0);
    else agent.attaching ??= this.#attach(name, agent);
  }

  /** If it fails, the next tick tries again. */
  async #attach(name: string, agent: ContainerAgent): Promise<void> {
    try {
      agent.link = await this.#hub.attach(this.#kind.name, keyOfName(name), [], NO_SESSION);
      this.#serve(name, agent);
    } catch (error) {
      this.#ports.warn(
        { service: name, error: thrownMessage(error, 500) },
        "a container is up, but has no agent yet",
      );
    }
    agent.attaching = undefined;
  }

  #tick(): void {
    for (const [name, agent] of this.#agents) this.#serve(name, agent);
    // The containers may boot next.
    if (this.#outage !== undefined)
      for (const each of this.supervisor.services.values()) each.postpone();
    this.supervisor.tick();
    this.#cancelTick = this.#ports.later(Math.min(TICK_MS, this.#hub.heartbeatMs), () =>
      this.#tick(),
    );
  }

  #close(): void {
    this.#isClosed = true;
    this.#cancelPoll?.();
    this.#cancelTick?.();
    for (const supervised of this.supervisor.services.values()) supervised.release();
    this.#engine.close();
  }
}
