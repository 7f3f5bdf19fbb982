import type { RemoteClockReading } from "../../coordination/clocks/remote-clocks.ts";
import type { Kpis } from "../../coordination/kpis/kpis.ts";
import type { PredictorKind } from "../../coordination/prediction/prediction.ts";
import type { AgentHealth } from "../../coordination/registry/agent-health.ts";
import type { AgentImpedance } from "../../coordination/registry/agent-impedance.ts";
import type {
  ClusterSummary,
  GlobalStats,
  SectorSummary,
} from "../../coordination/registry/summary.ts";
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { Topology, TopologyOptions } from "../../coordination/topology/topology.ts";
import type { AskOptions, SendOptions, TellOptions } from "../actor/context.ts";
import type { Receipt } from "../actor/receipt.ts";
import type { ActorRef, Target } from "../actor/ref.ts";
import type { Answer } from "../actor/result.ts";
import type { AllProgress } from "../named/all.ts";
import type { BrowsedPage, BrowseQuery } from "../named/browse.ts";
import type { Devices } from "../named/device-access.ts";
import type { RemoteKindOptions } from "../named/devices.ts";
import type { EventAccess } from "../named/events.ts";
import type { TickAccess } from "../named/every.ts";
import type { NamedAccess, UntypedKinds } from "../named/handle.ts";
import type { NamedAgents, NamedInspection } from "../named/named-agents.ts";
import type { WatchAccess } from "../named/watches.ts";
import type { Alert, Alerts, AlertWebhook } from "../services/alert-api.ts";
import type { BacklogStatus } from "../services/backlog-api.ts";
import type {
  BreakerOptions,
  CircuitEvent,
  Circuits,
  OpenCircuits,
} from "../services/circuit-api.ts";
import type { Conflicts, HumanInbox, Quarantine } from "../services/conflict-api.ts";
import type { FailureReport } from "../services/failure-api.ts";
import type { FreezeOptions, FreezeResult, Frozen, ThawResult } from "../services/freeze-api.ts";
import type { HealOptions, HealResult } from "../services/heal-api.ts";
import type { Incident } from "../services/incident-api.ts";
import type { Journal, JournalStatus } from "../services/journal-api.ts";
import type { AgentCounts, Live } from "../services/live-api.ts";
import type { LogEntry } from "../services/log-api.ts";
import type { ModeEvent, Modes, OperatorOptions } from "../services/mode-api.ts";
import type { ReloadOptions, ReloadResult } from "../services/reload-api.ts";
import type { RestartOptions, RestartResult } from "../services/restart-api.ts";
import type { CoordinatorReport, LeadReport, Roles } from "../services/roles-api.ts";
import type { Scale } from "../services/scale-api.ts";
import type { AuditStore, StoreOptions, StoreStatus } from "../services/store-api.ts";
import type { Threat, ThreatStatus, Threats } from "../services/threat-api.ts";
import type { Traces } from "../services/trace-api.ts";
import type { Trust, TrustLevel, TrustStatus } from "../services/trust-api.ts";
import type { Why } from "../services/why-api.ts";
import type { AgentSource, AgentsByClass } from "./agent-api.ts";
import type { BackupOptions, BackupResult, BackupSchedule, BackupStatus } from "./backup-api.ts";
import type { Cut, LiveCut } from "./cut.ts";
import type { LlmAgentOptions, ModelPause } from "./llm-api.ts";
import type { NodeOptions, NodeOutage, Nodes, NodesStatus } from "./node-api.ts";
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
  LeftOut,
  Operation,
  Operations,
  PipelineOptions,
  PipelineResult,
  PipelineStage,
  RefusalReport,
  Routes,
  SkipCounts,
} from "./operation-api.ts";
import type { CascadeSchedule } from "./schedule-api.ts";
import type {
  Children,
  RestartType,
  SupervisionOptions,
  SupervisionPolicy,
} from "./supervision.ts";
import type { TaskCounts, Tasks } from "./task-api.ts";
import type { Tree, TreeChanges, WithTree } from "./tree.ts";

