import type { Behavior } from "../../actors/behavior.ts";
import type { Clock, Log } from "../../actors/ports.ts";
import type { ImpedanceClass } from "../../coordination/impedance-class.ts";
import type { Topology } from "../../coordination/topology.ts";
import type { Mesh } from "./mesh-api.ts";

/** Where an agent comes from: the URL or path of a module, or a kind that is ready made, with its options. */
export type AgentSource = string | URL | AgentKind;

/** Agents that are ready made, by what they stand for, and the user's own module with options of its own. */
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
 * Agents whose code is not trusted: it runs in a process of its own (one for each thread and module) without shared
 * memory, environment or handles. Linux namespaces keep other processes, sockets and the network from it, Node's
 * permission model files, threads and programs; it may read its module's folder, but what only its owner can read. Its
 * death is a failure of the agents whose turns it had (docs/semantics.md).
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
  /** URL or path of the module; it is loaded in that process alone, so its `capabilities` stand here. */
  readonly module: string | URL;
  readonly isolation: "process";
  /** For `configure` and `createAgent` of the module; cloneable. */
  readonly options?: unknown;
  readonly capabilities?: readonly string[];
  /** As of a behavior. */
  readonly guarded?: readonly string[];
  /** As of a behavior; the module's own is not read. */
  readonly onFailure?: "restore" | "init";
  /** Its heap, MiB, 16 to 65,536; 160 MiB more in all, or it is killed. Default 128. */
  readonly memoryMb?: number;
  /** One turn, ms, 10 to 3,600,000; beyond it the process is killed. Default 5,000. */
  readonly turnMs?: number;
  /** Folders and files that it may read as well. */
  readonly read?: readonly string[];
  /** It may use the network, that of this machine included. Default false. */
  readonly network?: boolean;
  /** It may send with priority 3, as others may; otherwise that is 2. Default false. */
  readonly critical?: boolean;
  /**
   * Starts it also where there are no namespaces to run it in (no Linux, no `unshare`, a container that forbids them),
   * which is an error otherwise. **Then it can end the mesh, and reach the network and whatever listens on sockets for
   * this user.** Default false.
   */
  readonly allowWithoutNamespaces?: boolean;
}

/** A source for each impedance class, and one for those that are not named. */
export type AgentsByClass = { readonly [Name in ImpedanceClass | "default"]?: AgentSource };

/** A secret: its text, or the environment variable that has it. */
export type Secret = string | { readonly env: string };

/**
 * Agents behind HTTP: webhooks, edge workers, serverless functions, devices. Each message is one POST of `{ id, agent,
 * message, deadlineMs?, operation? }`. `operation` has `id`, `verb` and `arrivalMs`, which is T on the remote clock;
 * the remote side waits for T itself.
 *
 * The idempotency key (`id`, and the headers `idempotency-key` and `webhook-id`) and the body are the same for every
 * attempt and redelivery. The effect happens once if the remote side answers a known key as before.
 *
 * - 2xx with `{ state: 1, value }` is READY, with `{ state: -1, conflict }` CONFLICT. `{ state: 0 }` and 202 mean not
 *   done yet. Any other 2xx is READY with its JSON as the value.
 * - 409 and 422 are CONFLICT, except that a 409 to a retry that names no conflict means not done yet.
 * - Not done yet, 408, 425, 429, 5xx, timeouts and connection errors are retried after `Retry-After` (0.1 s to 1 h) or
 *   a back-off. A 429 does not count toward `attempts`. Without a deadline, at most 1,000 requests are made.
 * - Other statuses, redirects, and responses that are too long or not JSON fail the agent at once.
 *
 * `receivedMs` and `answeredMs` in a response let the mesh separate network time from work. Without them all of the
 * time counts as work.
 */
