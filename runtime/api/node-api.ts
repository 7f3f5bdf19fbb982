import type { OperatingMode } from "../../coordination/operating-mode.ts";
import type { TopologySize } from "../../coordination/topology.ts";
import type { KeyOrder } from "../../trust/key-orders.ts";
import type { CircuitStatus } from "./circuit-api.ts";
import type { Frozen } from "./freeze-api.ts";
import type { MeshStatus, WorkerStatus } from "./mesh-api.ts";
import type { AvoidedRoute } from "./operation-api.ts";
import type { ToldTasks } from "./task-api.ts";
import type { Threat } from "./threat-api.ts";

/** How a mesh joins others of its kind on a NATS server with JetStream. */
export interface NodeOptions {
  /**
   * URL of a server, `nats://host:4222` or `tls://…`, or of several of one cluster. From three on each record is kept
   * by three servers, and one of them may be lost. A login may stand in it: `nats://user:password@host`.
   */
  readonly join: string | readonly string[];
  /** Name of this node, unlike that of any other; letters, digits, `-` and `_`. Default: host and process. */
  readonly name?: string;
  /** Name of the mesh: those of one name run one mesh. Default "mesh". */
  readonly mesh?: string;
  /**
   * A node that has not been heard of for so long is given up, and others take its sectors, ms. Default 2,000.
   *
   * A lease is renewed four times in this period. A node is declared dead after 1.25 of its own leases, or 2.25 if the
   * observer could not write in the meantime. Nodes may use different values, so it can be changed one node at a time.
   */
  readonly leaseMs?: number;
  /** Nodes that are to come: at the start each waits so long for its share to be enough. Default 1. */
  readonly expected?: number;
  /** For so long it waits for them, ms. Default 30,000. */
  readonly patienceMs?: number;
  /** How long agents of a sector that goes to another node may finish what they have, ms. Default 2,000. */
  readonly drainMs?: number;
  /**
   * How this node's messages and acknowledgements go to the others, at least once either way. "core": by core NATS, in
   * frames of up to 1,024. "jetstream": through a stream in the server's memory, in frames of up to 256, which keeps
   * them for a node whose connection is away for a moment. Default "core", which is faster.
   */
  readonly frames?: FrameWay;
  /**
   * What nodes of one mesh know each other by, the same for all, at least 32 characters (`openssl rand -hex 32`).
   * Default: MESH_JOIN_SECRET, else what is in ~/.mesh-30k/join.secret, which the first node makes. Not used where
   * there are keys in the data folder, or no trust.
   */
  readonly secret?: string;
  /** Path of a `.creds` file, or name and password, or a token. */
  readonly credentials?: string;
  readonly user?: string;
  readonly password?: string;
  readonly token?: string;
  /** Paths of PEM files: the authority that signed the server's certificate, and one's own certificate and key. */
  readonly tls?: { readonly ca?: string; readonly cert?: string; readonly key?: string };
}

/** The ways of `NodeOptions.frames`, the default first. */
export const FRAME_WAYS: readonly FrameWay[] = ["core", "jetstream"];

/** Which way frames go from node to node. */
export type FrameWay = "core" | "jetstream";

/** A node as this one sees it. */
export interface NodeStatus {
  readonly name: string;
  /** This one. */
  readonly here: boolean;
  readonly state: "alive" | "draining";
  /** Sectors that it runs. */
  readonly sectors: number;
  /** It has the orchestrator's role: it decides what holds for all nodes, such as the operating mode. */
  readonly orchestrator: boolean;
  /** For so long it has told nothing, ms; absent while it tells how it is every second. */
  readonly silentMs?: number;
  /** Its workers; absent for this node, whose are those of the status, and while nothing is known of them. */
  readonly workers?: readonly WorkerStatus[];
  /** One way to it, ms; absent for this node, and until it was measured. */
  readonly latencyMs?: number;
  /** Its clock less this one's, ms, and no further off than the bound. */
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
  /** Whether the server answers. Without it each node carries on with what it has. */
  readonly connected: boolean;
  /** By name. */
  readonly nodes: readonly NodeStatus[];
  /** Nodes that were given up within the last hour and have not come back: others run their sectors. */
  readonly lost: readonly { readonly name: string; readonly sinceMs: number }[];
  /** Sectors that nobody runs. */
  readonly unhosted: number;
  /** Messages of this node's agents that other nodes have not finished. */
  readonly held: number;
  /**
   * Whether the server has all of this node's journal, so that others can go on from it; while it has not, what this
   * node promises is on its own disk only. Absent without a `dataDir`: others begin its agents anew.
   */
  readonly copied?: boolean;
}

