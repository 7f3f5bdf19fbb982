import type { OperatingMode } from "../../coordination/safeguards/operating-mode.ts";
import type { TopologySize } from "../../coordination/topology/topology.ts";
import type { CircuitStatus } from "../services/circuit-api.ts";
import type { Frozen } from "../services/freeze-api.ts";
import type { LogEntry } from "../services/log-api.ts";
import type { Threat } from "../services/threat-api.ts";
import type { KeyOrder } from "../services/trust-types.ts";
import type { BackupRecord } from "./backup-api.ts";
import type { OpenOperation } from "./open-operations-api.ts";
import type { AvoidedRoute } from "./operation-api.ts";
import type { MeshStatus, WorkerStatus } from "./status-api.ts";
import type { ToldTasks } from "./task-api.ts";

/**
 * Options for running as one of several nodes. With a PostgreSQL `store`, `{}` is enough. Without one, `join` must name
 * a NATS server with JetStream.
 */
export interface NodeOptions {
  /**
   * URL of a NATS server, `nats://host:4222` or `tls://…`, or of several servers in one NATS cluster. In a cluster of three
   * or more, each JetStream stream has three replicas. The URL may include a login:
   * `nats://user:password@host`. Default: the `store` carries the messages, with LISTEN and NOTIFY. Stop all nodes to
   * switch between the two.
   */
  readonly join?: string | readonly string[];
  /** Unique name of this node: letters, digits, `-` and `_`. Default: the host, the process id and random digits. */
  readonly name?: string;
  /** Name of the mesh; nodes with the same value run one mesh. Default "mesh". */
  readonly mesh?: string;
  /**
   * Duration of this node's lease, ms. If the node is silent for longer, it is declared dead and other nodes take its
   * sectors. Default 2,000.
   *
   * The lease is renewed four times in this period. A node is declared dead after 1.25 times its own `leaseMs`, or 2.25
   * times if the observing node could not write to the shared store in the meantime. Nodes may use different values, so
   * the value can be changed one node at a time.
   */
  readonly leaseMs?: number;
  /** Number of nodes expected at startup. Until they have joined, each takes only its share of sectors. Default 1. */
  readonly expected?: number;
  /** How long to wait for the expected nodes, ms. Default 30,000. */
  readonly patienceMs?: number;
  /** How long agents may drain their mailboxes before their sector moves to another node, ms. Default 2,000. */
  readonly drainMs?: number;
  /**
   * How long this node runs before it gets its share of sectors from nodes with a lower `version` of a kind, ms. A
   * release that fails sooner has migrated no agent. It gets a sector earlier if a call needs its code, or if the
   * sector's node stops. Default 30,000.
   */
  readonly upgradeDelayMs?: number;
  /**
   * The transport for this node's messages and acknowledgements; both deliver at least once. "core" uses core NATS,
   * with up to 1,024 messages per frame. "jetstream" uses an in-memory stream on the server, with up to 256 per frame,
   * and buffers them for a node that is briefly disconnected. Default "core", which is faster.
   */
  readonly frames?: FrameTransport;
  /**
   * The shared secret with which nodes authenticate each other, at least 32 characters (`openssl rand -hex 32`).
   * Default: MESH_JOIN_SECRET, else a generated one, in the `store` or in ~/.mesh-30k/join.secret. Not used if the data
   * directory has keys or if trust is off.
   */
  readonly secret?: string;
  /**
   * Where leases, the shared configuration and journal copies are kept. Default: wherever the existing mesh keeps them.
   * A new mesh uses PostgreSQL if there is a `store`, and otherwise JetStream. To move a mesh, stop all its nodes and
   * set this option.
   */
  readonly sharedStore?: SharedStoreKind;
  /** Path of a `.creds` file. Alternatives: `user` and `password`, or `token`. */
  readonly credentials?: string;
  readonly user?: string;
  readonly password?: string;
  readonly token?: string;
  /** Paths of PEM files: the CA of the server's certificate, and the client certificate and key. */
  readonly tls?: { readonly ca?: string; readonly cert?: string; readonly key?: string };
}

/** Default lease duration, ms: how long a node may be silent before it can be declared dead. */
export const DEFAULT_LEASE_MS = 2_000;

/** The values of `NodeOptions.frames`, the default first. */
export const FRAME_TRANSPORTS: readonly FrameTransport[] = ["core", "jetstream"];

/** The server that keeps what nodes share. */
export type SharedStoreKind = "postgres" | "jetstream";

/** The server that carries the messages between nodes. */
export type MessagingKind = "nats" | "postgres";

/** The values of `NodeOptions.sharedStore`. */
export const SHARED_STORES: readonly SharedStoreKind[] = ["postgres", "jetstream"];

/** The transport for frames between nodes. */
export type FrameTransport = "core" | "jetstream";

