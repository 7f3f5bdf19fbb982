import type { Kpis } from "../../coordination/kpis/kpis.ts";
import type { AgentImpedance } from "../../coordination/registry/agent-impedance.ts";
import type {
  ClusterSummary,
  GlobalStats,
  SectorSummary,
} from "../../coordination/registry/summary.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import type { AskOptions, TellOptions } from "../actor/context.ts";
import type { Receipt } from "../actor/receipt.ts";
import type { ActorRef, Target } from "../actor/ref.ts";
import type { Answer } from "../actor/result.ts";
import type { BrowsedPage, BrowseQuery } from "../named/browse.ts";
import type { Devices } from "../named/device-access.ts";
import type { EventAccess } from "../named/events.ts";
import type { TickAccess } from "../named/every.ts";
import type { NamedAccess, UntypedKinds } from "../named/handle.ts";
import type { NamedAgents } from "../named/named-agents.ts";
import type { WatchAccess } from "../named/watches.ts";
import type { Alerts } from "../services/alert-api.ts";
import type { Circuits } from "../services/circuit-api.ts";
import type { Conflicts, HumanInbox, Quarantine } from "../services/conflict-api.ts";
import type { FailureReport } from "../services/failure-api.ts";
import type { FreezeOptions, FreezeResult, ThawResult } from "../services/freeze-api.ts";
import type { HealOptions, HealResult } from "../services/heal-api.ts";
import type { Incident } from "../services/incident-api.ts";
import type { Journal } from "../services/journal-api.ts";
import type { Live } from "../services/live-api.ts";
import type { LogEntry } from "../services/log-api.ts";
import type { Modes } from "../services/mode-api.ts";
import type { ReloadOptions, ReloadResult } from "../services/reload-api.ts";
import type { RestartOptions, RestartResult } from "../services/restart-api.ts";
import type { Roles } from "../services/roles-api.ts";
import type { Scale } from "../services/scale-api.ts";
import type { AuditStore } from "../services/store-api.ts";
import type { TapEntry } from "../services/tap-api.ts";
import type { Threats } from "../services/threat-api.ts";
import type { Traces } from "../services/trace-api.ts";
import type { Trust } from "../services/trust-api.ts";
import type { Why } from "../services/why-api.ts";
import type { BackupOptions, BackupResult } from "./backup-api.ts";
import type { BroadcastOptions, BroadcastResult } from "./broadcast-api.ts";
import type { Cut, LiveCut } from "./cut.ts";
import type { DeadLetters } from "./dead-letter-api.ts";
import type { AgentFilter, AgentList, AgentListFilter, Inspection } from "./inspection-api.ts";
import type { MeshEvents } from "./mesh-events.ts";
import type { Nodes } from "./node-api.ts";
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
  Operations,
  PipelineOptions,
  PipelineResult,
  PipelineStage,
  Routes,
} from "./operation-api.ts";
import type { MeshStatus } from "./status-api.ts";
import type { Tasks } from "./task-api.ts";
import type { Added } from "./tree.ts";
import type { WithTree } from "./tree-access.ts";