/** The status of a mesh, as the `status` command shows it. Read from shared memory, without involving agents. */
export interface MeshStatus extends BacklogStatus {
  readonly agents: AgentCounts;
  readonly sectors: { readonly total: number; readonly healthy: number };
  /** Mean impedance score, on a scale of 0 to 1,000. */
  readonly meanImpedance: number;
  readonly p95Impedance: number;
  /** Number of heartbeats since the mesh started. */
  readonly heartbeats: number;
  readonly messages: {
    /** Messages sent in the whole mesh. An answer is counted only if it has to wait for the disk or for capacity. */
    readonly sent: number;
    /** Messages that the receiver's worker has taken into custody. */
    readonly accepted: number;
    readonly handled: number;
    readonly expired: number;
    readonly deadLettered: number;
    /** Messages that are accepted and not finished yet. */
    readonly inFlight: number;
    /** Delivered again after the death of a worker. */
    readonly redelivered: number;
    /** Messages of priority 0, 1 and 2 that were refused at the sender, because of a flood or the operating mode. */
    readonly shed: readonly [background: number, normal: number, high: number];
    readonly conflicts: number;
    /** Frames rejected as malformed. */
    readonly corrupt: number;
  };
  /**
   * Messages that are unaccounted for: accepted − handled − expired − dead-lettered − in flight. Always 0.
   */
  readonly lost: number;
  readonly restarts: { readonly agents: number; readonly workers: number };
  /** This node's workers; those of other nodes are in `nodes`. */
  readonly workers: readonly WorkerStatus[];
  readonly uptimeMs: number;
  /** The latest step of this machine's wall clock since the start: by how many ms, and its date. Absent if there was none. */
  readonly clockStep?: { readonly byMs: number; readonly atMs: number };
  /** The queue of delegated tasks. */
  readonly tasks?: TaskCounts;
  /** Conflicts reported within the last hour; absent while they are not counted. */
  readonly conflictsLastHour?: number;
  /** The operating mode, once it has been determined; otherwise it follows from the active rate. */
  readonly mode?: "FULL" | "DEGRADED_LIGHT" | "DEGRADED_MODERATE" | "DEGRADED_SEVERE" | "EMERGENCY";
  /** How long ago the last cascade ended, ms; absent when there was none. */
  readonly lastCascadeMs?: number;
  /** `frozen` only when the whole mesh is frozen. */
  readonly state: "starting" | "running" | "frozen" | "stopping" | "stopped";
  /** Keys and signatures; absent with `trust: "off"`. */
  readonly trust?: TrustStatus;
  /** Where the conflict log is stored, and whether it is reachable. */
  readonly store?: StoreStatus;
  /** This node's journal; absent without a `dataDir`. */
  readonly journal?: JournalStatus;
  /** Log lines of this process, from all threads, that were dropped because the log could not be written. */
  readonly droppedLogLines?: number;
  /** Open threats and the responses in force; absent if no threat has been detected. */
  readonly threats?: ThreatStatus;
  /**
   * Number of circuit breakers that are not CLOSED, by level; absent if there are none. Agents behind them count as
   * active, but get little or no traffic.
   */
  readonly openCircuits?: OpenCircuits;
  /**
   * Number of agents for which circuit breakers refuse traffic; absent if there are none. They still count as active.
   */
  readonly isolatedAgents?: number;
  /**
   * Agents that are stopped because their snapshots could not be restored: their number, and the first few addresses.
   * Absent when there are none.
   */
  readonly unrestored?: { readonly count: number; readonly addresses: readonly string[] };
  /** The models that are paused for more than a minute; absent if there is none. */
  readonly modelPauses?: readonly ModelPause[];
  /** The last backup and the next; absent if there is neither. */
  readonly backups?: BackupStatus;
  /** What is frozen, the mesh or parts of it; absent when nothing is. */
  readonly frozen?: readonly Frozen[];
  /** The nodes that run the mesh; absent for a standalone mesh. */
  readonly nodes?: NodesStatus;
}