export interface HttpAgentOptions {
  /** Where to POST; `{address}`, `{sector}`, `{cluster}`, `{agent}` (numbers from 1) stand for the agent's own. */
  readonly url: string;
  /**
   * Signs each request as Standard Webhooks has it: HMAC-SHA256 with `whsec_…` (base64) or any text of 16 bytes and
   * more, Ed25519 with `whsk_…` (base64) or a private key as PEM. Default: not signed.
   */
  readonly secret?: Secret;
  /** Sent with each request. */
  readonly headers?: Readonly<Record<string, Secret>>;
  /** How long one attempt may take, ms, 1 to 3,600,000. Default 10,000. */
  readonly timeoutMs?: number;
  /**
   * Attempts with the same idempotency key before the agent has failed, 1 to 1,000, of a message without a deadline;
   * one with a deadline is tried until then, and is TRANSIT to its asker after it. Default 10.
   */
  readonly attempts?: number;
  /** Wait before the second attempt, ms; it doubles, with jitter, up to `maxBackoffMs`. Default 100 and 5,000. */
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /** An answer longer than this is refused, bytes, 1 to 64 MiB. Default 64 KiB. */
  readonly maxResponseBytes?: number;
  /** Connections that each thread keeps to one origin, 1 to 10,000. Default 64. */
  readonly connections?: number;
  /**
   * Fetched with GET at each heartbeat to measure latency, once per thread for all agents that share it. A connection
   * error or a status other than 2xx is a missed heartbeat; after 30 s without an answer the agent has crashed.
   * Default: none.
   */
  readonly probeUrl?: string;
  /** What these agents can do. Default `["http"]`. */
  readonly capabilities?: readonly string[];
}

/**
 * Agents behind a NATS server: any process that answers requests at the subjects in docs/remote-agents.md. Body,
 * idempotency key and answers are those of {@link HttpAgentOptions}. Requires the package `@nats-io/transport-node`.
 *
 * While the server is down, nothing subscribes to the subject, or `presenceMs` has lapsed, a message waits: until its
 * deadline (TRANSIT), or indefinitely without one. That is neither an attempt nor a failure. A subscriber that does not
 * answer within `timeoutMs` is retried as for HTTP.
 */
export interface NatsAgentOptions {
  /** URL of a server, or of several of one cluster: `nats://[user:password@]host:4222`, `tls://…`. */
  readonly url: string | readonly string[];
  /**
   * Begins all subjects; names of letters, digits, `-` and `_` with dots between them. Agent 3 of cluster 2 of sector
   * 1 is asked at `PREFIX.ask.1.2.3`. Default `mesh.agents`.
   */
  readonly prefix?: string;
  /**
   * An agent is asked only while its process was heard of within this time, ms, 10 to 3,600,000, at `PREFIX.here`, or
   * `PREFIX.here.1`, `….1.2`, `….1.2.3` for a part of the mesh. Default: asked in any case.
   */
  readonly presenceMs?: number;
  /** Heartbeats ask at `PREFIX.probe` how far away the other side is, once a thread for all agents. Default false. */
  readonly probe?: boolean;
  /** How long one attempt may take, ms, 1 to 3,600,000. Default 10,000. */
  readonly timeoutMs?: number;
  /** As of {@link HttpAgentOptions}; an absent server and an absent process count as no attempt. */
  readonly attempts?: number;
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /** An answer longer than this is refused, bytes, 1 to 64 MiB. Default 64 KiB. */
  readonly maxResponseBytes?: number;
  /** Path of a `.creds` file, or name and password, or a token. */
  readonly credentials?: string;
  readonly user?: string;
  readonly password?: Secret;
  readonly token?: Secret;
  /** Paths of PEM files: the authority that signed the server's certificate, and one's own certificate and key. */
  readonly tls?: { readonly ca?: string; readonly cert?: string; readonly key?: string };
  /** What these agents can do. Default `["nats"]`. */
  readonly capabilities?: readonly string[];
}

/**
 * Agents that are remote agents of the A2A protocol, version 1.0 or 0.3: the card is fetched, each message is sent, and
 * its task is followed to its end. Needs the package `@a2a-js/sdk`.
 *
 * A message is one `SendMessage`, followed by `GetTask` until the task ends. Connection errors, 408, 425, 429, 5xx and
 * internal errors are retried as for HTTP; other protocol errors and oversized answers fail the agent at once. A
 * redelivered message keeps its `messageId`, so deduplication is up to the remote agent.
 *
 * The card is cached for five minutes. A card with the mesh's impedance extension also serves as a probe, unless each
 * agent has its own URL; failing to fetch it is no missed heartbeat.
 */
export interface A2aAgentOptions {
  /** Below it is `/.well-known/agent-card.json`; `{address}` may stand in it, as of {@link HttpAgentOptions}. */
  readonly url: string;
  /**
   * Which of the card's skills is meant, by its id: goes with each message as `metadata.skill`. Where the agent is a
   * mesh, only who has that capability gets it.
   */
  readonly skill?: string;
  /** Sent with each request, such as `authorization`. */
  readonly headers?: Readonly<Record<string, Secret>>;
  /**
   * Origins beside that of `url`, such as `https://api.example`, to which its card may send messages and `headers`.
   * Default: none, for the card is written by the other side.
   */
  readonly origins?: readonly string[];
  /** How long one request may take, ms, 1 to 3,600,000. Default 30,000. */
  readonly timeoutMs?: number;
  /** As of {@link HttpAgentOptions}. */
  readonly attempts?: number;
  /** Wait before a request is made again or a task is asked for, ms; it doubles up to `maxBackoffMs`. */
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /** An answer longer than this is refused, bytes, 1 to 64 MiB. Default 1 MiB. */
  readonly maxResponseBytes?: number;
  /** What these agents can do. Default `["a2a"]`. */
  readonly capabilities?: readonly string[];
}

