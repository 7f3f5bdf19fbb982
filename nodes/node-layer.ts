import { MeshError } from "../api/actor/errors.ts";
import type { Clock, Log } from "../api/actor/ports.ts";
import type { Conflicts, Quarantine } from "../api/mesh/conflict-api.ts";
import type { Cut } from "../api/mesh/cut.ts";
import type { Incident } from "../api/mesh/incident-api.ts";
import type { DeadLetters, MeshStatus } from "../api/mesh/mesh-api.ts";
import type {
  JoinedNode,
  NodeOptions,
  Nodes,
  NodesStatus,
  SharedConfig,
} from "../api/mesh/node-api.ts";
import type { Scale } from "../api/mesh/scale-api.ts";
import type { Traces } from "../api/mesh/trace-api.ts";
import { addressOf } from "../coordination/address.ts";
import type { Kpis } from "../coordination/kpis.ts";
import { coordinatorOf } from "../coordination/topology.ts";
import type { MeshJournal } from "../persistence/journal/journal.ts";
import { systemSeed } from "../platform/clock.ts";
import { systemLater } from "../platform/scheduler.ts";
import type { MainServices } from "../runtime/main-services.ts";
import type { Reloads } from "../runtime/modules/reloads.ts";
import type { NodeTrust } from "../trust/authority/node-trust.ts";
import type { Gossip } from "./gateway/gossip.ts";
import type { NodeEndpoint } from "./gateway/node-endpoint.ts";
import { DistributedChildren } from "./services/children.ts";
import { DistributedCircuits } from "./services/circuits.ts";
import { DistributedConflicts } from "./services/conflicts.ts";
import { DistributedDeadLetters } from "./services/dead-letters.ts";
import { DistributedEvents } from "./services/events.ts";
import { DistributedFreezer } from "./services/freezer.ts";
import { DistributedHandover, isolatedIn } from "./services/handover.ts";
import { DistributedHealer } from "./services/healer.ts";
import { DistributedInbox } from "./services/inbox.ts";
import { DistributedInspections } from "./services/inspections.ts";
import { openGossip } from "./services/news.ts";
import { DistributedOperations } from "./services/operations.ts";
import { DistributedQuarantine } from "./services/quarantine.ts";
import { DistributedReloads } from "./services/reloads.ts";
import { DistributedRoutes } from "./services/routes.ts";
import { DistributedScale } from "./services/scale.ts";
import { DistributedTasks } from "./services/tasks.ts";
import { DistributedThreats } from "./services/threats.ts";
import { DistributedTraces } from "./services/traces.ts";
import type { OtherNodes } from "./transport/node-rpc.ts";

/** Dependencies of {@link NodeLayer}. */
export interface MeshNodesPorts {
  readonly options: NodeOptions;
  readonly mainServices: MainServices;
  readonly journal: MeshJournal | undefined;
  readonly maxPayloadBytes: number;
  readonly dataDir: string | undefined;
  /** Start fresh, ignoring the state of any earlier run. */
  readonly isFresh: boolean;
  /** Undefined if messages are not signed. */
  readonly trust: NodeTrust | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/** The module that connects to NATS. */
interface JoinModule {
  readonly openNode: (options: NodeOptions, ports: object) => Promise<JoinedNode>;
}

/**
 * The multi-node layer of a mesh, from join to close: status gossip, requests between nodes, and the shared
 * configuration that all nodes apply. See docs/architecture.md.
 */
export class NodeLayer implements Nodes, OtherNodes {
  readonly #ports: MeshNodesPorts;
  readonly #side: NodeEndpoint;
  readonly #news: Gossip;
  readonly #freezer: DistributedFreezer;
  readonly deadLetters: DeadLetters;
  readonly conflicts: Conflicts;
  readonly quarantine: Quarantine;
  readonly inbox: DistributedInbox;
  readonly scale: Scale;
  readonly circuits: DistributedCircuits;
  readonly threats: DistributedThreats;
  readonly route: DistributedRoutes;
  readonly traces: Traces;
  readonly tasks: DistributedTasks;
  readonly events: DistributedEvents;
  readonly children: DistributedChildren;
  readonly inspections: DistributedInspections;
  readonly healer: DistributedHealer;
  /** Mesh-wide module reloads. Set once the mesh has its workers, if it has reloadable modules. */
  reloads: DistributedReloads | undefined;
  readonly #operations: DistributedOperations;
  readonly #handover: DistributedHandover;
  /** Listeners for broadcasts from other nodes, by broadcast name. */
  readonly #told = new Map<string, (word: unknown) => void>();
  #node: JoinedNode | undefined;
  #name = "";