/** The status of one worker thread, as the watchdog sees it. */
export interface WorkerStatus {
  /** The worker's name, such as `worker-1`. */
  readonly name: string;
  readonly state:
    | "starting"
    | "running"
    | "parked"
    | "blocked"
    | "frozen"
    | "restarting"
    | "stopped";
  /** Present if the worker was terminated while `blocked` in a native call. Its successor starts when that returns. */
  readonly isInNativeCall?: true;
  readonly agents: number;
  readonly turns: number;
  readonly restarts: number;
  /** Bytes in use in its JavaScript heap, as of the last heartbeat period. Absent in a simulated mesh. */
  readonly heapBytes?: number;
  /** The agent whose turn is running, and for how long, ms. */
  readonly current?: { readonly address: string; readonly sinceMs: number };
}

/** Everything `inspect` shows of one address (agent, cluster, sector or orchestrator). */
export interface Inspection {
  /** Present if the agent is down or has had an error. */
  readonly health?: AgentHealth;
  readonly address: string;
  readonly kind: "agent" | "lead" | "coordinator" | "orchestrator" | "spawned";
  readonly worker: string;
  readonly impedance: AgentImpedance;
  readonly restarts: number;
  /** Number of incarnations of the agent so far. Each restart begins a new one. */
  readonly generation: number;
  readonly handled: number;
  readonly failed: number;
  /** The message being handled, if any, and since when. */
  readonly current?: {
    readonly sequence: number;
    readonly sinceMs: number;
    readonly waitsOn: readonly string[];
    /** The turn is awaiting something, so its thread is free for other agents. */
    readonly suspended: boolean;
  };
  /** `stashed` counts the messages that it has put aside; absent if there are none, or its worker does not answer. */
  readonly queue: { readonly depth: number; readonly bytes: number; readonly stashed?: number };
  /** Absent if it has spawned none, or its worker does not answer. */
  readonly children?: Children;
  /** The policy that a supervisor applies, or that applies to a fixed agent and its children. */
  readonly policy?: SupervisionPolicy;
  /** The last 20 failures of it and of everything below it, and what their supervisors decided, newest first. */
  readonly incidents: readonly Incident[];
  /**
   * The agent's state, printed by its worker, or why the state is unavailable, for example because the worker is
   * blocked.
   */
  readonly state: { readonly value: string } | { readonly unavailable: string };
  /** The clock of the external system behind the agent, once it has been measured. */
  readonly clock?: RemoteClockReading;
  readonly cluster?: ClusterSummary;
  readonly sector?: SectorSummary;
  /** The lead of the agent's cluster; `coordinator` is the coordinator of its sector. */
  readonly lead?: LeadReport;
  readonly coordinator?: CoordinatorReport;
  /** The details of a named agent; absent for other agents. */
  readonly named?: NamedInspection;
}

export type DeadLetterReason =
  | "mailbox-full"
  | "dropped-oldest"
  | "expired"
  | "stopped"
  | "quarantined"
  | "poison"
  | "unknown-actor"
  | "undecodable"
  | "mesh-stopping"
  | "capability"
  | "circuit-open"
  /** A `volatile` message whose worker died. */
  | "volatile"
  /** The message's sender is revoked, or does not run on the thread that sent it (see {@link MeshOptions.trust}). */
  | "untrusted"
  /** The message was for an agent whose keys are revoked. */
  | "revoked"
  /** The receiving agent called `refuse`, and no caller was waiting for an answer. */
  | "refused"
  /** A one-way call was sent to a service, and its answer was lost. It may have run, so a replay may run it twice. */
  | "uncertain"
  /** Its turn threw or was cut short by a restart, a stop or a `kill`. A stored state has none of its changes. */
  | "failed";

