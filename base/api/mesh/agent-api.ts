import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import type { Behavior } from "../actor/behavior.ts";
import type { Clock, Log } from "../actor/ports.ts";
import type { Secret } from "../actor/secret.ts";
import type { LlmAgentOptions } from "./llm-api.ts";
import type { Mesh } from "./mesh-api.ts";

export type * from "./llm-api.ts";
export type { Secret };

/** Where an agent's code comes from: the URL or path of a module, or a built-in kind with its options. */
export type AgentSource = string | URL | AgentKind;

/** A built-in adapter, keyed by the system that it proxies, or a user module with its own options. */
export type AgentKind =
  | { readonly a2a: A2aAgentOptions }
  | { readonly http: HttpAgentOptions }
  | { readonly human: HumanAgentOptions }
  | { readonly llm: LlmAgentOptions }
  | { readonly nats: NatsAgentOptions }
  | { readonly trace: { readonly traces?: string } }
  | IsolatedAgentOptions
  | { readonly module: string | URL; readonly options?: unknown };

/**
 * Agents with untrusted code. The code runs in a separate process (one per thread and module) without shared memory,
 * environment variables or handles. Linux namespaces block access to other processes, sockets and the network. Node's
 * permission model blocks files, threads and child processes. The code may read its module's directory, except for
 * files that only their owner can read. If the process dies, the agents whose turns it was running fail
 * (docs/fixed-agents.md).
 *
 * - The process is started on first use, and has 15 s to load the module.
 * - It may only send a `tell`, an `ask` or a log line, in an open turn and in the name of that turn's agent: at most
 *   10,000 a turn, each of at most twice `maxPayloadBytes` plus 16 KiB and 262,144 values. Anything else kills it.
 * - If the agent restarts or moves during a turn, the turn's tells are dropped and its asks reject with
 *   MESH_INCARNATION_ENDED.
 * - After a death (MESH_ISOLATED) the next process starts after 50 ms, doubling up to 5 s. Its other agents continue
 *   from their last snapshot; those without one fail at their next message and restart.
 * - With `setpriv` (util-linux) the process dies with its worker. Without it, a process in an endless loop outlives the
 *   worker.
 */
export interface IsolatedAgentOptions {
  /** URL or path of the module. Only the isolated process loads it, so declare its `capabilities` here. */
  readonly module: string | URL;
  readonly isolation: "process";
  /** Passed to the module's `configure` and `createAgent`; must be cloneable. */
  readonly options?: unknown;
  readonly capabilities?: readonly string[];
  /** See {@link Behavior.guarded}. */
  readonly guarded?: readonly string[];
  /** See {@link Behavior.onFailure}. The module's own value is ignored. */
  readonly onFailure?: "restore" | "init";
  /** Heap limit, MiB, 16 to 65,536. The process is killed if its total memory is 160 MiB above this. Default 128. */
  readonly memoryMb?: number;
  /** Time limit of one turn, ms, 10 to 3,600,000; the process is killed when it is exceeded. Default 5,000. */
  readonly turnMs?: number;
  /** Additional directories and files that the process may read. */
  readonly read?: readonly string[];
  /** Allows network access, including to this machine. Default false. */
  readonly network?: boolean;
  /** Allows sends with priority 3, which are otherwise lowered to 2. Default false. */
  readonly critical?: boolean;
  /**
   * Starts the process even if namespaces are unavailable (not Linux, no `unshare`, or a container that forbids them),
   * which is otherwise an error. **The code can then kill the mesh, and reach the network and any socket that this user
   * can.** Default false.
   */
  readonly allowWithoutNamespaces?: boolean;
}

/** A source for each impedance class, and a `default` for the classes that are not listed. */
export type AgentsByClass = { readonly [Name in ImpedanceClass | "default"]?: AgentSource };

