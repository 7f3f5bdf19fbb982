import type { BacklogStatus } from "../services/backlog-api.ts";
import type { OpenCircuits } from "../services/circuit-api.ts";
import type { Frozen } from "../services/freeze-api.ts";
import type { JournalStatus } from "../services/journal-api.ts";
import type { AgentCounts } from "../services/live-api.ts";
import type { StoreStatus } from "../services/store-api.ts";
import type { ThreatStatus } from "../services/threat-api.ts";
import type { TrustStatus } from "../services/trust-api.ts";
import type { BackupStatus } from "./backup-api.ts";
import type { ModelPause } from "./llm-api.ts";
import type { NodesStatus } from "./node-api.ts";
import type { TaskCounts } from "./task-api.ts";

/** The status of a mesh, as the `status` command shows it. Read from shared memory, without involving agents. */
export interface MeshStatus extends BacklogStatus {
  /** The agents with a place in the topology. The operating mode and the availability follow from these alone. */
  readonly agents: AgentCounts;
  /** The spawned children that have not stopped; absent if there are none. */
  readonly children?: AgentCounts;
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
  /**
   * Conflicts reported within the last hour; absent while they are not counted. With a PostgreSQL `store`, this includes
   * those of nodes that have left. In the status of single nodes, only the node that runs the orchestrator has those.
   */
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
   * Number of agents that operations and tasks skip because of a circuit breaker; absent if there are none. They still count as active.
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