/** A running mesh. `await using mesh = await createMesh(…)` stops it at the end of the block. */
export interface Mesh extends AsyncDisposable {
  readonly topology: Topology;
  /** The data directory; undefined if nothing is persisted. */
  readonly dataDir: string | undefined;
  /** The mesh's agent modules, as URLs. */
  readonly modules: readonly string[];
  /** The options that the modules were configured with. */
  readonly agentOptions: unknown;
  /** Tools for the mesh's named agents; absent without `kinds` and `remoteKinds`. */
  readonly named?: NamedAgents | undefined;
  /** The mesh's remote kinds with their join tokens, and the keys of its devices; absent without `remoteKinds`. */
  readonly devices?: Devices | undefined;
  /** This node's alerts; absent in a simulated mesh. */
  readonly alerts?: Alerts | undefined;
  /** The mesh-wide status, on any node. With `node`, only this node's counts, for callers that sum over nodes. */
  status(of?: "mesh" | "node"): MeshStatus;
  stats(): GlobalStats;
  tell<M>(target: Target<M>, message: M, options?: TellOptions): Receipt;
  ask<M, A>(target: Target<M, A>, message: M, options?: AskOptions): Promise<Answer<A>>;
  /**
   * Asks a sample of the selected agents and groups their answers by value. Rejects with MESH_NOBODY if no agent
   * matches.
   */
  ask<Value = unknown>(
    selection: AskSelection<AgentSelection>,
    message: unknown,
    options?: AskOptions,
  ): Promise<AskGroups<Value>>;
  /** Predicts the outcome of an operation without sending anything. */
  forecast(operation: Operation, options?: ForecastOptions<AgentSelection>): Promise<Forecast>;
  /** Sends to the selected agents so that they are READY at the same time, and gathers their outcomes. */
  scatterGather(
    operation: Operation,
    options?: GatherOptions<AgentSelection>,
  ): Promise<GatherResult>;
  /** Like `scatterGather`, but down the supervision tree, tier by tier or class by class. */
  cascade(operation: Operation, options?: CascadeOptions<AgentSelection>): Promise<CascadeResult>;
  /** Sends a task to the agent that is predicted to finish it first, and waits for the answer. */
  delegate<Value = unknown>(
    task: unknown,
    options?: DelegateOptions,
  ): Promise<DelegationResult<Value>>;
  /** Passes a message through stages (addresses, classes, capabilities, actions); each gets the previous one's answer. */
  pipeline<Value = unknown>(
    message: unknown,
    stages: readonly PipelineStage[],
    options?: PipelineOptions,
  ): Promise<PipelineResult<Value>>;
  /** The mesh's key performance indicators. */
  kpis(): Kpis;
  /** Data for charts and gauges. */
  readonly live: Live;
  /** The agents that traffic is routed around. */
  readonly route: Routes;
  /** The circuit breakers. */
  readonly circuits: Circuits;
  /** The operating mode, which restricts what a degraded mesh does. */
  readonly mode: Modes;
  /** Failure counts by class. */
  readonly failures: FailureReport;
  /** Security threats and the responses to them. */
  readonly threats: Threats;
  /** Sends a message to every selected agent, with one copy per sector between threads, and gathers their outcomes. */
  broadcast(message: unknown, options?: BroadcastOptions<AgentSelection>): Promise<BroadcastResult>;
  /** Refs of the agents that a selection matches: `sector-7`, `sector-7/cluster-4`, a role, a group, a class or a capability. */
  select(selection: AgentSelection): readonly ActorRef[];
  /**
   * Adds a member to a group (`site`) or to a cluster's role (`site-oslo/sensor`) that has `max` in the tree. `args` become its
   * `ctx.args`, and take at most 16 KiB. Resolves when the member is stored and its `init` has ended.
   *
   * Rejects with MESH_KEY_TAKEN if another cluster has the key, MESH_NO_ROOM if the group or role is full, and MESH_START_FAILED
   * if `init` throws or takes over a minute. Also with MESH_INVALID_OPTION, MESH_FROZEN, MESH_JOURNAL_DISK or MESH_CUSTODY_FULL.
   * None of those leaves a member behind. After MESH_STOPPED, the next start may have it.
   */
  add(part: string, key: string, args?: unknown): Promise<Added>;
  /**
   * Removes a member, or a cluster with all its agents, and deletes their states. Messages that were sent before get 5 s, and the
   * rest become dead letters. Resolves when that is stored, or with false if there is no such member.
   *
   * Rejects with MESH_INVALID_OPTION for a name that the tree declares, with MESH_FROZEN, or with MESH_JOURNAL_DISK.
   */
  remove(name: string): Promise<boolean>;
  ref(address: string): ActorRef;
  address(ref: ActorRef): string;
  /**
   * Describes the agent, cluster or sector at an address, or the actor of a ref. A named agent (`kind:key`) that is unloaded is read from the
   * store. Rejects with UnknownActorError if there is no such agent.
   */
  inspect(address: string | ActorRef): Promise<Inspection>;
  /** What an agent is processing and what blocks it: its message, pending asks, and a blocked worker's stack. */
  why(address: string): Promise<Why>;
  /**
   * One level of an agent's state, at any path. Of a fixed agent or a child it is the live state, read between turns.
   * Rejects with MESH_INVALID_OPTION for a path that does not exist, and with MESH_NO_ANSWER if its worker is blocked.
   */
  browse(address: string, query?: BrowseQuery): Promise<BrowsedPage>;
  /**
   * Begins to record an agent's turns, and resolves with its reports. They end when `signal` aborts, when the loop over them
   * ends, or when a child ends or a member is removed. A worker has at most 16 taps.
   *
   * Rejects with UnknownActorError, with MESH_REQUEST at that limit, and with MESH_NO_ANSWER if the agent's worker is
   * blocked or its node is silent for 10 s. This call and the loop reject with MESH_STOPPED when the mesh stops, and for a
   * child with MESH_NODE_SILENT when its node does not answer.
   */
  tap(
    address: string,
    options?: { readonly signal?: AbortSignal },
  ): Promise<AsyncGenerator<TapEntry, void, void>>;
  /**
   * The number of fixed agents at or below an address that have a state but no `snapshot` hook, so that any restart loses
   * that state. Undefined if a worker does not answer within 2 s.
   */
  countUnsaved(address: string): Promise<number | undefined>;
  /**
   * The name by which the mesh reports what a numeric address, a member's short name or a child's path stands for. Another
   * node's child has that node's name first, as in `two/spawned-3`. Any other text stays as it is.
   *
   * For a child's path, it rejects with UnknownActorError if there is no such child, with MESH_NODE_SILENT if its node does
   * not answer or its sector is between nodes, and with MESH_STOPPED if it finds no child once `stop` was called.
   */
  resolveName(name: string): Promise<string>;
  agents(filter?: AgentFilter): readonly AgentImpedance[];
  /**
   * Like `agents`, with each agent's health: why it is down, since when, and its last error. On several nodes it also
   * has the names of the other nodes' agents, and `silent` if a node did not answer. Rejects with InvalidOptionError for
   * an unknown selection.
   */
  listAgents(filter?: AgentListFilter): Promise<AgentList>;
  clusters(sector: string): readonly ClusterSummary[];
  sectors(): readonly SectorSummary[];
  findBestAgents(capability: string, count: number, maxImpedance?: number): readonly string[];
  readonly deadLetters: DeadLetters;
  /** The journal of durable messages and states; undefined without a `dataDir`. */
  readonly journal: Journal | undefined;
  /** Conflicts that agents have reported: their permanent records and their resolution. */
  readonly conflicts: Conflicts;
  /** Conflicting data that is withheld from the mesh until a decision is made. */
  readonly quarantine: Quarantine;
  /** Questions to people. */
  readonly inbox: HumanInbox;
  /** Audit entries of all nodes that share a store; undefined without a {@link MeshOptions.store}. */
  readonly audits: AuditStore | undefined;
  /** Causal traces of messages and operations. */
  readonly traces: Traces;
  /** Signing, revocation and tokens; undefined when signing is off. */
  readonly trust: Trust | undefined;
  /** The other nodes that run this mesh; undefined without {@link MeshOptions.nodes}. */
  readonly nodes: Nodes | undefined;
  /** The last 1,024 log lines of this process's threads, oldest first. Empty with `log: "silent"`. */
  logs(): readonly LogEntry[];
  /** Recent incidents, newest first; bounded. */
  incidents(): readonly Incident[];
  /**
   * Restarts an agent, a cluster or a sector with the same mailbox and its stored state, and resolves when the agents
   * are ready again. `keepState: false` erases the stored states. It erases a named agent only by `kind:key`, or by
   * `kind:*` for the active ones of a kind.
   */
  restart(address: string, options?: RestartOptions): Promise<RestartResult>;
  /**
   * Kills an agent, a role holder or a worker immediately. For an agent, its supervisor decides what follows.
   * `sector-1` kills that sector's coordinator and `sector-1/cluster-2` that cluster's lead; another holder takes over.
   * A worker (`worker-1`, or `two/worker-1` on node `two`) is replaced.
   */
  kill(target: string): Promise<void>;
  /**
   * Hot-reloads an agent module from its file, between turns and keeping the agents' states. A version that cannot be
   * loaded is refused. One whose agents fail within `windowMs` is rolled back. `module` is a file name, path or URL;
   * default: all file modules. The module's imports are not reloaded.
   *
   * - A version is also refused when it ends its trial thread, takes over 20 s to load, or has a capability that the
   *   mesh lacks.
   * - The new version's `configure` runs, `become` ends, and spawned children keep their behavior. Timers continue
   *   unless `restore` starts new ones. If a `restore` throws, all agents roll back.
   * - When the window ends, the {@link ConfigureContext.signal} of the version that is not kept aborts.
   * - A rollback keeps the agents' current states where the old version can restore them, and otherwise returns to the
   *   states from before the reload. A worker that does not roll back is replaced; one that an operator kills causes no
   *   rollback.
   * - Running versions are copied to `.reloaded/` in the data directory, or to the temporary directory, so a replaced
   *   worker gets the same version. New files that a module writes next to `import.meta.url` are stored with that
   *   copy. They outlast it, and a warning gives their paths.
   */
  reload(module?: string, options?: ReloadOptions): Promise<readonly ReloadResult[]>;
  /** The current leads and coordinators, and their terms. */
  readonly roles: Roles;
  /** Delegated tasks in progress: listing, finding misassigned ones, and reassigning them. */
  readonly tasks: Tasks;
  /** Lists and cancels the operations that wait for their T, or run. */
  readonly operations: Operations;
  /** Adds and removes agents while the mesh runs. */
  readonly scale: Scale;
  /**
   * Diagnoses `auto` (the whole mesh), a sector, a cluster, an agent or a worker. Reports a repair plan, carries it out
   * and verifies the result.
   */
  heal(target?: string, options?: HealOptions): Promise<HealResult>;
  /**
   * Pauses all agents, or a sector, a cluster or one agent, between messages. Freezing the whole mesh also saves its
   * state to a file if there is a data directory. Resolves when the agents have paused, or with the late workers.
   * `kind:key` also pauses an agent that is not in memory.
   *
   * Rejects with MESH_FROZEN if it is frozen already, and with MESH_FREEZE_BUSY during another freeze or thaw of the
   * whole mesh. After MESH_NOT_PRESERVED the mesh is frozen but its state was not saved.
   *
   * While the mesh is frozen, `restart` and `kill` of agents reject with MESH_FROZEN; a killed worker's replacement is
   * frozen too. `stop` drains nothing: waiting messages become dead letters, and are in the file.
   *
   * Frozen parts may be nested. In a part, awaiting turns finish and spawned children keep running.
   */
  freeze(scope?: string, options?: FreezeOptions): Promise<FreezeResult>;
  /**
   * Resumes everything that is frozen, or the part that `scope` names.
   *
   * Rejects with MESH_NOT_FROZEN when there is nothing to thaw. A scope thaws only that part, not others inside it.
   */
  thaw(scope?: string): Promise<ThawResult>;
  /** The state of the mesh while it is frozen as a whole, as plain data. */
  cut(): Cut;
  /**
   * Takes a snapshot of a running mesh, pausing it briefly. The mesh stays frozen if it was frozen before or is frozen
   * meanwhile. Waits for a freeze or thaw in progress. Rejects while only a part is frozen, and if a worker does not
   * pause in time.
   */
  liveCut(): Promise<LiveCut>;
  /**
   * Writes a verified backup of the whole mesh, as the command `backup` does. Rejects as {@link liveCut} does, with
   * MESH_STOPPED, or with the error of the file system.
   */
  backup(options?: BackupOptions): Promise<BackupResult>;
  on<E extends keyof MeshEvents>(event: E, listener: (detail: MeshEvents[E]) => void): () => void;
  /**
   * Stops the mesh. It first lets agents finish their messages and `later` promises for up to `deadlineMs` (default 10,000),
   * and then stops them in reverse order of start.
   *
   * Rejects, after it has stopped, if the latest changes (MESH_JOURNAL_DISK) or entries of the conflict log
   * (MESH_CONFLICT_LOG) could not be written, or if a node could not hand its sectors or its journal to the others
   * (MESH_HANDOVER).
   *
   * From the call on, outside tells are `rejected` and asks reject with MeshStoppedError. The hooks `stopped` and
   * `cleanup` get 2 s together. At the deadline, running turns are cut off. With a `dataDir`, the next start handles the tells that
   * remain. A journaled operation that is
   * cut off rejects with MESH_STOPPED and continues at the next start.
   *
   * @example
   * process.once("SIGTERM", () => mesh.stop().then(() => process.exit()));
   */
  stop(options?: { readonly deadlineMs?: number }): Promise<void>;
}

/** A mesh with a `tree`. `Roles` is the type of its `agent` module. */
export type MeshWithTree<Roles = object> = WithTree<Mesh, Roles>;

/** A mesh that was created with `kinds`. `Kinds` is the type of their module. */
export interface MeshWithKinds<Kinds = UntypedKinds>
  extends Mesh,
    NamedAccess<Kinds>,
    EventAccess<Kinds>,
    WatchAccess<Kinds>,
    TickAccess<Kinds> {
  readonly named: NamedAgents;
}
