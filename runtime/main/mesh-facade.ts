import { fromUser, resolve, resolveRef } from "../../actors/cell/resolve.ts";
import { datedTrace } from "../../actors/inspection/dated-traces.ts";
import { resolveName } from "../../actors/inspection/resolver.ts";
import { addressIn, isName } from "../../actors/thread/addresses.ts";
import { firstArgumentOf, optionsOf } from "../../actors/thread/call-options.ts";
import type { ThreadPorts } from "../../actors/thread/context.ts";
import type { AskOptions, TellOptions } from "../../base/api/actor/context.ts";
import {
  InvalidOptionError,
  MeshError,
  MeshStoppedError,
  UnknownActorError,
} from "../../base/api/actor/errors.ts";
import { checkType, knownOptions } from "../../base/api/actor/known-options.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type { Receipt } from "../../base/api/actor/receipt.ts";
import type { ActorRef, Target } from "../../base/api/actor/ref.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { BackupResult } from "../../base/api/mesh/backup-api.ts";
import type { BroadcastOptions, BroadcastResult } from "../../base/api/mesh/broadcast-api.ts";
import type { Cut, LiveCut } from "../../base/api/mesh/cut.ts";
import type {
  AgentFilter,
  AgentList,
  AgentListFilter,
  Inspection,
} from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import type { MeshServices } from "../../base/api/mesh/mesh-services.ts";
import type {
  AgentSelection,
  AskGroups,
  AskSelection,
  CascadeOptions,
  CascadeResult,
  DelegateOptions,
  DelegationResult,
  Forecast,
  ForecastOptions,
  GatherOptions,
  GatherResult,
  Operation,
  PipelineOptions,
  PipelineResult,
  PipelineStage,
} from "../../base/api/mesh/operation-api.ts";
import type { Added } from "../../base/api/mesh/tree.ts";
import type { BrowsedPage, BrowseQuery } from "../../base/api/named/browse.ts";
import type { CallOptions, OneWayOptions } from "../../base/api/named/handle.ts";
import type {
  FreezeOptions,
  FreezeResult,
  ThawResult,
} from "../../base/api/services/freeze-api.ts";
import type { HealOptions, HealResult } from "../../base/api/services/heal-api.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import type { ReloadOptions, ReloadResult } from "../../base/api/services/reload-api.ts";
import type { RestartOptions, RestartResult } from "../../base/api/services/restart-api.ts";
import type { Why } from "../../base/api/services/why-api.ts";
import type { Kpis } from "../../base/coordination/kpis/kpis.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import type { AgentImpedance } from "../../base/coordination/registry/agent-impedance.ts";
import { refOf, withoutTag } from "../../base/coordination/registry/child-ref.ts";
import type {
  ClusterSummary,
  GlobalStats,
  SectorSummary,
} from "../../base/coordination/registry/summary.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import type { NamedClient } from "../../features/named/client.ts";
import { WHOLE_MESH } from "../../supervisors/healing/diagnostics.ts";
import type { Membership } from "../../supervisors/members/membership.ts";
import { withNameCircuits } from "../../supervisors/safeguards/name-circuits.ts";
import { findInRole } from "../inspection/find-in-role.ts";
import { openTap } from "../inspection/open-tap.ts";
import { ChildRole } from "./child-roles.ts";
import type { MainServices } from "./main-services.ts";
import { checkEvent, checked, serviceOptions } from "./service-options.ts";

/** The members of `Mesh` that only pass a call on to main's services. Real and virtual meshes share them. */
export abstract class MeshFacade {
  abstract readonly topology: Topology;
  abstract readonly named: NamedClient | undefined;
  #mainServices!: MainServices;
  #services!: MeshServices;

  /** The subclass calls this from its constructor, once it has built the services. */
  protected connect(mainServices: MainServices, services: MeshServices): void {
    this.#mainServices = mainServices;
    this.#services = services;
    mainServices.operations.recentEvents.follow(services.events);
  }