/** A node as this one sees it. */
export interface NodeStatus {
  readonly name: string;
  /** True for the local node. */
  readonly here: boolean;
  readonly state: "alive" | "draining";
  /** Number of sectors that the node runs. */
  readonly sectors: number;
  /** The node holds the orchestrator role, and makes mesh-wide decisions such as the operating mode. */
  readonly orchestrator: boolean;
  /** How long the node has been silent, ms; absent while it reports every second. */
  readonly silentMs?: number;
  /** The node's workers; absent until it has reported them, and for the local node (see `MeshStatus.workers`). */
  readonly workers?: readonly WorkerStatus[];
  /** One-way latency to the node, ms; absent for the local node, and until measured. */
  readonly latencyMs?: number;
  /** The node's clock minus the local node's, ms, accurate to within `clockBoundMs`. */
  readonly clockOffsetMs?: number;
  readonly clockBoundMs?: number;
}

/**
 * The nodes of a mesh.
 *
 * - Mesh-wide counts are sums over the live nodes: a message between two nodes is accepted and handled on both.
 * - For another node's agent, `agents` and `top` show the queue that this node holds for it; `inspect` has the whole
 *   queue. `failures` and `evidence` cover this node only.
 * - `inspect` and `why` wait 3 s for another node, then show its last known rows. A silent node is missing from
 *   `conflicts.list`, makes `conflicts.verify` fail and leaves a `scale` result incomplete.
 * - Without the server, `route.avoid` applies to this node only.
 * - No sector moves while the mesh is frozen, and a node that joins is frozen too.
 * - An operator who is suspended on one node cannot act on another over the network. That threat is lifted at the
 *   console of the node that found it. An isolation found in a node's last second is lost with the node.
 * - With `fresh`, the mesh starts empty only if no other node is alive. Otherwise the node joins with the mesh's
 *   states, and an incident says so.
 * - A node without a `dataDir` does not take over a lost node's durable messages: they wait for a node that has one.
 */
export interface NodesStatus {
  /** Name of this node. */
  readonly name: string;
  /** Whether the server that carries the messages is reachable. If no node reaches NATS, each keeps its sectors. */
  readonly connected: boolean;
  /** The server that carries the messages. */
  readonly messaging?: MessagingKind;
  readonly sharedStore?: SharedStoreKind;
  /** The live nodes, sorted by name. */
  readonly nodes: readonly NodeStatus[];
  /** Nodes that were declared dead within the last hour and have not returned. */
  readonly lost: readonly LostNode[];
  /** Live nodes whose release has another protocol, by name; absent without any. Stop them: they get no messages. */
  readonly incompatible?: readonly string[];
  /** The option `expected` of this node. */
  readonly expected?: number;
  /** Sectors that no node runs. */
  readonly unhosted: number;
  /** Messages of this node's agents that other nodes have not finished. */
  readonly held: number;
  /**
   * Whether this node's journal is fully replicated to the server, so that other nodes can continue from it. While
   * false, some accepted work is only on this node's disk. Absent without a `dataDir`: after a takeover, this node's
   * agents start with new states.
   */
  readonly copied?: boolean;
  /** Why this node cannot serve; absent while it can. */
  readonly outage?: NodeOutage;
}

/** A node that was declared dead. */
export interface LostNode {
  readonly name: string;
  /** When this node noticed, ms since the epoch. */
  readonly sinceMs: number;
  /** True once other nodes run its sectors, and have its unfinished messages and dead letters. */
  readonly isTakenOver?: boolean;
}

/** Why a node cannot serve. */
export interface NodeOutage {
  /**
   * What the node cannot reach: the shared store, or NATS while other nodes can. `restore`: a role or module has
   * restored none of the states that came from other nodes.
   */
  readonly of: "store" | "nats" | "restore";
  /** Only this node seems affected. The other nodes take its sectors, and it disconnects its clients. */
  readonly isLocal: boolean;
  /**
   * The database lacks commits that it had confirmed, as after a restore. This outage never ends: exit, and the next
   * start continues from what the database has.
   */
  readonly needsRestart?: true;
}

/** A JSON value that all nodes share. */
export interface SharedRecord {
  /** Undefined until a node has written it. */
  readonly value: unknown;
  /** Replaces the value, as {@link Nodes.rewriteBudgets} does. */
  rewrite(rewrite: (value: unknown) => unknown): Promise<void>;
  /** Adds a listener that is called whenever the value may have changed. */
  onChange(listener: () => void): void;
}

