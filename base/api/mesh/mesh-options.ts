import type { PredictorKind } from "../../coordination/prediction/prediction.ts";
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { TopologyOptions } from "../../coordination/topology/topology.ts";
import type { RemoteKindOptions } from "../named/devices.ts";
import type { AlertWebhook } from "../services/alert-api.ts";
import type { BreakerOptions } from "../services/circuit-api.ts";
import type { OperatorOptions } from "../services/mode-api.ts";
import type { ReloadOptions } from "../services/reload-api.ts";
import type { StoreOptions } from "../services/store-api.ts";
import type { TrustLevel } from "../services/trust-api.ts";
import type { AgentSource, AgentsByClass } from "./agent-api.ts";
import type { BackupSchedule } from "./backup-api.ts";
import type { Cut } from "./cut.ts";
import type { LlmAgentOptions } from "./llm-api.ts";
import type { MeshEvents } from "./mesh-events.ts";
import type { NodeOptions } from "./node-api.ts";
import type { CascadeSchedule } from "./schedule-api.ts";
import type { RestartType, SupervisionOptions } from "./supervision.ts";
import type { Tree, TreeChanges } from "./tree.ts";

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