export interface DeadLetter {
  readonly id: number;
  /** Name of the node that holds the letter; ids are per node. Absent in a single-process mesh. */
  readonly node?: string;
  readonly atMs: number;
  readonly reason: DeadLetterReason;
  readonly target: string;
  readonly sender: string | undefined;
  readonly sequence: number;
  readonly priority: number;
  /** The decoded message, if it is still stored and can be decoded. */
  readonly message: unknown;
  /** Present when the message was durable: the letter is stored, and is listed again after a restart, with a new id. */
  readonly durable?: true;
  /** Present when the caller was told that this call timed out or was aborted, and so may have repeated it. */
  readonly callerGaveUp?: true;
  /** If a workflow failed: the id of its run, which a replay of this letter continues. */
  readonly run?: string;
  /** For a signal that its run has not received: the id of that run, which alone a replay of this letter can reach. */
  readonly signalRun?: string;
  /** Present when the call's arguments are in the store instead of `message`. A replay reads them from there. */
  readonly hasLargeArguments?: true;
}

export interface DeadLetters {
  /** Lists the dead letters, newest first. */
  list(options?: {
    readonly reason?: DeadLetterReason;
    readonly target?: string;
    readonly limit?: number;
  }): readonly DeadLetter[];
  /** Counts by reason, since the start and in the current window. With `node`, for this node only. */
  summary(of?: "mesh" | "node"): {
    readonly total: Readonly<Record<DeadLetterReason, number>>;
    readonly window: Readonly<Record<DeadLetterReason, number>>;
    readonly windowMs: number;
  };
  /**
   * Resends a dead letter to its target. True if it was accepted, which removes it from the list. For another node's
   * letter pass that node's name; MESH_NODE_SILENT if it does not answer. A durable letter is sent durably and at most
   * once, even across a crash. If the journal cannot be written (MESH_JOURNAL_DISK), the letter stays.
   * On several nodes, a replay that is not confirmed within a minute rejects with MESH_CALL_UNCERTAIN, and continues.
   *
   * A durable letter is sent from outside the mesh, with its priority and without a TTL. If it is refused at once, for
   * example by an open breaker, the result is false and the letter stays; if it dies later, it becomes a new letter. A
   * letter that cannot be decoded, or was for a spawned child of an earlier run, cannot be replayed.
   */
  replay(id: number, node?: string): Promise<boolean>;
  /**
   * Replays the dead letters that match a filter, oldest first, and at most `limit` (default: all). Unless the filter
   * has a `reason`, it leaves out the calls whose caller was told that they timed out or were aborted, and `leftOut`
   * counts them. `remaining` counts the other letters that stay in the list. Rejects with InvalidOptionError, or as `replay` does.
   */
  replayAll(filter?: {
    readonly reason?: DeadLetterReason;
    /** An address, or `lamp:*` for a kind. */
    readonly target?: string;
    readonly node?: string;
    readonly limit?: number;
  }): Promise<{ readonly replayed: number; readonly remaining: number; readonly leftOut?: number }>;
}

export interface AgentFilter {
  readonly class?: ImpedanceClass;
  /** `active` includes agents that are degraded but still work, as the counts of `status` do. */
  readonly state?: "active" | "degraded" | "offline" | "quarantined";
  readonly capability?: string;
  /** `sector-7`, `sector-7/cluster-4`, or `lamp:*` for the active agents of a kind. */
  readonly within?: string;
  /** Also lists the spawned children on this node, of the agents that `within` selects. Default false. */
  readonly children?: boolean;
  /** Slowest first, by latency plus queued work plus processing time. */
  readonly slow?: boolean;
  /** Maximum number of agents listed. Default 100. */
  readonly limit?: number;
}