/** Money and tokens that may be used; not limited where absent. */
export interface LlmLimit {
  /** US dollars. */
  readonly usd?: number;
  /** Of prompts and answers. */
  readonly tokens?: number;
}

/**
 * Agents that are language models behind an OpenAI-compatible chat endpoint. A message is the prompt: text, or
 * {@link LlmMessage}; the answer is {@link LlmAnswer}, streamed, counted and within its budgets.
 *
 * - After a 429, or a 503 with `Retry-After`, no thread starts a call until that time or a doubling back-off has
 *   passed. Reachable nodes pause too, about 50 ms later. This does not count toward `attempts`.
 * - 408, 5xx and broken streams are retried with back-off. 400, 413 and 422 are CONFLICT. Other statuses and a stream
 *   over `maxResponseBytes` fail the agent.
 * - An endpoint that rejects `stream_options`, or does not stream, is supported.
 * - A message's weight is its expected answer, plus `promptCost` times its prompt, plus 25 for the time to the first
 *   token, in hundreds of tokens. Twice the weight is assumed to take twice as long until measurements differ.
 */
export interface LlmAgentOptions {
  /** Base of the API, such as `http://127.0.0.1:11434/v1`; `/chat/completions` is called. */
  readonly url: string;
  readonly model: string;
  /** Sent as a bearer token. */
  readonly apiKey?: Secret;
  readonly headers?: Readonly<Record<string, Secret>>;
  /** Put before each prompt. */
  readonly system?: string;
  readonly temperature?: number;
  /** Tokens of an answer at most, where the message says nothing else, 1 to 1,000,000. Default 512. */
  readonly maxTokens?: number;
  /** What the endpoint calls that bound. Default `max_tokens`. */
  readonly maxTokensField?: "max_tokens" | "max_completion_tokens";
  /** US dollars for a million tokens of prompt and of answer. Default 0. */
  readonly price?: { readonly input: number; readonly output: number };
  /**
   * What all agents may use together, those of any one sector, those of any one cluster, in one run of the mesh.
   *
   * A call first reserves its maximum from all three: a token per byte of prompt, 16 per message, and `maxTokens`. The
   * unused part is returned. A call waits up to `timeoutMs` for reservations of others; when the budget is spent it is
   * CONFLICT (DATA_CONTRADICTION). A call of unknown cost counts in full: a broken stream, a timeout, a dead worker,
   * 408, 500, 502, 504, or no usage in the response.
   *
   * Nodes share the budgets for as long as any of them runs. Each takes what its calls need, or a sixteenth of the rest
   * if that is more, and returns unused parts within 2 s. Without NATS a node has only what it took, and a lost node's
   * share counts as spent.
   */
  readonly budget?: {
    readonly mesh?: LlmLimit;
    readonly sector?: LlmLimit;
    readonly cluster?: LlmLimit;
  };
  /** What a token of prompt takes of the time of one of the answer, 0 to 1. Default 0.05. */
  readonly promptCost?: number;
  /** How long a call may take, ms. Default 120,000. */
  readonly timeoutMs?: number;
  /** As of {@link HttpAgentOptions}. */
  readonly attempts?: number;
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /** All of a stream, bytes. Default 4 MiB. */
  readonly maxResponseBytes?: number;
  /**
   * Concurrent calls per thread, 1 to 10,000, of which at most 1,024 run at once. Further calls queue; their
   * `timeoutMs` has not started and they reserve no budget. Default 64.
   */
  readonly connections?: number;
  /** Default `["llm"]`. */
  readonly capabilities?: readonly string[];
}

/** A message to a language model. */
export interface LlmMessage {
  /** This, or `messages`. */
  readonly prompt?: string;
  readonly messages?: readonly { readonly role: string; readonly content: string }[];
  readonly system?: string;
  readonly temperature?: number;
  readonly maxTokens?: number;
  /** How long the answer will probably be, tokens: the lead of an operation grows with it. Default 100. */
  readonly expectedTokens?: number;
}