/**
 * Agents behind HTTP: webhooks, edge workers, serverless functions, devices. Each message is one POST of `{ id, agent,
 * message, deadlineMs?, operation? }`. `operation` has `id`, `verb` and `arrivalMs`, which is T on the external clock;
 * the external system waits for T itself.
 *
 * The idempotency key (`id`, and the headers `idempotency-key` and `webhook-id`) and the body are the same for every
 * attempt and redelivery. The effect happens once if the external system answers a known key as before.
 *
 * - 2xx with `{ state: 1, value }` is READY, with `{ state: -1, conflict }` CONFLICT. `{ state: 0 }` and 202 mean not
 *   done yet. Any other 2xx is READY with its JSON as the value.
 * - 409 and 422 are CONFLICT, except that a 409 to a retry that names no conflict means not done yet.
 * - Not done yet, 408, 425, 429, most 5xx, timeouts and connection errors are retried after `Retry-After` (0.1 s to 1 h) or
 *   a back-off. A 429 does not count toward `attempts`. Without a deadline, at most 1,000 requests are made.
 * - Any other 4xx refuses the message with MESH_REMOTE_REFUSED, whose `data` has the `status`. The agent does not fail.
 * - Other statuses, redirects, and responses that are too long or not JSON fail the agent at once.
 *
 * `receivedMs` and `answeredMs` in a response let the mesh separate network time from work. Without them all of the
 * time counts as work. They also give each agent's clock. The agent has acted only if it reports `actedMs`, and is
 * offline while it cannot be reached. An answer after T should have `readyMs` (docs/adapters.md).
 */
export interface HttpAgentOptions {
  /** The URL to POST to. `{address}`, `{sector}`, `{cluster}` and `{agent}` (numbered from 1) are placeholders. */
  readonly url: string;
  /**
   * Signs each request according to Standard Webhooks: HMAC-SHA256 with `whsec_…` (base64) or any text of at least 16
   * bytes, Ed25519 with `whsk_…` (base64) or a PEM private key. Default: unsigned.
   */
  readonly secret?: Secret;
  /** Sent with each request. */
  readonly headers?: Readonly<Record<string, Secret>>;
  /** How long one attempt may take, ms, 1 to 3,600,000. Default 10,000. */
  readonly timeoutMs?: number;
  /**
   * Attempts with the same idempotency key before the agent fails, 1 to 1,000. Default 10. Applies to messages without
   * a deadline. A message with a deadline is retried until then, and its ask then resolves TRANSIT.
   */
  readonly attempts?: number;
  /** Wait before the second attempt, ms; it doubles, with jitter, up to `maxBackoffMs`. Default 100 and 5,000. */
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /** An answer longer than this is refused, bytes, 1 to 64 MiB. Default 64 KiB. */
  readonly maxResponseBytes?: number;
  /**
   * Concurrent requests per thread and origin, 1 to 10,000. Default 64. A request that hangs stops counting after a tenth
   * of `timeoutMs`, or after four times its agent's previous answer if that is longer. Agents that hang share as many
   * further connections, by default 1,024.
   */
  readonly connections?: number;
  /**
   * Fetched with GET at each heartbeat to measure latency, once per thread for all agents that share it. A connection
   * error or a status other than 2xx is a missed heartbeat; after 30 s without an answer the agent has crashed. Two
   * probes without an answer, or with a 5xx other than 501, make the agent offline until a probe succeeds. Default: none.
   */
  readonly probeUrl?: string;
  /** What these agents can do. Default `["http"]`. */
  readonly capabilities?: readonly string[];
}

/**
 * Agents behind a NATS server: any process that answers requests at the subjects in docs/adapters.md. Body,
 * idempotency key and answers are those of {@link HttpAgentOptions}. Requires the package `@nats-io/transport-node`.
 *
 * While the server is down, nothing subscribes to the subject, or `presenceMs` has lapsed, a message waits: until its
 * deadline (TRANSIT), or indefinitely without one. That is neither an attempt nor a failure. A subscriber that does not
 * answer within `timeoutMs` is retried as for HTTP.
 */