/** Which agents `mesh.listAgents` lists. */
export interface AgentListFilter extends Omit<AgentFilter, "children"> {
  /** Worst first: agents that are down, then those with an error in the last five minutes, then the slowest. */
  readonly worst?: boolean;
  /** Only agents that stand for a device, a service or an adapter's remote system. */
  readonly remote?: boolean;
  /** Only agents that have restarted, have children that did, or stay down after a failure. Most restarts first. */
  readonly restarts?: boolean;
}

/** An agent's row of the registry, with its health. */
export interface ListedAgent extends AgentImpedance, AgentHealth {
  /** Whether operations and tasks are routed around it, for a reason other than a circuit breaker or a freeze. */
  readonly isAvoided: boolean;
  /** Its restarts, and those of its spawned descendants; absent if there are none. */
  readonly restarts?: number;
  /** The descendants' part of `restarts`; absent if there are none. */
  readonly childRestarts?: number;
  /** False while its times are only those that its class assumes. */
  readonly isMeasured: boolean;
  /** False until it has handled a message; a probe or heartbeat measures only the latency. */
  readonly isProcessingMeasured: boolean;
  /** Why the list lacks named agents: a message for each node that did not answer, and one while sectors move. */
  readonly silent?: readonly string[];
}

/** What an agent has given to `ctx.emit`. */
export interface EmittedEvent {
  /** The agent's name in the tree, or else its address. */
  readonly agent: string;
  readonly name: string;
  readonly value: unknown;
  /** Set if a listener may have had this event before a crash. */
  readonly redelivered?: true;
}

/** A mesh with a `tree`. `Roles` is the type of its `agent` module. */
export type MeshWithTree<Roles = object> = WithTree<Mesh, Roles>;

/** Events of `mesh.on`. */
export interface MeshEvents {
  incident: Incident;
  /**
   * A fixed agent on this node has called `ctx.emit`. The first listener also gets up to 16 MiB of events from before
   * there was any, such as those of `init`.
   */
  emit: EmittedEvent;
  deadLetter: DeadLetter;
  workerLost: { readonly worker: string; readonly reason: string };
  workerBack: { readonly worker: string; readonly afterMs: number; readonly redelivered: number };
  /** Startup progress: how many agents are ready, and the total. */
  progress: { readonly ready: number; readonly total: number };
  state: MeshStatus["state"];
  frozen: Frozen;
  thawed: ThawResult;
  /** Only with several nodes: this node cannot serve. It is emitted with undefined when the node can serve again. */
  outage: NodeOutage | undefined;
  /** A circuit breaker has become OPEN, HALF_OPEN or CLOSED. */
  circuit: CircuitEvent;
  /** `mesh.restart`, or the `restart` command, has restarted agents. A restart after a failure is an `incident`. */
  restart: { readonly address: string; readonly restarted: number };
  /**
   * Only with remote kinds: an operation that was started on this node has been aborted before its T. Emitted once all
   * devices that had received the operation have confirmed the abort, and after 2 s at the latest.
   */
  aborted: {
    readonly operationId: string;
    /** T, ms since the epoch. */
    readonly arrivalMs: number;
    /** What the operation's call was rejected with. */
    readonly reason: unknown;
    /**
     * The devices that have not confirmed the abort, as `kind:key`. They act at T unless they reconnect before then.
     */
    readonly unreached: readonly string[];
    /** False if a sector did not answer, so that its devices are missing from `unreached`. */
    readonly isComplete: boolean;
  };
  /** A scatter-gather or a cascade has ended without its quorum. */
  quorumMissed: {
    readonly kind: string;
    /** One id, or one for each phase of a priority-first cascade. */
    readonly operationIds: readonly string[];
    readonly addressed: number;
    readonly ready: number;
    readonly reason: string;
  };
  /**
   * An occurrence of a schedule, or an operation that has waited for its T, has its `result` or has failed with `error`. Agents may
   * still be catching up. On several nodes, the orchestrator's node emits it.
   */
  operationEnded: {
    readonly id: string;
    readonly schedule?: string;
    /** T, ms since the epoch. */
    readonly arrivalMs: number;
    /** For a call of `all`, it is an `AllResult`. */
    readonly result?: GatherResult | CascadeResult;
    readonly error?: Error;
  };
  /** The operating mode has changed. */
  mode: ModeEvent;
  /** A module reload has succeeded or failed. */
  reload: ReloadResult;
  /** A threat was detected, contained or lifted, or has ended. */
  threat: Threat;
  /**
   * A service of this node has gone down, has come back or is given up, or a check of `health` has begun or ceased to
   * fail. A listener also gets the latest alerts from before there was any.
   */
  alert: Alert;
}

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
   * The number of fixed agents at or below an address that have a state but no `snapshot` hook, so that any restart loses
   * that state. Undefined if a worker does not answer within 2 s.
   */
  countUnsaved(address: string): Promise<number | undefined>;
  agents(filter?: AgentFilter): readonly AgentImpedance[];
  /**
   * Like `agents`, with each agent's health: why it is down, since when, and its last error. On several nodes it also
   * has the names of the other nodes' agents. Rejects with InvalidOptionError for an unknown selection.
   */
  listAgents(filter?: AgentListFilter): Promise<readonly ListedAgent[]>;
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