/** Other nodes of a mesh; see {@link NodeOptions}. */
export interface Nodes {
  status(): NodesStatus;
  /** Name of the node that runs an address's sector; undefined if no node does, or the address has no sector. */
  hostOf(address: string): string | undefined;
  /**
   * `mesh.logs()` of the node with this name. Rejects with MESH_NODE_SILENT if it is not live or does not answer within 2 s, with
   * MESH_NOT_JOINED after this node has stopped, and with InvalidOptionError if the name is no string.
   */
  logsOf(node: string): Promise<readonly LogEntry[]>;
  /** Recent changes made from any node's console, in the console's own format, so that `undo` works on every node. */
  readonly changes: readonly unknown[];
  /** Replaces {@link changes}, as JSON, for all nodes. Rejects with MESH_NODES_APART while they are unreachable. */
  rewriteChanges(rewrite: (changes: readonly unknown[]) => readonly unknown[]): Promise<void>;
  /** The operators and the break-glass secret, in the console's own format. */
  readonly credentials: SharedRecord;
  /** One key per live node, this node's first. A node gets a new key at each start. */
  readonly keys: readonly string[];
  /**
   * Updates the shared budget record `name`, as JSON, for all nodes. Return `undefined` to leave it unchanged.
   * `rewrite` is called again if another node has written meanwhile. Rejects like {@link rewriteChanges}.
   */
  rewriteBudgets(name: string, rewrite: (budgets: unknown) => unknown): Promise<void>;
  /** Broadcasts a message to all other nodes, best effort: a node that is unreachable now never gets it. */
  tellOthers(name: string, message: unknown): void;
  /**
   * Asks the other nodes to stop, and resolves with the names of those that did not confirm. Each calls its listener
   * for "stop" ({@link onTold}), or else `mesh.stop`.
   */
  stopOthers(): Promise<readonly string[]>;
  /** Sets the listener for other nodes' broadcasts under `name`; one listener per name. */
  onTold(name: string, listener: (message: unknown) => void): void;
}

/** An agent, a cluster or a sector that is isolated for a threat. */
export interface IsolatedPart extends Pick<Threat, "kind" | "subject"> {
  readonly evidence: string;
}

/** A sector, a cluster or an agent that is frozen separately from the whole mesh. */
export interface PausedPart extends Pick<Frozen, "sinceMs" | "agents"> {
  readonly subject: string;
}

/** A sector to which agents were added, or from which some were removed. */
export interface SectorPopulation {
  readonly subject: string;
  /** Bitmap of the positions in the sector that have an agent, least significant bit first, in base64url. */
  readonly seats: string;
}

/** The topology, which must match on all nodes because agents are identified by position. */
export interface MeshShape extends TopologySize {
  /** Digest of which agent is of which class. */
  readonly classes: string;
}

/** The mesh-wide configuration: one record that all nodes share and apply. */
export interface SharedConfig {
  /** Revision, incremented by each change; 0 before the first. */
  readonly number: number;
  readonly mode: OperatingMode;
  /** An operator set the mode, and it stays until an operator changes it. */
  readonly forced: boolean;
  /** The revision that froze the mesh; null while it runs. */
  readonly frozen: number | null;
  /**
   * Key of the node whose live mesh snapshot has paused the mesh; null otherwise, and once the mesh is frozen
   * explicitly.
   */
  readonly passing: string | null;
  /** Targets that traffic is routed around. */
  readonly avoided: readonly AvoidedRoute[];
  /** Named agents that traffic is routed around; absent before the first. */
  readonly avoidedNames?: readonly AvoidedRoute[];
  /** Parts that are isolated for a threat, enforced by the node that runs their sector. */
  readonly isolated: readonly IsolatedPart[];
  /** Parts that are frozen separately from the whole mesh, enforced by the node that runs their sector. */
  readonly paused: readonly PausedPart[];
  /** Sectors whose occupied places differ from the initial topology; none if absent. */
  readonly seats?: readonly SectorPopulation[];
  /** See {@link Nodes.changes}. */
  readonly changes: readonly unknown[];
  /** Name of the mesh snapshot that the mesh started from; null if there was none. */
  readonly cut: string | null;
  /** The mesh's topology; null until the first node has written it. */
  readonly size: MeshShape | null;
  /** Key revocations and renewals, with their times; absent before the first. */
  readonly keyOrders?: readonly KeyOrder[];
  /** See {@link Nodes.credentials}; absent before the first operator. */
  readonly credentials?: unknown;
  /** The last backup, and the node that makes the next; absent before the first. */
  readonly backups?: BackupRecord;
  /** By name: see {@link Nodes.rewriteBudgets}. */
  readonly budgets?: Readonly<Record<string, unknown>>;
  /** By node: the kinds that it can run. Absent without named agents. */
  readonly code?: Readonly<Record<string, NodeCode>>;
  /** The node that is responsible for each journal copy on the server, by the copy's name; absent before the first. */
  readonly journals?: Readonly<Record<string, JournalKeeper>>;
  /** The latest journal copies whose dead letters went to a successor node. */
  readonly movedLetters?: readonly string[];
  /** By `store.node`, oldest first: the key of the node that serves the inbox items that were opened under that name. */
  readonly inboxes?: readonly (readonly [storeNode: string, key: string])[];
  /** Rises when the mesh starts afresh or from a mesh snapshot, which voids the stored waiting operations. Absent for 0. */
  readonly agendaGeneration?: number;
  /** The operations that no node may resume; absent before the first. */
  readonly endedOperations?: readonly EndedOperation[];
}