/** What a language model answers. */
export interface LlmAnswer {
  readonly text: string;
  /** Why it ended: `stop`, `length`, …; empty when the endpoint did not say. */
  readonly finish: string;
  readonly promptTokens: number;
  readonly completionTokens: number;
  readonly usd: number;
  /** From the request to the first piece of the answer, and to its end, ms. */
  readonly firstTokenMs: number;
  readonly totalMs: number;
}

/**
 * Agents that are people: what they are asked lands in the inbox of the mesh (dashboard, REPL, HTTP, MCP), and the
 * answer comes when somebody has decided, also after a restart. A message is text, or {@link HumanQuestion}.
 *
 * A question is stashed until it is decided, so up to 512 wait at one agent and are answered in any order. They count
 * as in flight, and `mesh.stop` waits its `deadlineMs` for them. A message of an operation blocks the agent instead,
 * and a denial there is CONFLICT.
 *
 * An undecided question is TRANSIT at the message's deadline, and its item stays open. A redelivered message finds its
 * item again, open or decided.
 */
export interface HumanAgentOptions {
  /** Time to decide where the message has none, ms. Default: the message's deadline, else for ever. */
  readonly withinMs?: number;
  /** `kind` of the items in the inbox. Default `ask`. */
  readonly kind?: string;
  /** Brings open items to mind this often, ms, 1,000 and more, besides once at three quarters of their time. */
  readonly remindEveryMs?: number;
  /**
   * Where a POST goes when an item of this kind is opened, is brought to mind, is overdue or is decided.
   *
   * The body is `{ event, item }`. Each notice is tried 10 times and then logged. At most 1,000 are pending, and those
   * are lost when the process ends.
   */
  readonly notify?: {
    readonly url: string;
    /** Signs it, as of {@link HttpAgentOptions}. */
    readonly secret?: Secret;
    readonly headers?: Readonly<Record<string, Secret>>;
  };
  /** Default `["human"]`. */
  readonly capabilities?: readonly string[];
}

/** A question to a person. */
export interface HumanQuestion {
  readonly text: string;
  /** Names it: who asks again with this id, also after a restart, gets the answer of the first time. */
  readonly id?: string;
  readonly about?: unknown;
  /** Time to decide, ms. */
  readonly withinMs?: number;
  /** Who is told the {@link HumanDecision} as well. */
  readonly replyTo?: string;
}

/** What a person has decided. */
export interface HumanDecision {
  readonly itemId: string;
  readonly approved: boolean;
  readonly by: string;
  /** What was said last; empty when nothing was. */
  readonly comment: string;
  /** ms since the epoch. */
  readonly decidedMs: number;
}

/** What a module may export. */
export interface AgentModule {
  readonly default?: Behavior;
  /** Called once on each thread with the options, before any agent is made. */
  readonly configure?: (options: unknown) => void | Promise<void>;
  /**
   * Makes the behavior from the options, instead of `default`: on each thread, and on main, which runs no agent but
   * has the options checked. Throws InvalidOptionError.
   */
  readonly createAgent?: (options: unknown, host: AgentHost) => Behavior;
  /** Bytes of memory that these agents share on all threads (main is thread 0), zero at the start. */
  readonly sharedBytes?: (options: unknown, topology: Topology, threads: number) => number;
  /** Main's side of these agents; called when the mesh runs. */
  readonly attend?: (mesh: Mesh, options: unknown, host: DeskHost) => AgentDesk;
}

/** What the maker of a behavior is given of its mesh. */
export interface AgentHost {
  /** Whose agents are made: 0 for main, which runs none. */
  readonly thread: number;
  readonly topology: Topology;
  readonly clock: Clock;
  /** Of the thread: what an agent has to say of itself goes to `ctx.log`. */
  readonly log: Log;
  /** What `sharedBytes` asked for; empty where it asked for nothing. */
  readonly shared: SharedArrayBuffer;
  /** Asks main's side ({@link AgentDesk}): at most once, answered when the mesh runs. */
  call(request: unknown): Promise<unknown>;
}

/** What main's side of agents is given. */
export interface DeskHost {
  /** Place of the module among the mesh's, the same at all nodes. */
  readonly module: number;
  /** As of {@link AgentHost}. */
  readonly shared: SharedArrayBuffer;
  readonly clock: Clock;
  readonly log: Log;
}

/** Main's side of the agents of one module. */
export interface AgentDesk {
  /** Answers an agent's `host.call`; both sides must be cloneable. */
  call?(request: unknown): Promise<unknown>;
  /** The mesh has stopped. */
  close?(): void | Promise<void>;
}