export interface BroadcastOptions<Select extends AgentSelection = string> extends SendOptions {
  /** The agents to send to: an address, an impedance class or a capability. Default: all agents. */
  readonly select?: Select;
  /** An agent that has not answered by then counts as TRANSIT, ms. Default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /**
   * Called with the progress, as for `mesh.all`. `failed` counts conflicts and refusals. The agents of other nodes are
   * counted a sector at a time.
   */
  readonly onProgress?: (progress: AllProgress) => void;
}

export interface BroadcastResult {
  /** Every agent that the selection names: `addressed + skipped`. */
  readonly selected: number;
  readonly addressed: number;
  readonly ready: number;
  readonly conflict: number;
  /** Addressed and neither READY nor in CONFLICT: timed out, failed or `refused`. */
  readonly transit: number;
  /** Agents in `transit` whose handler refused the message. */
  readonly refused: number;
  /** The agents that refused, with their reasons. */
  readonly refusals: readonly RefusalReport[];
  /** Number of agents that were selected but not sent to. */
  readonly skipped: number;
  /** Number of skipped agents by reason. */
  readonly skippedBy: SkipCounts;
  /** The devices that the selection left out; absent if there are none. */
  readonly leftOut?: LeftOut;
  readonly elapsedMs: number;
}

/** Mailbox limits and overflow policies (docs/fixed-reference.md). */
export interface MailboxOptions {
  /** Maximum messages waiting at one agent. Default 1,024. */
  readonly maxMessages?: number;
  /** Maximum bytes waiting at one agent, including a header of 64 bytes for each message. Default 1 MiB. */
  readonly maxBytes?: number;
  /** What happens at a full mailbox, for each priority from 0 to 3. Default: drop-oldest, block, block, block. */
  readonly overflow?: readonly [OverflowPolicy, OverflowPolicy, OverflowPolicy, OverflowPolicy];
}

export type OverflowPolicy = "block" | "drop-oldest" | "drop-newest" | "reject";

