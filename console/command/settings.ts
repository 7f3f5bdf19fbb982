/**
 * The settings of `start`. Flags, MESH_* variables, mesh.yaml keys, validation, defaults and help all derive from this
 * table.
 */

import type { AgentKind, AgentsByClass } from "../../base/api/mesh/agent-api.ts";
import type { BackupSchedule } from "../../base/api/mesh/backup-api.ts";
import type { LlmAgentOptions } from "../../base/api/mesh/llm-api.ts";
import type { OverflowPolicy } from "../../base/api/mesh/mesh-options.ts";
import {
  DEFAULT_LEASE_MS,
  FRAME_TRANSPORTS,
  type FrameTransport,
  SHARED_STORES,
  type SharedStoreKind,
} from "../../base/api/mesh/node-api.ts";
import type { CascadeSchedule } from "../../base/api/mesh/schedule-api.ts";
import type { RestartType, SupervisionOptions } from "../../base/api/mesh/supervision.ts";
import type { Tree, TreeChanges } from "../../base/api/mesh/tree.ts";
import type { RemoteKindOptions } from "../../base/api/named/devices.ts";
import type { AlertWebhook } from "../../base/api/services/alert-api.ts";
import { TRUST_LEVELS, type TrustLevel } from "../../base/api/services/trust-api.ts";
import {
  PREDICTOR_KINDS,
  type PredictorKind,
} from "../../base/coordination/prediction/prediction.ts";
import { splitCamelCase } from "../../base/coordination/primitives/values.ts";
import type { ClassShares } from "../../base/coordination/topology/class-mix.ts";
import { MAX_AGENTS } from "../../base/coordination/topology/shape.ts";
import { ROLES, type Role } from "../operator/role.ts";
import type { ListenAddress } from "../process/listen-address.ts";
import { DAY_MS, HOUR_MS } from "../terminal/format.ts";
import {
  agentSource,
  byteSize,
  choice,
  choices,
  classShares,
  duration,
  flag,
  hostName,
  httpUrl,
  listenAddress,
  optionsList,
  optionsObject,
  remoteKinds,
  text,
  type ValueType,
  wholeNumber,
  words,
} from "./values.ts";

/** The validated settings of `start`. Undefined means that the mesh's own default applies. */
export interface Settings {
  /** Agents in all; `sectors`, `clusters` and `agents` multiply to it. */
  readonly total: number | undefined;
  readonly sectors: number;
  /** Clusters in each sector. */
  readonly clusters: number;
  /** Agents in each cluster. */
  readonly agents: number;
  readonly classes: ClassShares | undefined;
  readonly growth: number | undefined;
  readonly tree: Tree | undefined;
  readonly treeChanges: TreeChanges | undefined;
  readonly schedules: Readonly<Record<string, CascadeSchedule>> | undefined;
  readonly workers: number | undefined;
  /** Path or `file:` URL of the agent module, an agent kind, or agents by class. Undefined selects the trace agents. */
  readonly agent: string | AgentKind | AgentsByClass | undefined;
  readonly agentOptions: object | undefined;
  /** Path of the module of named agents' kinds. */
  readonly kinds: string | undefined;
  readonly remoteKinds: Readonly<Record<string, RemoteKindOptions>> | undefined;
  readonly docker: boolean | undefined;
  readonly maxActive: number | undefined;
  readonly traces: string | undefined;
  /** File of a frozen mesh to start from. */
  readonly thaw: string | undefined;
  readonly watch: boolean | undefined;
  readonly data: string;
  readonly store: string | undefined;
  readonly storePasswordFile: string | undefined;
  readonly storeNode: string | undefined;
  readonly storeAgents: string | undefined;
  readonly for: number | undefined;
  readonly repl: boolean;
  readonly http: ListenAddress | "off";
  readonly httpTokenFile: string | undefined;
  /** Host name that browsers use to reach the HTTP server. */
  readonly httpName: string | undefined;
  readonly clients: ListenAddress | "off" | undefined;
  readonly clientTokenFile: string | undefined;
  /** Path of the module whose exports are options of `attachMesh`. */
  readonly clientAuth: string | undefined;
  readonly tlsCert: string | undefined;
  readonly tlsKey: string | undefined;
  readonly httpPlain: boolean | undefined;
  readonly requireLogin: boolean | undefined;
  /** Authenticator models that may be enrolled, by AAGUID. */
  readonly authenticators: readonly string[] | undefined;
  readonly authenticatorRoots: string | undefined;
  readonly tokenRole: Role | "none" | undefined;
  readonly socketRole: Role | undefined;
  readonly backups: BackupSchedule | undefined;
  readonly alerts: readonly AlertWebhook[] | undefined;
  readonly dataWait: number | undefined;
  readonly drain: number;
  readonly heartbeat: number | undefined;
  readonly watchdog: number | undefined;
  readonly checkpoint: number | undefined;
  readonly mailboxMessages: number | undefined;
  readonly mailboxBytes: number | undefined;
  readonly mailboxOverflow: readonly OverflowPolicy[] | undefined;
  readonly maxPayload: number | undefined;
  readonly maxDeliveries: number | undefined;
  readonly custody: number | undefined;
  readonly overflow: number | undefined;
  readonly restart: RestartType | undefined;
  readonly supervision: SupervisionOptions | undefined;
  readonly predictor: PredictorKind | undefined;
  readonly trust: TrustLevel | undefined;
  /** Comma-separated NATS servers through which nodes connect. */
  readonly join: string | undefined;
  readonly node: string | undefined;
  readonly nodes: number | undefined;
  readonly meshName: string | undefined;
  readonly lease: number | undefined;
  readonly frames: FrameTransport | undefined;
  readonly sharedStore: SharedStoreKind | undefined;
  readonly joinSecret: string | undefined;
  readonly joinCreds: string | undefined;
  readonly joinUser: string | undefined;
  readonly joinPassword: string | undefined;
  readonly joinToken: string | undefined;
  readonly joinCa: string | undefined;
  readonly joinCert: string | undefined;
  readonly joinKey: string | undefined;
  readonly seed: number | undefined;
  readonly log: "debug" | "info" | "warn" | "error" | "silent";
  readonly logFile: string | undefined;
  readonly logBodies: boolean | undefined;
  /** Endpoint of a language model for sentences that the REPL's grammar does not understand; undefined for none. */
  readonly llmUrl: URL | undefined;
  readonly llmModel: string | undefined;
  /** The model of `ctx.llm`, including what it takes from `llmUrl` and `llmModel`. */
  readonly llm: LlmAgentOptions | undefined;
}