  get #ports(): ThreadPorts {
    return this.#mainServices.dispatcher.ports;
  }

  protected get log(): Log {
    return this.#ports.log;
  }

  async backup(): Promise<BackupResult> {
    throw new MeshError(
      "MESH_UNSUPPORTED",
      "backup: a simulated mesh writes no files; use liveCut",
    );
  }

  get conflicts(): Mesh["conflicts"] {
    return checked("conflicts", this.#services.conflicts);
  }

  get quarantine(): Mesh["quarantine"] {
    return checked("quarantine", this.#services.quarantine);
  }

  get inbox(): Mesh["inbox"] {
    return checked("inbox", this.#services.inbox);
  }

  get circuits(): Mesh["circuits"] {
    const { circuits, route } = this.#services;
    return this.#mainServices.route.names ? withNameCircuits(circuits, route) : circuits;
  }

  get threats(): Mesh["threats"] {
    return checked("threats", this.#services.threats);
  }

  get roles(): Mesh["roles"] {
    return this.#services.roles;
  }

  get scale(): Mesh["scale"] {
    return checked("scale", this.#services.scale);
  }

  get tasks(): Mesh["tasks"] {
    return checked("tasks", this.#services.tasks);
  }

  get operations(): Mesh["operations"] {
    return this.#services.operations;
  }

  get deadLetters(): Mesh["deadLetters"] {
    return checked("deadLetters", this.#services.deadLetters);
  }

  get traces(): Mesh["traces"] {
    const { traces } = this.#services;
    const { clock } = this.#mainServices.thread.ports;
    // Nodes join the parts of a message's trace by the mesh clock.
    return checked("traces", {
      ...traces,
      of: async (target) => datedTrace(clock, await traces.of(this.#named(target))),
    });
  }

  get route(): Mesh["route"] {
    return checked("route", this.#services.route);
  }

  get mode(): Mesh["mode"] {
    return this.#mainServices.guards.modes;
  }

  get failures(): Mesh["failures"] {
    return this.#mainServices.guards.failures;
  }

  stats(): GlobalStats {
    return this.#mainServices.stats();
  }

  async inspect(target: string | ActorRef): Promise<Inspection> {
    if (typeof target !== "number") return this.#services.actors.inspect(this.#named(target));
    const { thread, view } = this.#mainServices.dispatcher;
    const row = resolve(thread, fromUser(this.topology, target));
    if (refOf(this.topology, view.registry, row) !== target)
      throw new UnknownActorError(target, "the ref of a child or a member that has not ended");
    return this.#services.actors.inspect(addressIn(view, row));
  }

  why(address: string): Promise<Why> {
    return this.#services.actors.why(this.#named(address));
  }

  async browse(address: string, given: BrowseQuery = {}): Promise<BrowsedPage> {
    const query = serviceOptions("browse", given);
    if (checkType("address", address, "string").includes(":"))
      return this.#namedFor("browse").browse(address, query);
    return this.#services.names.browse(address, query);
  }

  async tap(address: string, options: { signal?: AbortSignal } = {}): ReturnType<Mesh["tap"]> {
    const { signal } = knownOptions("options", options, { signal: "signal" });
    const { inspection, route } = this.#mainServices;
    if (checkType("address", address, "string").includes(":"))
      route.names?.checkAgent("address", address);
    return openTap(inspection, this.#services.names, address, signal).catch((error: MeshError) => {
      // The stop may have ended the agent.
      const mayBeOfStop = error.code === "MESH_UNKNOWN_ACTOR" && !this.#mainServices.isRunning;
      throw mayBeOfStop ? new MeshStoppedError() : error;
    });
  }

  async countUnsaved(address: string): Promise<number | undefined> {
    // Named agents are always saved, and the children of other nodes have no rows here.
    if (checkType("address", address, "string").includes(":")) return 0;
    const name = await this.resolveName(address);
    if (parseChildAddress(this.topology, name)?.node !== undefined) return undefined;
    if (this.#mayBeExport(name) && (await this.#childRole(name))) return undefined;
    return this.#mainServices.adminActions.countUnsaved(name);
  }

  async resolveName(name: string): Promise<string> {
    return this.#services.names.resolveName(checkType("name", name, "string"));
  }

  kpis(): Kpis {
    return this.#services.reports.kpis();
  }

  incidents(): readonly Incident[] {
    return this.#services.reports.incidents();
  }

  async heal(target?: string, options?: HealOptions): Promise<HealResult> {
    const role = this.#mayBeExport(target) && (await this.#childRole(target));
    if (role) return role.heal(serviceOptions("heal", options));
    return this.#services.healer.heal(
      target === undefined ? target : this.#named(target),
      serviceOptions("heal", options),
    );
  }

  async freeze(scope?: string, options?: FreezeOptions): Promise<FreezeResult> {
    const role = this.#mayBeExport(scope) && (await this.#childRole(scope));
    if (role) return role.freeze(serviceOptions("freeze", options));
    return this.#services.freezer.freeze(
      scope === undefined ? scope : this.#named(scope),
      serviceOptions("freeze", options),
    );
  }

  async thaw(scope?: string): Promise<ThawResult> {
    const role = this.#mayBeExport(scope) && (await this.#childRole(scope));
    if (role) return role.thaw();
    return this.#services.freezer.thaw(scope === undefined ? scope : this.#named(scope));
  }

  cut(): Cut {
    return this.#services.freezer.cut();
  }

  liveCut(): Promise<LiveCut> {
    return this.#services.freezer.liveCut();
  }

  on<E extends keyof MeshEvents>(event: E, listener: (detail: MeshEvents[E]) => void): () => void {
    checkEvent(event, listener);
    return this.#services.events.on(event, listener);
  }

  async scatterGather(
    operation: Operation,
    options?: GatherOptions<AgentSelection>,
  ): Promise<GatherResult> {
    return this.#mainServices.ingress.scatterGather(
      firstArgumentOf("mesh.scatterGather", operation),
      optionsOf("mesh.scatterGather", options),
    );
  }

  async cascade(
    operation: Operation,
    options?: CascadeOptions<AgentSelection>,
  ): Promise<CascadeResult> {
    return this.#mainServices.ingress.cascade(
      firstArgumentOf("mesh.cascade", operation),
      optionsOf("mesh.cascade", options),
    );
  }

  async pipeline<Value = unknown>(
    message: unknown,
    stages: readonly PipelineStage[],
    options?: PipelineOptions,
  ): Promise<PipelineResult<Value>> {
    return this.#mainServices.ingress.pipeline(
      message,
      stages,
      optionsOf("mesh.pipeline", options),
    );
  }

  async broadcast(
    message: unknown,
    options?: BroadcastOptions<AgentSelection>,
  ): Promise<BroadcastResult> {
    return this.#mainServices.ingress.broadcast(message, optionsOf("mesh.broadcast", options));
  }

  agents(filter?: AgentFilter): readonly AgentImpedance[] {
    return this.#mainServices.reader.agents(this.#within(serviceOptions("agents", filter)));
  }

  async listAgents(filter?: AgentListFilter): Promise<AgentList> {
    const known = serviceOptions("listAgents", filter) ?? {};
    const role = this.#mayBeExport(known.within) && (await this.#childRole(known.within));
    return role ? role.list(known) : this.#services.reports.listAgents(this.#within(known));
  }

  clusters(sector: string): readonly ClusterSummary[] {
    return this.#mainServices.reader.clusters(checkType("sector", sector, "string"));
  }

  sectors(): readonly SectorSummary[] {
    return this.#mainServices.reader.sectors();
  }

  findBestAgents(capability: string, count: number, maxImpedance?: number): readonly string[] {
    return this.#mainServices.reader.findBestAgents(capability, count, maxImpedance);
  }

  get(kind: string, key: string, options?: CallOptions | OneWayOptions): unknown {
    return this.#namedFor("get").get(kind, key, options);
  }

  find(name: string, where?: never, options?: object): unknown {
    const kinds = this.named?.kinds.map((kind) => kind.name) ?? [];
    // Without a tree, a name that is no kind is a misspelt one.
    if (this.named !== undefined && (kinds.includes(name) || this.topology.tree === undefined))
      return this.named.find(name, where, options);
    const role = checkType("role", name, "string");
    return findInRole(
      this.#mainServices.inspection,
      this.#services.names,
      kinds,
      role,
      where,
      options,
    );
  }

  all(kind: string, options?: object): unknown {
    return this.#namedFor("all").all(kind, options);
  }

  any(kind: string, options?: object): unknown {
    return this.#namedFor("any").any(kind, options);
  }

  every(kind: string, periodMs: number, options?: object): unknown {
    return this.#namedFor("every").every(kind, periodMs, options);
  }

  async subscribe(kind: string, key: string, handlers: never, options?: object): Promise<unknown> {
    return this.#namedFor("subscribe").subscribe(kind, key, handlers, options);
  }

  watch(kind: string, key: string, options?: object): unknown {
    return this.#namedFor("watch").watch(kind, key, options);
  }

  async watchFind(kind: string, where?: unknown, options?: object): Promise<unknown> {
    return this.#namedFor("watchFind").watchFind(kind, where, options);
  }

  tell<M>(target: Target<M>, message: M, options?: TellOptions): Receipt {
    return this.#services.actors.tell(
      fromUser(this.topology, target),
      message,
      optionsOf("mesh.tell", options),
    );
  }

  ask<M, A>(target: Target<M, A>, message: M, options?: AskOptions): Promise<Answer<A>>;
  ask<Value>(
    selection: AskSelection<AgentSelection>,
    message: unknown,
    options?: AskOptions,
  ): Promise<AskGroups<Value>>;
  ask(
    target: Target | AskSelection<AgentSelection>,
    message: unknown,
    options?: AskOptions,
  ): Promise<Answer | AskGroups> {
    let own: typeof target;
    let known: typeof options;
    try {
      own =
        typeof target === "object"
          ? firstArgumentOf("mesh.ask", target)
          : fromUser(this.topology, target);
      known = optionsOf("mesh.ask", options);
    } catch (error) {
      return Promise.reject(error);
    }
    return this.#services.actors.ask(own, message, known);
  }

  async forecast(
    operation: Operation,
    options?: ForecastOptions<AgentSelection>,
  ): Promise<Forecast> {
    const found = await this.#mainServices.orchestrator.forecast(
      firstArgumentOf("mesh.forecast", operation),
      optionsOf("mesh.forecast", options),
    );
    if (this.named === undefined) return found;
    const skips = found.skips.map((skip) => ({ ...skip, address: this.#nameAt(skip.address) }));
    return { ...found, skips };
  }

  async delegate<Value>(
    task: unknown,
    options?: DelegateOptions,
  ): Promise<DelegationResult<Value>> {
    return this.#services.delegate<Value>(task, optionsOf("mesh.delegate", options));
  }

  /** The services compare addresses as text, so each gets the name by which the mesh reports it. */
  #named(address: string): string {
    return resolveName(this.#mainServices.thread.view, checkType("address", address, "string"));
  }

  /** Whether a name is a word that stands for nothing else. Only the workers know the exports. */
  #mayBeExport(name: unknown): name is string {
    if (typeof name !== "string" || !/^[\p{L}_$][\p{L}\p{N}_$]*$/u.test(name)) return false;
    const { selector } = this.#mainServices.operations;
    return !WHOLE_MESH.has(name.toLowerCase()) && attempt(() => selector.named(name)) === undefined;
  }

  /** Undefined if no module has this export. */
  async #childRole(name: string): Promise<ChildRole | undefined> {
    const found = findInRole(this.#mainServices.inspection, this.#services.names, [], name);
    try {
      return new ChildRole(this.#services, name, await Array.fromAsync(found));
    } catch (error) {
      if (Object(error).code !== "MESH_UNKNOWN_KIND") throw error;
    }
  }

  #within<Filter extends AgentFilter | undefined>(filter: Filter): Filter {
    return filter?.within === undefined
      ? filter
      : { ...filter, within: this.#named(filter.within) };
  }

  #namedFor(method: string): NamedClient {
    if (this.named !== undefined) return this.named;
    throw new InvalidOptionError("kinds", undefined, `a module of kinds, for mesh.${method}`);
  }

  /** The name of the agent in a row of this node, or else the address as it is. */
  #nameAt(address: string): string {
    const row = indexOfAddress(this.#mainServices.thread.view.topology, address);
    return (row < 0 ? undefined : this.named?.table.nameOf(row)) ?? address;
  }

  get live(): Mesh["live"] {
    return this.#mainServices.operations.live;
  }

  select(selection: AgentSelection): readonly ActorRef[] {
    const { operations, dispatcher } = this.#mainServices;
    return Array.from(
      operations.selector.named(checkType("selection", selection, "selection")),
      (row) => refOf(this.topology, dispatcher.view.registry, row),
    );
  }

  async add(part: string, key: string, args?: unknown): Promise<Added> {
    return this.#membership.add(checkType("part", part, "string"), key, args);
  }

  async remove(name: string): Promise<boolean> {
    return this.#membership.remove(checkType("name", name, "string"));
  }

  get #membership(): Membership {
    const { membership } = this.#mainServices;
    if (membership !== undefined) return membership;
    throw new InvalidOptionError("tree", undefined, {
      problem: "members need a group or a role with max, such as sensor: { max: 200 }",
    });
  }

  ref(address: string): ActorRef {
    const { thread, view } = this.#mainServices.dispatcher;
    // A program may pass a ref, such as one of `select`.
    if (typeof address === "number") return resolveRef(thread, address);
    if (!isName(view, checkType("address", address, "string"))) return resolveRef(thread, address);
    throw new UnknownActorError(
      address,
      "a fixed address: a named agent has no lasting ref, so use its name",
    );
  }

  address(ref: ActorRef): string {
    const row = withoutTag(this.topology, fromUser(this.topology, checkType("ref", ref, "number")));
    if (!(Number.isInteger(row) && row >= 0 && row < this.topology.rows))
      throw new UnknownActorError(ref, "a ref of this mesh");
    if (row === this.topology.tree?.members?.formerRow)
      throw new UnknownActorError(ref, "the ref of a member that has not been removed");
    return addressIn(this.#mainServices.dispatcher.view, row);
  }

  async restart(address: string, options?: RestartOptions): Promise<RestartResult> {
    const { listeners } = this.#mainServices;
    const known = serviceOptions("restart", options);
    const role = this.#mayBeExport(address) && (await this.#childRole(address));
    const result = await (role
      ? role.restart(known)
      : this.#services.actors.restart(this.#named(address), known));
    if (result.restarted > 0) listeners.emit("restart", { address, restarted: result.restarted });
    return result;
  }

  async reload(module?: string, options?: ReloadOptions): Promise<readonly ReloadResult[]> {
    return this.#services.reloads.reload(module, serviceOptions("reload", options));
  }

  async kill(target: string): Promise<void> {
    await this.#services.actors.kill(this.#named(target));
  }
}