export interface MeshOptions {
  /**
   * The agents' code: the URL or path of a module whose default export is a behavior, a built-in kind (`{ http: { url }
   * }`), one of these per class (`{ CLASS_A_EDGE: …, default: … }`), or a function that returns one for an address.
   * Required unless there are `kinds` or `remoteKinds`.
   */
  readonly agent?:
    | AgentSource
    | AgentsByClass
    | ((address: string, impedanceClass: ImpedanceClass) => AgentSource)
    | undefined;
  /** Named agents: the URL or path of a module whose exports are made by `defineKind`. */
  readonly kinds?: string | URL | undefined;
  /** Kinds of named agents that join from outside with `joinMesh`, by name: `{ lamp: { joinToken } }`. */
  readonly remoteKinds?: Readonly<Record<string, RemoteKindOptions>> | undefined;
  /**
   * Maximum named agents in memory at once, 1 to 1,000,000. The mesh allows somewhat more, because names spread
   * unevenly over sectors. At the limit, the least recently used agent is unloaded. Default 30,000.
   */
  readonly maxActive?: number;
  /**
   * The language model that actions of `kinds` use as `ctx.llm`. Default: that of the mesh's `llm` agents, if all have
   * the same options. Equal options share their budgets and back-off with those agents.
   */
  readonly llm?: LlmAgentOptions | undefined;
  /** Passed to the `configure(options)` export of `kinds`, and of each module without options of its own. Must be cloneable. */
  readonly agentOptions?: unknown;
  /**
   * The layout of the fixed agents. Default: that of `from`, or else 100 sectors of 10 clusters of 30 agents. A mesh
   * with only named agents takes no topology: set `maxActive` instead.
   */
  readonly topology?: TopologyOptions;
  /** The fixed agents by name, instead of a `topology`, of which only `spawnCapacity` may then be given. */
  readonly tree?: Tree | undefined;
  /** The renames and removals since the tree that the data directory, or `from`, was stored with. */
  readonly treeChanges?: TreeChanges | undefined;
  /**
   * A mesh snapshot to start from, such as one from `readCut`. Restores its states, messages and learned timings. The
   * topology must match; the number of workers and the `tree` may differ.
   */
  readonly from?: Cut;
  /**
   * Number of threads that run agents, 1 to 254, and at most one per sector. Default: one per core, within that limit,
   * and at most one for each 128 MiB of the container's or machine's memory beyond the first 160 MiB.
   */
  readonly workers?: number;
  readonly mailbox?: MailboxOptions;
  /** Has no effect: values are always copied as `structuredClone` copies them, or refused. */
  readonly values?: "exact";
  /**
   * Maximum encoded size of one message, bytes. Default 64 KiB, or up to 260,992 with `llm` agents
   * (docs/language-models.md).
   */
  readonly maxPayloadBytes?: number;
  /** Shared memory for each worker's unfinished messages and snapshots, bytes. Default 64 MiB. */
  readonly custodyBytes?: number;
  /**
   * Maximum total size of the messages that wait because their mailboxes are full, bytes. Default 4 GiB on disk with a
   * `dataDir` (at most 24 GiB), otherwise 256 MiB of memory (at most 1.5 GiB). Beyond it, messages for agents that are
   * behind are refused.
   */
  readonly overflowBytes?: number;
  /**
   * A message is set aside as a `poison` dead letter after this many workers have died while handling it. Default 3.
   */
  readonly maxDeliveries?: number;
  /** Heartbeat period, ms. Default 5,000. */
  readonly heartbeatMs?: number;
  /**
   * A turn that has not yielded for this long is reported and its worker replaced, ms. On Linux, the time in which the
   * worker waits for a core does not count. Default 2,000.
   */
  readonly watchdogMs?: number;
  /** How failed agents are restarted, in the whole mesh and in `regions` of it. */
  readonly supervision?: SupervisionOptions;
  /** The method that predicts how long each agent needs to be READY. Default "arrival". */
  readonly predictor?: PredictorKind;
  /** Whether an agent that ends is started again. Default "transient": after a failure, not after `ctx.stop()`. */
  readonly restart?: RestartType;
  /**
   * Directory for the journal, the store of named agents, the conflict log and frozen files; created if missing.
   * Without it nothing is written to disk, and a limited amount of this data is kept in memory.
   */
  readonly dataDir?: string;
  /**
   * A PostgreSQL database, such as `postgres://user@host/database`. The start rejects with MESH_STORE if it is
   * unreachable.
   *
   * - With `nodes`, even `nodes: {}`, it keeps the named agents and the conflict log. A new mesh also keeps its leases
   *   and journal copies there, so the data directory need not last.
   * - Without `nodes`, it keeps only the conflict log. A mesh with kinds is then refused, unless `agents: "local"`
   *   says that its named agents stay in the data directory.
   */
  readonly store?: string | StoreOptions;
  /**
   * Starts with an empty journal; the old one is renamed and kept next to it. Default: continues with the journal's
   * states and messages.
   */
  readonly fresh?: boolean;
  /**
   * Backs the mesh up on a schedule, such as `{ to: "/mnt/backups", cron: "0 3 * * *", keep: 14 }`. A backup that was
   * missed is made at the next start. Of several nodes, one makes it. Requires `dataDir`.
   */
  readonly backups?: BackupSchedule | undefined;
  /** Webhooks that get this node's alerts, such as `[{ url: { env: "SLACK_URL" } }]`. Each gets at most one message in 10 s. */
  readonly alerts?: readonly AlertWebhook[] | undefined;
  /**
   * How long a start waits for another process to release `dataDir` before it fails with MESH_DATA_IN_USE, ms. Default
   * 0; under pm2, 60,000.
   */
  readonly dataWaitMs?: number;
  /**
   * Whether a mesh with a `dataDir` listens there on a socket that only its owner can open, through which `mesh-30k`
   * commands reach it. Default true. If the socket cannot be made, the mesh starts with the warning MESH_NO_CONTROL.
   */
  readonly control?: boolean;
  /** Interval for writing changed states to disk, ms. A crash can undo this much of the changes that no answer or event has shown. Default 1,000. */
  readonly checkpointMs?: number;
  /**
   * Which messages are signed and verified: those between `nodes`, also those from the main thread (`boundary`), `all`
   * that cross a thread, or none (`off`). Revocation, tokens and evidence work at every level except `off`. Uses the
   * keys from `keys init`, or else ephemeral keys. Default "nodes".
   */
  readonly trust?: TrustLevel;
  /**
   * Runs the mesh across several processes, on one or more machines. PostgreSQL (`store`) or else JetStream keeps
   * what they share. NATS carries their messages if `join` is set, and otherwise PostgreSQL does. Each node runs some
   * sectors and takes over those of a node that dies. All nodes must have the same topology and fixed agents
   * (docs/multi-node.md).
   *
   * Named agents on several nodes require both `store` and `dataDir`.
   */
  readonly nodes?: NodeOptions;
  /** `pino` level. Default "info"; "silent" for none. */
  readonly log?: "debug" | "info" | "warn" | "error" | "silent";
  /** Path of the log file; default stderr. One JSON line per event, or human-readable lines on a terminal. */
  readonly logFile?: string;
  /** Also logs each message that an agent receives, with its full payload. Default false. */
  readonly logBodies?: boolean;
  /** Recurring cascades, by name. */
  readonly schedules?: Readonly<Record<string, CascadeSchedule>>;
  /** Overrides the default thresholds and times of the circuit breakers. */
  readonly breakers?: BreakerOptions;
  /** Callbacks for approving operations and saving state while the mesh is degraded. */
  readonly operators?: OperatorOptions;
  /** Reloads the agents' modules when their files change, as {@link Mesh.reload} does. Default false. */
  readonly watch?: boolean | ReloadOptions;
  /** Seed of every fixed agent's `ctx.random`; default from the system. */
  readonly seed?: number;
  readonly signal?: AbortSignal;
  readonly onProgress?: (progress: MeshEvents["progress"]) => void;
}

/** A mesh that was created with `kinds`. `Kinds` is the type of their module. */
export interface MeshWithKinds<Kinds = UntypedKinds>
  extends Mesh,
    NamedAccess<Kinds>,
    EventAccess<Kinds>,
    WatchAccess<Kinds>,
    TickAccess<Kinds> {
  readonly named: NamedAgents;
}