/** An entry in the settings table. */
export interface Setting {
  readonly schema: ValueType;
  readonly help: string;
  /** Placeholder for the value in help. */
  readonly value: string;
  readonly fallback?: unknown;
  /** An alternative name, valid as a flag, variable and file key. */
  readonly alias?: string;
  /** The value may contain a secret, so errors do not quote it. */
  readonly isSecret?: true;
  /** The value is a path, relative to the working directory or to the config file that sets it. */
  readonly path?: "file" | "directory" | "new" | "agent" | "tree";
}

const RESTARTS = ["permanent", "transient", "temporary"] as const;
const LEVELS = ["debug", "info", "warn", "error", "silent"] as const;
const TOKEN_ROLES = ["none", ...ROLES] as const;
const POLICIES = ["block", "drop-oldest", "drop-newest", "reject"] as const;

/** The settings table. Ranges match the mesh's limits; the total of at most 10,000,000 agents is checked separately. */
export const SETTINGS: { readonly [Key in keyof Settings]: Setting } = Object.freeze({
  total: count(
    1,
    MAX_AGENTS,
    "total number of agents; determines whichever of sectors, clusters and agents are not given",
  ),
  sectors: setting("number of sectors", "N", wholeNumber(1, 65_536), 100),
  clusters: setting("clusters in each sector", "N", wholeNumber(1, 65_536), 10),
  agents: setting(
    "agents in each cluster; for the overall number, see --total",
    "N",
    wholeNumber(1, 1_000),
    30,
  ),
  classes: setting(
    'shares of the impedance classes, as JSON: \'{"CLASS_A_EDGE": 9, "CLASS_F_HUMAN": 1}\'',
    "shares",
    classShares(),
  ),
  growth: count(
    0,
    1_000_000,
    "number of agents that can be added at run time, in whole clusters per sector (default: as stored in the " +
      "data directory, otherwise a thirtieth of the agents; 0 with --join)",
  ),
  tree: {
    ...setting(
      'the agents by name, instead of the sizes; --agent exports the roles. A group or role with max starts empty. As JSON: {"office":{"agents":{"reader":1,"badge":{"max":50}}}}',
      "groups",
      optionsObject("groups by name, such as { office: { agents: { reader: 1 } } }"),
    ),
    path: "tree",
  },
  treeChanges: setting(
    'what has become of the names of the stored tree. As JSON: {"renamed":{"meter":"gauge"},"removed":["line-5"]}',
    "changes",
    optionsObject('renamed and removed names, such as { removed: ["line-5"] }'),
  ),
  schedules: setting(
    'recurring cascades by name. As JSON: {"dim":{"cron":"0 0 * * *","payload":"dim"}}',
    "schedules",
    optionsObject('schedules by name, such as { dim: { cron: "0 0 * * *", payload: "dim" } }'),
  ),
  workers: count(1, 254, "number of worker threads (default: one per core, if the memory allows)"),
  agent: {
    ...setting(
      "module whose default export is the agents' behavior, or a kind as JSON (default: agents that replay traces)",
      "module.js",
      agentSource(),
    ),
    path: "agent",
  },
  agentOptions: {
    ...setting(
      "what the export `configure` of --agent and of --kinds gets, as JSON",
      "options",
      optionsObject("an object, such as { port: 7000 }"),
    ),
    isSecret: true,
  },
  kinds: moduleFile(
    "module whose exports are kinds of named agents; without --agent, the mesh has no other agents",
    "kinds.ts",
  ),
  remoteKinds: {
    ...setting(
      "kinds of agents that join from outside: names, or options by name as JSON; a join token is generated and printed",
      "kind",
      remoteKinds(),
    ),
    alias: "remoteKind",
  },
  docker: yesOrNo(
    "watch this machine's Docker containers as the kind `container`; restarts nothing",
  ),
  maxActive: count(1, 1_000_000, "named agents that can be in memory at once (default: 30,000)"),
  watch: yesOrNo("when their files change, reload agent modules, or restart with the new kinds"),
  traces: directory("directory of latency traces to replay"),
  thaw: file("start from this frozen mesh, which also determines sectors, clusters and agents"),
  // The default is in the working directory, not the home directory, so that each project has its own mesh and its data
  // is deleted with the project.
  data: {
    ...directory("directory for the control socket and persistent data"),
    fallback: ".mesh-30k",
    path: "new",
  },
  store: setting(
    "PostgreSQL database in which nodes share their conflicts; password: MESH_STORE_PASSWORD",
    "postgres://user@host/database",
    text("the address of a database"),
  ),
  storePasswordFile: file("file with the store's password, which is read for each new connection"),
  storeAgents: setting(
    "with --store and without --join: keep the named agents in the data directory",
    "local",
    text("local"),
  ),
  storeNode: setting(
    "name of this node in the store (default: --node, otherwise a name kept in the data directory)",
    "name",
    text("a name"),
  ),
  // 24 days is the limit of Node's timers.
  for: time(1, 24 * DAY_MS, "stop gracefully after this time"),
  repl: setting("read commands from stdin", "true|false", flag(), true),
  http: setting(
    "address for the dashboard and HTTP API, or off (with --run: off unless set)",
    "host:port",
    listenAddress(),
    { host: "127.0.0.1", port: 7_300 },
  ),
  httpTokenFile: newFile(
    "file with the HTTP access token; created if missing (default: a new token on each start)",
  ),
  httpName: setting(
    "host name that browsers use, for authenticators (default: localhost, or the host of --http)",
    "name",
    hostName(),
  ),
  clients: setting(
    "address at which connectMesh and POST /mesh/kind/key/action reach the named agents (default: off)",
    "host:port",
    listenAddress(),
  ),
  clientTokenFile: newFile(
    "file with the token of --clients, which may call everything; created if missing (default: client.token in the data directory)",
  ),
  clientAuth: moduleFile(
    "module that exports authenticate and allow for --clients, instead of a token",
    "auth.ts",
  ),
  tlsCert: file(
    "certificate chain (PEM) for serving HTTP over TLS 1.3; required for remote access",
  ),
  tlsKey: file("private key (PEM) for --tls-cert, readable only by its owner"),
  httpPlain: yesOrNo(
    "allow plain HTTP on a non-local address: behind a TLS proxy, or in a container whose port is published only " +
      "to its host",
  ),
  requireLogin: yesOrNo("require login with an authenticator (always on for remote access)"),
  authenticators: setting(
    "authenticator models that may be enrolled, by AAGUID (default: any that verifies its user)",
    "aaguid,…",
    words("AAGUIDs such as 2fc0579f-8113-47ea-b116-bb5a8db9202a, separated by commas", 100),
  ),
  authenticatorRoots: file(
    "root certificates (PEM) of authenticator vendors; authenticators must then attest their model",
  ),
  tokenRole: setting(
    `role of the HTTP token: ${TOKEN_ROLES.join(", ")} (default: admin until an operator is enrolled, then ` +
      "observe; none if login is required)",
    "role",
    choice(TOKEN_ROLES),
  ),
  socketRole: oneOf("role", ROLES, "role of the control socket's owner", "admin"),
  backups: setting(
    'back up on a schedule, as JSON: {"to":"/mnt/backups","cron":"0 3 * * *","keep":14}',
    "options",
    optionsObject("a schedule of backups, such as { to, cron, keep }"),
  ),
  alerts: {
    ...setting(
      'webhooks that get alerts, as JSON: [{"url":"https://ntfy.example/lab","format":"text"}]',
      "webhooks",
      optionsList("a list of webhooks, such as [{ url, format, headers }]"),
    ),
    isSecret: true,
  },
  dataWait: time(
    0,
    DAY_MS,
    "time to wait for another process to release the data directory (default: 0s; under pm2, 1m)",
  ),
  drain: setting(
    "time allowed for finishing work at shutdown",
    "duration",
    duration(0, DAY_MS),
    10_000,
  ),
  heartbeat: time(50, HOUR_MS, "heartbeat interval (default: 5s)"),
  watchdog: time(
    50,
    HOUR_MS,
    "replace a worker when a turn has not yielded for this long (default: 2s)",
  ),
  checkpoint: time(
    10,
    HOUR_MS,
    "interval for writing changed states to disk, and so how much a crash can lose (default: 1s)",
  ),
  mailboxMessages: count(1, 1_000_000, "maximum messages queued per agent (default: 1,024)"),
  mailboxBytes: setting(
    "maximum bytes queued per agent (default: 1MiB)",
    "size",
    byteSize(1_024, 1_073_741_824),
  ),
  mailboxOverflow: setting(
    `policies for a full mailbox, one for each priority 0 to 3: ${POLICIES.join(", ")}`,
    "p0,p1,p2,p3",
    choices(POLICIES, 4),
  ),
  maxPayload: setting(
    "maximum size of an encoded message (default: 64KiB, more with llm agents)",
    "size",
    byteSize(1_024, 67_108_864),
  ),
  maxDeliveries: count(
    1,
    100,
    "deliveries that end in a worker crash before a message is quarantined as poison (default: 3)",
  ),
  custody: setting(
    "memory for the unfinished messages and snapshots of each worker (default: 64MiB)",
    "size",
    byteSize(1_048_576, 1_073_741_824),
  ),
  overflow: setting(
    "total of the messages that may wait beyond their mailboxes (default: 4GiB on disk, or 256MiB without a data directory)",
    "size",
    byteSize(1_048_576, 24 * 1_073_741_824),
  ),
  restart: oneOf("type", RESTARTS, "restart policy for an agent that stops", "transient"),
  supervision: setting(
    'how failed agents are restarted, as JSON: {"regions":{"sector-2":{"strategy":"rest-for-one"}}}',
    "options",
    optionsObject("a supervision policy, such as { strategy, intensity, regions }"),
  ),
  predictor: oneOf("kind", PREDICTOR_KINDS, "how lead times are predicted", "arrival"),
  trust: oneOf("level", TRUST_LEVELS, "what is signed and verified", "nodes"),
  join: setting(
    "join other nodes through this NATS server (several: a,b), or with `store` through the PostgreSQL of --store; each node needs its own --data",
    "nats://host:4222",
    text("the URL of a NATS server"),
  ),
  node: setting(
    "unique name of this node (default: the host, the process id and random digits)",
    "name",
    text("the name of a node"),
  ),
  nodes: count(
    1,
    1_000,
    "expected number of nodes; until all have joined, each takes only its share (default: 1)",
  ),
  meshName: setting(
    "name that distinguishes this mesh from others in the database or on the NATS server (default: mesh)",
    "name",
    text("the name of a mesh"),
  ),
  lease: setting(
    "other nodes take over the sectors of a node that is silent for this long (default: " +
      `${DEFAULT_LEASE_MS / 1_000}s)`,
    "duration",
    duration(200, 600_000),
  ),
  frames: setting(
    "transport between nodes: core, or jetstream for a stream on the NATS server (default: core)",
    "way",
    choice(FRAME_TRANSPORTS),
  ),
  sharedStore: setting(
    "where nodes keep leases and journal copies: postgres or jetstream (default: where the mesh has them; postgres for a new one with --store)",
    "server",
    choice(SHARED_STORES),
  ),
  joinSecret: setting(
    "shared secret that authenticates nodes; prefer MESH_JOIN_SECRET (default: generated, in --store or ~/.mesh-30k/join.secret)",
    "words",
    text("a secret shared by all nodes"),
  ),
  joinCreds: file("credentials file (.creds) for the NATS server"),
  joinUser: setting("user name for the NATS server", "name", text("a name")),
  joinPassword: setting(
    "password for the NATS server; prefer MESH_JOIN_PASSWORD",
    "word",
    text("a password"),
  ),
  joinToken: setting(
    "token for the NATS server, instead of a password; prefer MESH_JOIN_TOKEN",
    "token",
    text("a token"),
  ),
  joinCa: file("CA certificate (PEM) for verifying the NATS server"),
  joinCert: file("this node's client certificate (PEM)"),
  joinKey: file("private key (PEM) for --join-cert"),
  seed: count(0, 4_294_967_295, "seed for the agents' random numbers"),
  log: {
    ...setting(`log level: ${LEVELS.join(", ")}`, "level", choice(LEVELS), "info"),
    alias: "logLevel",
  },
  logFile: newFile(
    "log file (default: stderr, or mesh.log in the data directory when a REPL is open)",
  ),
  logBodies: yesOrNo("also log every message that an agent receives, with its full contents"),
  llmUrl: setting(
    "OpenAI-compatible endpoint for ctx.llm of --kinds, and for sentences that the grammar does not understand " +
      "(default: none)",
    "url",
    httpUrl(),
  ),
  llmModel: setting(
    "model to use at that endpoint (default: default); the API key comes from MESH_LLM_KEY",
    "name",
    text("the name of a model"),
  ),
  llm: {
    ...setting(
      "options of the model for ctx.llm of --kinds, as JSON, such as its budget; without a url, those of --llm-url",
      "options",
      optionsObject("the options of a model, such as { url, model }"),
    ),
    isSecret: true,
  },
});