export interface NatsAgentOptions {
  /** URL of a server, or of several servers in one NATS cluster: `nats://[user:password@]host:4222`, `tls://…`. */
  readonly url: string | readonly string[];
  /**
   * Prefix of all subjects: dot-separated names of letters, digits, `-` and `_`. Requests for agent 3 of cluster 2 of
   * sector 1 go to `PREFIX.ask.1.2.3`. Default `mesh.agents`.
   */
  readonly prefix?: string;
  /**
   * Sends requests only if the external process has announced its presence within this time, ms, 10 to 3,600,000. It
   * announces at `PREFIX.here`, or at `PREFIX.here.1`, `….1.2` or `….1.2.3` for a part of the mesh. Default: presence
   * is not checked.
   */
  readonly presenceMs?: number;
  /**
   * Measures each agent's latency, clock and presence at each heartbeat, with a request to `PREFIX.probe.1.2.3`. Agents
   * without a subscriber there share one request to `PREFIX.probe` per thread. Default false.
   */
  readonly probe?: boolean;
  /** How long one attempt may take, ms, 1 to 3,600,000. Default 10,000. */
  readonly timeoutMs?: number;
  /** See {@link HttpAgentOptions}. An unreachable server or a missing subscriber does not count as an attempt. */
  readonly attempts?: number;
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /** An answer longer than this is refused, bytes, 1 to 64 MiB. Default 64 KiB. */
  readonly maxResponseBytes?: number;
  /** Path of a `.creds` file. Alternatives: `user` and `password`, or `token`. */
  readonly credentials?: string;
  readonly user?: string;
  readonly password?: Secret;
  readonly token?: Secret;
  /** Paths of PEM files: the CA of the server's certificate, and the client certificate and key. */
  readonly tls?: { readonly ca?: string; readonly cert?: string; readonly key?: string };
  /** What these agents can do. Default `["nats"]`. */
  readonly capabilities?: readonly string[];
}

/**
 * Proxies for external A2A agents, protocol version 1.0 or 0.3. The adapter fetches the agent card, sends each message
 * and polls its task until it ends. Requires the package `@a2a-js/sdk`.
 *
 * A message is one `SendMessage`, followed by `GetTask` until the task ends. Connection errors, 408, 425, 429, 5xx and
 * internal errors are retried as for HTTP; other protocol errors and oversized answers fail the agent at once. A
 * redelivered message keeps its `messageId`, so deduplication is up to the external agent.
 *
 * The card is cached for five minutes. A card with the mesh's impedance extension also serves as a probe, unless each
 * agent has its own URL; a failed fetch does not count as a missed heartbeat.
 */
export interface A2aAgentOptions {
  /** Base URL of `/.well-known/agent-card.json`. May contain `{address}`, as in {@link HttpAgentOptions}. */
  readonly url: string;
  /**
   * Id of one of the card's skills, sent with each message as `metadata.skill`. If the external agent is a mesh, it
   * routes the message only to agents with that capability.
   */
  readonly skill?: string;
  /** Sent with each request, such as `authorization`. */
  readonly headers?: Readonly<Record<string, Secret>>;
  /**
   * Origins other than that of `url`, such as `https://api.example`, to which the card may direct messages and
   * `headers`. Default: none, because the external system controls the card.
   */
  readonly origins?: readonly string[];
  /** How long one request may take, ms, 1 to 3,600,000. Default 30,000. */
  readonly timeoutMs?: number;
  /** See {@link HttpAgentOptions}. */
  readonly attempts?: number;
  /** Delay before retrying a request or polling a task, ms; it doubles up to `maxBackoffMs`. */
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /** An answer longer than this is refused, bytes, 1 to 64 MiB. Default 1 MiB. */
  readonly maxResponseBytes?: number;
  /** What these agents can do. Default `["a2a"]`. */
  readonly capabilities?: readonly string[];
}

/**
 * Agents that proxy people. A question goes to the mesh's inbox (dashboard, REPL, HTTP, MCP) and is answered when a
 * person decides, even after a restart. A message is a string or a {@link HumanQuestion}.
 *
 * A question is stashed until it is decided, so up to 512 wait at one agent and are answered in any order. They count
 * as in flight, and `mesh.stop` waits its `deadlineMs` for them. A message of an operation blocks the agent instead,
 * and a denial there is CONFLICT.
 *
 * An undecided question is TRANSIT at the message's deadline, and its item stays open. A redelivered message finds its
 * item again, open or decided.
 */