  constructor(ports: MeshNodesPorts) {
    this.#ports = ports;
    const { mainServices, clock, dataDir, log } = ports;
    const { office, freezer } = mainServices;
    const side = mainServices.nodes as NodeEndpoint;
    this.#side = side;
    this.events = new DistributedEvents(mainServices.listeners);
    this.#news = openGossip({
      mainServices,
      events: this.events,
      clock,
      name: () => this.#name,
      origin: systemSeed().toString(36),
    });
    this.deadLetters = new DistributedDeadLetters(this, office, this.#news);
    const own = mainServices.conflicts;
    const isShared = own.storeStatus().kind === "postgres";
    const conflicts = new DistributedConflicts(own.conflicts, this, isShared);
    this.conflicts = conflicts;
    const quarantine = new DistributedQuarantine(own.quarantine, this);
    this.quarantine = quarantine;
    const inbox = new DistributedInbox(own.inbox, this, systemLater);
    this.inbox = inbox;
    const tellSeats = (): Promise<void> => this.#keepHandover();
    const scale = new DistributedScale(mainServices.scale, side.topology, this, tellSeats);
    this.scale = scale;
    this.#freezer = new DistributedFreezer({
      freezer,
      side,
      nodes: this,
      dataDir,
      later: systemLater,
      log,
    });
    mainServices.freezeBarrier = this.#freezer;
    this.circuits = new DistributedCircuits(mainServices.guards.circuits, this.#news, this);
    this.threats = new DistributedThreats(mainServices.guards.threats, this.#news, this);
    this.#handover = new DistributedHandover({
      threats: mainServices.guards.threats,
      parts: freezer.parts,
      population: mainServices.scale.population,
      side,
      node: () => this.joined,
    });
    for (const event of ["frozen", "thawed"] as const)
      mainServices.listeners.on(event, () => void this.#keepHandover());
    this.route = new DistributedRoutes(mainServices.route, () => this.joined, log);
    this.#operations = new DistributedOperations(mainServices, side, this);
    const { arrivals } = side.gateway;
    const traces = new DistributedTraces(
      mainServices.traces(),
      mainServices.past,
      arrivals,
      this,
      isShared,
    );
    this.traces = traces;
    own.tracesOfNodes = traces;
    const keyOf = (name: string): string | undefined => this.#node?.others.get(name);
    this.tasks = new DistributedTasks(mainServices.tasks, this.#news, this, side, keyOf);
    this.children = new DistributedChildren(mainServices, this);
    this.inspections = new DistributedInspections(mainServices, this.#news, this);
    this.healer = new DistributedHealer(mainServices.interventions, this);
    side.questions.answers = {
      replay: (id: number) => office.replay(id),
      kill: (worker: string) => mainServices.interventions.kill(worker),
      hear: async (name: string, word: unknown) => this.#told.get(name)?.(word),
      ...conflicts.answers,
      ...quarantine.answers,
      ...inbox.answers,
      ...scale.answers,
      ...this.circuits.answers,
      ...this.threats.answers,
      ...this.#freezer.answers,
      ...this.#operations.answers,
      ...traces.answers,
      ...this.tasks.answers,
      ...this.children.answers,
      ...this.inspections.answers,
      ...this.healer.answers,
    };
  }

  /** Enables module reloads across all nodes. */
  reload(reloads: Reloads): void {
    this.reloads = new DistributedReloads(reloads, this, systemLater);
    const { questions } = this.#side;
    questions.answers = { ...questions.answers, ...this.reloads.answers };
  }

  /** Connects to the server, or throws. No sector runs here before {@link join}. */
  async open(): Promise<void> {
    const { options, mainServices, journal, maxPayloadBytes, trust, clock, log } = this.#ports;
    // Imported on demand: only a multi-node mesh needs to load it.
    const extension = import.meta.url.endsWith(".ts") ? "ts" : "js";
    const module = `./join-nodes.${extension}`;
    const { openNode } = (await import(new URL(module, import.meta.url).href)) as JoinModule;
    this.#node = await openNode(options, {
      maxPayloadBytes,
      trust,
      clock,
      log,
      side: this.#side,
      tail: journal?.tail,
      later: systemLater,
      random: () => systemSeed() / 2 ** 32,
      pid: process.pid,
      onOrders: (orders: SharedConfig) => this.#obey(orders),
      cut: mainServices.sharedCut && cutStartOf(mainServices.sharedCut),
      isFresh: this.#ports.isFresh,
      onLoss: (subject: string, error: string) =>
        mainServices.incidents.add({
          atMs: clock.nowMs(),
          subject,
          error,
          decision: "escalate",
          delayMs: 0,
        }),
    });
    this.#name = this.#node.status().name;
    if (trust !== undefined) trust.revoked.onChange = () => this.#tellRevoked();
    const { modes, circuits } = mainServices.guards;
    const leads = (): boolean => this.#node?.leads ?? true;
    modes.leads = leads;
    circuits.leads = leads;
    modes.spread = (mode, forced) => this.joined.order(() => ({ mode, forced }));
    const { topology } = mainServices.dispatcher.view;
    mainServices.statusReader.nodeOf = (sector) =>
      this.hostOf(addressOf(topology, coordinatorOf(topology, sector)));
  }

  /** Resolves when every sector runs on some node and this node's sectors are ready. */
  async join(signal: AbortSignal | undefined): Promise<void> {
    await this.#node?.join(signal);
  }

  /** Called just after this node starts. If the mesh is frozen, resolves when this node is frozen too. */
  standAsOrdered(): Promise<void> {
    return this.#freezer.obeyed(this.joined.orders);
  }

  /** Publishes the revocations and renewals in this node's key store, so that all nodes apply them. */
  #tellRevoked(): void {
    const { trust, log } = this.#ports;
    if (trust?.revoked.isUntold !== true) return;
    this.joined
      .order(({ keyOrders = [] }) => ({ keyOrders: trust.revoked.added(keyOrders) }))
      .catch((error) => {
        log.warn({ error: String(error) }, "the other nodes do not know yet who is revoked");
      });
  }

  #obey(orders: SharedConfig): void {
    const { mainServices, trust, clock } = this.#ports;
    trust?.revoked.obey(orders.keyOrders ?? [], clock.nowMs());
    const { guards, state } = mainServices;
    guards.modes.take(orders.mode, orders.forced);
    this.route.obey(orders);
    if (state !== "starting") this.#freezer.obey(orders);
  }

  /** Called about once a second while the mesh runs. */
  tick(): void {
    const node = this.#node;
    if (node === undefined) return;
    this.#freezer.obey(node.orders);
    this.#freezer.tick();
    this.circuits.tick(node.leads);
    this.#operations.tick();
    this.#tellRevoked();
    void this.#keepHandover();
    this.inbox.meet(node.others).catch((error) => {
      this.#ports.log.warn({ error: String(error) }, "a node does not say which questions ended");
    });
    const { mode } = this.#ports.mainServices.guards.modes;
    if (!node.leads || node.orders.mode === mode) return;
    // The leading node publishes its mode. This also retries a change that could not be published earlier.
    node
      .order(({ forced }) => (forced ? {} : { mode }))
      .catch((error) => {
        this.#ports.log.warn(
          { mode, error: String(error) },
          "the other nodes do not know the mode",
        );
      });
  }

  async #keepHandover(): Promise<void> {
    await this.#handover.keep().catch((error) => {
      const said = "whoever has these sectors next does not know who is there, isolated or frozen";
      this.#ports.log.warn({ error: String(error) }, said);
    });
  }

  async leave(drainMs: number): Promise<void> {
    if (this.#node !== undefined) await this.#keepHandover();
    await this.#node?.leave(drainMs);
  }

  /** Call after the journal has closed: only then does it hold the final states that other nodes resume from. */
  async close(): Promise<void> {
    const node = this.#node;
    this.#node = undefined;
    await node?.close();
    this.#side.questions.close();
  }

  get joined(): JoinedNode {
    if (this.#node !== undefined) return this.#node;
    throw new MeshError("MESH_NOT_JOINED", "nodes: expected a mesh that has joined, and runs");
  }

  get name(): string {
    return this.#name;
  }

  get others(): readonly string[] {
    return [...(this.#node?.others.keys() ?? [])];
  }

  async ask(
    node: string,
    question: string,
    words: readonly unknown[],
    timeoutMs?: number,
  ): Promise<unknown> {
    const key = this.joined.others.get(node);
    if (key === undefined)
      throw new MeshError("MESH_NODE_SILENT", `${node}: expected the name of a node that lives`);
    return this.#side.questions.ask(key, question, words, timeoutMs);
  }

  /** Kills a worker on another node (such as `two/worker-1`) or a child. Returns undefined for any other target. */
  kill(target: string): Promise<unknown> | undefined {
    const child = this.children.kill(target);
    if (child !== undefined) return child;
    const [, node, worker] = /^([^/]+)\/(worker-\d+)$/.exec(target) ?? [];
    return node === undefined ? undefined : this.ask(node, "kill", [worker]);
  }

  status(): NodesStatus {
    return this.joined.status();
  }

  get changes(): readonly unknown[] {
    return this.joined.orders.changes;
  }

  async rewriteChanges(
    rewrite: (changes: readonly unknown[]) => readonly unknown[],
  ): Promise<void> {
    await this.joined.order(({ changes }) => ({ changes: rewrite(changes) }));
  }

  get keys(): readonly string[] {
    const { key, others } = this.joined;
    return [key, ...others.values()];
  }

  async rewriteBudgets(name: string, rewrite: (budgets: unknown) => unknown): Promise<void> {
    await this.joined.order(({ budgets }) => {
      const rewritten = rewrite(budgets?.[name]);
      return rewritten === undefined ? undefined : { budgets: { ...budgets, [name]: rewritten } };
    });
  }

  tellOthers(name: string, word: unknown): void {
    // While disconnected, the broadcast would be buffered and arrive stale.
    if (this.#node?.status().connected !== true) return;
    for (const node of this.others) this.ask(node, "hear", [name, word]).catch(() => {});
  }

  onTold(name: string, listener: (word: unknown) => void): void {
    this.#told.set(name, listener);
  }

  hostOf(address: string): string | undefined {
    return this.#node?.hostOf(address);
  }

  /** Merges this node's status with that of the other nodes. Returns `own` unchanged before joining. */
  statusOf(own: MeshStatus): MeshStatus {
    if (this.#node === undefined) return own;
    return { ...this.#news.status(own), nodes: this.#node.status() };
  }

  kpis(): Kpis {
    return this.#news.kpis();
  }

  incidents(): readonly Incident[] {
    return this.#news.incidents();
  }
}

/** The identifier that all nodes use for the cut they start from, and the shared configuration that it implies. */
function cutStartOf(cut: Cut): object {
  const { takenMs, epoch, routes, guards } = cut;
  return {
    name: `${Math.round(takenMs * 1000).toString(36)}-${epoch}`,
    orders: {
      mode: guards?.mode ?? "FULL",
      forced: guards?.mode !== undefined,
      avoided: routes,
      isolated: isolatedIn(cut),
    },
  };
}