/** An operation that has ended or was cancelled, while a node that was down or cut off may still have it. */
export interface EndedOperation {
  /** The ids of its phases' messages. */
  readonly messageIds: readonly string[];
  /** Its `operationId`, until a new operation takes that. */
  readonly id?: string;
  /** When this entry may be dropped, ms since the epoch. */
  readonly untilMs: number;
}

/** The kinds of one node. */
export interface NodeCode {
  /** The node's key (name and incarnation) when it published these kinds. */
  readonly key: string;
  /** By kind: its version, its actions, and its index fields, each after a `#`. */
  readonly kinds: Readonly<Record<string, readonly [version: number, ...actions: string[]]>>;
}

/** The node that is responsible for the unfinished durable messages in a journal replica. */
export interface JournalKeeper {
  readonly node: string;
  readonly incarnation: string;
  /** This node took the journal over from a lost node, instead of having written it. */
  readonly isHeir: boolean;
}

export const INITIAL_CONFIG: SharedConfig = Object.freeze({
  number: 0,
  mode: "FULL",
  forced: false,
  frozen: null,
  passing: null,
  avoided: [],
  isolated: [],
  paused: [],
  seats: [],
  changes: [],
  cut: null,
  size: null,
  journals: {},
});

/** One node's counts, which other nodes add to their own. */
export type NodeCounts = Pick<
  MeshStatus,
  | "children"
  | "heartbeats"
  | "messages"
  | "lost"
  | "restarts"
  | "workers"
  | "lastCascadeMs"
  | "frozen"
  | "threats"
  | "events"
> & {
  /** The conflicts of the last hour that this node has recorded, also before a restart. */
  readonly conflictsLastHour?: number;
  /** This node's name in a shared conflict log. */
  readonly conflictWriter?: string;
  /** The most recently detected threats. */
  readonly threatList: readonly Threat[];
  /** Circuits that are not CLOSED. */
  readonly circuits: readonly CircuitStatus[];
  /** Tasks delegated through this node: the open ones, and totals for the finished ones. */
  readonly tasks: ToldTasks;
  /** The operations that this node coordinates. */
  readonly operations?: readonly OpenOperation[];
};

/** This process's membership in a multi-node mesh. */
export interface JoinedNode extends Pick<Nodes, "status" | "hostOf"> {
  /** Makes writes that wait for the shared store fail instead. */
  stopWaiting(): void;
  /** Hands a sector to a node whose code has this feature, if there is one. */
  require(sector: number, feature: string): void;
  /** Identifies this node to the others. It changes at each start, and after the node was declared dead. */
  readonly key: string;
  /** By name: the key of each other live node. */
  readonly others: ReadonlyMap<string, string>;
  /** Whether this node has the orchestrator's role. */
  readonly isLeader: boolean;
  /** Whether this node holds a sector and runs its agents, with no move under way. */
  runs(sector: number): boolean;
  /** The journal copies of lost nodes whose messages no live node has yet. */
  readonly orphanedJournals: readonly string[];
  /** Whether anything that this node has sent is still in flight. */
  readonly isSending: boolean;
  readonly config: SharedConfig;
  /** Updates the shared record, unless `change` returns undefined. MESH_NODES_APART if the nodes are unreachable. */
  updateConfig(
    change: (config: SharedConfig) => Partial<SharedConfig> | undefined,
  ): Promise<SharedConfig>;
  /** Resolves when every sector is run by some node. */
  join(signal?: AbortSignal): Promise<void>;
  /** Waits for this node's share of the sectors, and rejects as `check` does. A later failure is an outage only in its first sectors. */
  checkRestores(check: RestoreCheck, signal?: AbortSignal): Promise<void>;
  /** Call when the node's start has succeeded. Agents that ended during a failed start run again on their next node. */
  onStarted(): void;
  /** Hands this node's sectors over to other nodes, if there are any, within about `drainMs`. */
  leave(drainMs: number): Promise<void>;
  /** Call before the workers stop. Sectors that are still here continue on other nodes as after a crash. */
  abandonMoves(): void;
  /** Announces that this node is leaving, and disconnects. Then rejects with MESH_HANDOVER if the stop was not graceful. */
  close(): Promise<void>;
}

/** Rejects with MESH_RESTORE_FAILED if a role or module has restored none of these agents, which had stored states. */
export type RestoreCheck = (agents: readonly number[]) => Promise<void>;