/** Other nodes of a mesh; see {@link NodeOptions}. */
export interface Nodes {
  status(): NodesStatus;
  /** Name of the node that runs the sector of an address; undefined when nobody does, or it is in none. */
  hostOf(address: string): string | undefined;
  /** What was changed last from a console of any node, in the console's own words: `undo` takes it back at each. */
  readonly changes: readonly unknown[];
  /** Writes {@link changes} anew for all nodes, as JSON. Rejects with MESH_NODES_APART while they cannot be told. */
  rewriteChanges(rewrite: (changes: readonly unknown[]) => readonly unknown[]): Promise<void>;
  /** One for each node that lives, this one's first; another after each start. */
  readonly keys: readonly string[];
  /**
   * Writes anew for all nodes what those agents have shared out whose budgets go by `name`, as JSON; `undefined` leaves
   * it. May ask again, with what another node has written meanwhile. Rejects as {@link rewriteChanges}.
   */
  rewriteBudgets(name: string, rewrite: (budgets: unknown) => unknown): Promise<void>;
  /** Says something to all other nodes at once; who cannot be reached at this moment never hears it. */
  tellOthers(name: string, word: unknown): void;
  /** Hears what other nodes say by `name`; one listener for each. */
  onTold(name: string, listener: (word: unknown) => void): void;
}

/** An agent, a cluster or a sector that is isolated for a threat. */
export interface IsolatedPart extends Pick<Threat, "kind" | "subject"> {
  readonly evidence: string;
}

/** A sector, a cluster or an agent that is frozen by itself. */
export interface PausedPart extends Pick<Frozen, "sinceMs" | "agents"> {
  readonly subject: string;
}

/** A sector to which agents were added, or from which some were removed. */
export interface SeatedPart {
  readonly subject: string;
  /** A bit for each place, the first the lowest of the first byte: whether it has an agent; base64url. */
  readonly seats: string;
}

/** What all nodes of a mesh have to have in common: agents go by their places. */
export interface MeshShape extends TopologySize {
  /** Digest of which agent is of which class. */
  readonly classes: string;
}

/** What all nodes are to do: one record that they share. */
export interface MeshOrders {
  /** Rises with each change; 0 before the first. */
  readonly number: number;
  readonly mode: OperatingMode;
  /** An operator has set the mode, who alone ends that. */
  readonly forced: boolean;
  /** The number of the order by which all stand still; null while they go. */
  readonly frozen: number | null;
  /** Key of the node for whose cut on the way they stand, unless somebody freezes them meanwhile; null otherwise. */
  readonly passing: string | null;
  /** Whom traffic goes around. */
  readonly avoided: readonly AvoidedRoute[];
  /** What is isolated for a threat, by whichever node has its sector. */
  readonly isolated: readonly IsolatedPart[];
  /** What is frozen by itself, likewise. */
  readonly paused: readonly PausedPart[];
  /** Who is there, where that is not as a mesh begins; absent in records of earlier versions. */
  readonly seats?: readonly SeatedPart[];
  /** See {@link Nodes.changes}. */
  readonly changes: readonly unknown[];
  /** Name of the cut that the mesh has begun from; null where it has not. */
  readonly cut: string | null;
  /** Null before the first node has said it. */
  readonly size: MeshShape | null;
  /** Whose keys were revoked or renewed, and when; absent before the first. */
  readonly keyOrders?: readonly KeyOrder[];
  /** By name: see {@link Nodes.rewriteBudgets}. */
  readonly budgets?: Readonly<Record<string, unknown>>;
  /** By the name of the copy of a journal at the server; absent before the first. */
  readonly journals?: Readonly<Record<string, JournalKeeper>>;
}

/** Who answers for the durable messages that are open in the copy of a journal. */
export interface JournalKeeper {
  readonly node: string;
  readonly incarnation: string;
  /** The node whose journal it is was lost. */
  readonly isHeir: boolean;
}

export const NO_ORDERS: MeshOrders = Object.freeze({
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

/** What a node counts by itself, and the others add up. */
export type NodeCounts = Pick<
  MeshStatus,
  | "heartbeats"
  | "messages"
  | "lost"
  | "restarts"
  | "workers"
  | "conflictsLastHour"
  | "lastCascadeMs"
  | "frozen"
  | "threats"
> & {
  /** The last that were found. */
  readonly threatList: readonly Threat[];
  /** Circuits that are not CLOSED. */
  readonly circuits: readonly CircuitStatus[];
  /** Tasks that were delegated by way of it, and what has been finished of others. */
  readonly tasks: ToldTasks;
};

/** This mesh as a node: `remote/` has it. */
export interface JoinedNode extends Pick<Nodes, "status" | "hostOf"> {
  /** By which others know it; another after each start, and when it was given up. */
  readonly key: string;
  /** Nodes that live, this one not among them: as the links know them, by name. */
  readonly others: ReadonlyMap<string, string>;
  /** Whether this node has the orchestrator's role. */
  readonly leads: boolean;
  /** Whether anything that this node says has not arrived yet. */
  readonly isTalking: boolean;
  readonly orders: MeshOrders;
  /** Changes the orders for all nodes, or leaves them; rejects with MESH_NODES_APART when they cannot be told. */
  order(change: (orders: MeshOrders) => Partial<MeshOrders> | undefined): Promise<MeshOrders>;
  /** Resolves when every sector is run by some node. */
  join(signal?: AbortSignal): Promise<void>;
  /** Gives its sectors to others, where there are any, within about `drainMs`. */
  leave(drainMs: number): Promise<void>;
  /** Says farewell, and hears nothing more. */
  close(): Promise<void>;
}