/** Whether the mesh has named agents and no fixed topology. */
export function hasOnlyKinds({
  kinds,
  remoteKinds: remote,
  agent,
  tree,
}: Pick<Settings, "kinds" | "remoteKinds" | "agent" | "tree">): boolean {
  return (kinds ?? remote) !== undefined && (agent ?? tree) === undefined;
}

/** Settings that two meshes cannot share. With `--beside` they are not read from variables or the config file. */
export const NOT_SHARED: readonly (keyof Settings)[] = [
  "http",
  "clients",
  "store",
  "join",
  "logFile",
  "backups",
  "alerts",
];

/** `logFile` as a flag without its dashes and as a key of mesh.yaml: `log-file`. */
export function flagOf(key: string): string {
  return splitCamelCase(key, "-");
}

/** `logFile` as an environment variable: `MESH_LOG_FILE`. */
export function variableOf(key: string): string {
  return `MESH_${flagOf(key).replaceAll("-", "_").toUpperCase()}`;
}

function count(min: number, max: number, help: string): Setting {
  return setting(help, "N", wholeNumber(min, max));
}

function time(minMs: number, maxMs: number, help: string): Setting {
  return setting(help, "duration", duration(minMs, maxMs));
}

function yesOrNo(help: string): Setting {
  return setting(help, "true|false", flag());
}

/** One of these words, which the help lists. `standard` is the mesh's own default. */
function oneOf(value: string, all: readonly string[], what: string, standard: string): Setting {
  return setting(`${what}: ${all.join(", ")} (default: ${standard})`, value, choice(all));
}

function directory(help: string): Setting {
  return { ...setting(help, "dir", text("the path of a directory")), path: "directory" };
}

function file(help: string): Setting {
  return { ...setting(help, "file", text("the path of a file")), path: "file" };
}

/** A file that need not exist yet. */
function newFile(help: string): Setting {
  return { ...file(help), path: "new" };
}

function moduleFile(help: string, example: string): Setting {
  return { ...setting(help, example, text("the path of a module")), path: "file" };
}

function setting(help: string, value: string, schema: ValueType, fallback?: unknown): Setting {
  return { schema, help, value, fallback };
}