export interface HumanAgentOptions {
  /** Time to decide, unless the message sets one, ms. Default: the message's deadline, else unlimited. */
  readonly withinMs?: number;
  /** `kind` of the items in the inbox. Default `ask`. */
  readonly kind?: string;
  /** Interval between reminders for open items, ms, at least 1,000. One is also sent at 75% of an item's time. */
  readonly remindEveryMs?: number;
  /**
   * A webhook that gets a POST when an item of this kind is opened, has a reminder, is overdue or is decided.
   *
   * The body is `{ event, item }`. Each notice is tried 10 times and then logged. At most 1,000 are pending, and those
   * are lost when the process ends.
   */
  readonly notify?: {
    readonly url: string;
    /** Signs the request, as in {@link HttpAgentOptions}. */
    readonly secret?: Secret;
    readonly headers?: Readonly<Record<string, Secret>>;
  };
  /** What these agents can do. Default `["human"]`. */
  readonly capabilities?: readonly string[];
}

/** A question to a person. */
export interface HumanQuestion {
  readonly text: string;
  /** Idempotency key: asking again with this id, even after a restart, returns the first answer. */
  readonly id?: string;
  readonly about?: unknown;
  /** Time to decide, ms. */
  readonly withinMs?: number;
  /** Address of an agent that also receives the {@link HumanDecision}. */
  readonly replyTo?: string;
}

/** What a person has decided. */
export interface HumanDecision {
  readonly itemId: string;
  readonly approved: boolean;
  readonly by: string;
  /** The comment given with the decision; empty if there was none. */
  readonly comment: string;
  /** When the person decided, ms since the epoch. */
  readonly decidedMs: number;
}

/** The second argument of a module's `configure`. */
export interface ConfigureContext {
  /**
   * Aborts when this version of the module is retired: once a reload is kept or rolled back, or at a stop after the
   * agents' hooks. Close the module's connections then. Its listeners are not awaited, and do not run if the thread dies.
   */
  readonly signal: AbortSignal;
}

/** What a module may export. */
export interface AgentModule {
  readonly default?: Behavior;
  /** Called once on each worker for each version, before any agent uses that version. The mesh always passes `context`. */
  configure?(options: unknown, context?: ConfigureContext): void | Promise<void>;
  /**
   * Creates the behavior from the options, instead of `default`. Called on each worker, and on the main thread, which
   * runs no agents, to validate the options. Throws InvalidOptionError.
   */
  readonly createAgent?: (options: unknown, host: AgentHost) => Behavior;
  /** Bytes of zero-initialized memory that these agents share across all threads (main is thread 0). */
  readonly sharedBytes?: (options: unknown, topology: Topology, threads: number) => number;
  /** Creates the module's main-thread service; called once the mesh is running. */
  readonly attend?: (mesh: Mesh, options: unknown, host: AdapterServiceHost) => AdapterService;
}

/** The mesh facilities that are passed to `createAgent`. */
export interface AgentHost {
  /** The thread that the behavior is created for; 0 is the main thread, which runs no agents. */
  readonly thread: number;
  readonly topology: Topology;
  readonly clock: Clock;
  /** The thread's log. Use `ctx.log` for lines about one agent. */
  readonly log: Log;
  /** The memory requested by `sharedBytes`; empty if none was requested. */
  readonly shared: SharedArrayBuffer;
  /** The largest encoded answer, bytes. Absent on the main thread. */
  readonly maxPayloadBytes?: number;
  /** The period of heartbeats, ms. Absent on the main thread. */
  readonly heartbeatMs?: number;
  /** Calls the main-thread service ({@link AdapterService}), at most once. It answers once the mesh is running. */
  call(request: unknown): Promise<unknown>;
}

/** The mesh facilities that are passed to `attend`. */
export interface AdapterServiceHost {
  /** Index of the module among the mesh's modules; the same on all nodes. */
  readonly module: number;
  /** See {@link AgentHost}. */
  readonly shared: SharedArrayBuffer;
  readonly clock: Clock;
  readonly log: Log;
}

/** The main-thread service of one agent module. */
export interface AdapterService {
  /** Handles an agent's `host.call`. The request and the response must be cloneable. */
  call?(request: unknown): Promise<unknown>;
  /** Called when the mesh has stopped. */
  close?(): void | Promise<void>;
}
