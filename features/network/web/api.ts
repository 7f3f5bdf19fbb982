// Kept in the declarations: they use AsyncDisposable, which the default libraries of tsc lack.
/// <reference lib="esnext.disposable" preserve="true" />

import type { RefusalError } from "../../../base/api/actor/refusal.ts";
import type { Register } from "../../../base/api/named/kind-context.ts";
import type { Where } from "../../../base/api/named/queries.ts";

/** The type of users that the application has registered; `unknown` if it has not. */
export type ClientUser = Register extends { user: infer User } ? User : unknown;

/** What a client has presented. */
export interface Credentials {
  /** The `token` of `connectMesh`, or the bearer token of a POST. */
  readonly token: string | undefined;
  /** The HTTP request's headers, with names in lower case. */
  readonly headers: Readonly<Record<string, string | string[] | undefined>> & {
    readonly cookie?: string | undefined;
  };
  /** Only for a POST: the bytes of its body, for checking a signature. */
  readonly body?: Uint8Array | undefined;
  /** Only for a POST: its path and query. */
  readonly url?: string | undefined;
}

/** What a client wants to do. */
export interface ClientRequest<User = ClientUser> {
  readonly user: User;
  /**
   * `all` and `find` are asked about as a whole first, and then for each agent: `all` as a "call", and `find` and the
   * `where` of `all` as a "match". One-way calls, watches and POST are a "call" too.
   */
  readonly type: "call" | "stream" | "subscribe" | "all" | "find" | "match";
  readonly kind: string;
  /** Undefined for "all" and "find". */
  readonly key?: string | undefined;
  /** Undefined for "subscribe", "find" and "match". */
  readonly action?: string | undefined;
  /** The filter of "all" and "find", as the client sent it. */
  readonly where?: Where | undefined;
}

/** Limits on clients. They apply to each connection, unless they name the server or a user. */
export interface ClientLimits {
  /**
   * The server's open WebSockets, and separately running POST requests (MESH_BUSY). Default 100,000. It is lowered to
   * what the process's limit of open files allows.
   */
  readonly maxConnections: number;
  /** One message or POST body (MESH_PAYLOAD_TOO_LARGE). Default 1 MiB. Binary arguments take 4/3 of their size, so 24 MiB admit the largest. */
  readonly maxMessageBytes: number;
  /** Running calls; `connectMesh` queues the rest. Also one user's POST requests (MESH_CALL_LIMIT). Default 256. */
  readonly maxCalls: number;
  /** Open streams, `all`, `find` and calls of devices (MESH_STREAM_LIMIT). Default 256. */
  readonly maxStreams: number;
  /** One user's calls that wait at one agent, one-way calls included (MESH_CALL_LIMIT). Default: twice `maxCalls`. */
  readonly maxQueuedCalls: number;
  /** One user's running calls of `all` (MESH_CALL_LIMIT). Default 256. */
  readonly maxOperations: number;
  /** The agents that a call of `all` may select, before `allow` is asked (MESH_TOO_MANY_AGENTS). Default 30,000. */
  readonly maxSelected: number;
  /** The results that one agent stores for one user's idempotency keys in a day (MESH_CLIENT_LIMIT). Default 16 MiB. */
  readonly maxResultBytes: number;
  /** MESH_SUBSCRIPTION_LIMIT. Default 1,000. */
  readonly maxSubscriptions: number;
  /** MESH_WATCH_LIMIT. Default 1,000. */
  readonly maxWatches: number;
  /** Unsent bytes at which the connection is dropped (MESH_SLOW_READER); large results may take 16 times as much. Default 8 MiB. */
  readonly maxBufferedBytes: number;
  /** Requests of any type, and one user's POST requests (MESH_RATE_LIMIT). Default 100,000. */
  readonly requestsPerSecond: number;
  /** Above it the connection is dropped (MESH_RATE_LIMIT). A ping or refused frame counts 4 KiB. Default 16 MiB, or 16 times a raised `maxMessageBytes`. */
  readonly bytesPerSecond: number;
  /**
   * A longer `timeoutMs`, `streamIdleMs` or `windowMs` is shortened to this, and a later `at` is refused. Default 600,000,
   * or the mesh's default if longer.
   */
  readonly maxTimeoutMs: number;
  /** The highest `priority` of a call. Default 1, so that no client overtakes the others. */
  readonly maxPriority: number;
}

/** What `authenticate` returns to refuse a client. */
type NoUser = undefined | null | false | RefusalError;

/** Decides what clients may do. An asynchronous hook gets 10 s. */
export interface ClientPolicy<User = ClientUser> {
  /**
   * Called for each connection and POST. Returns the user, which must be plain data and becomes `ctx.caller.user`, or
   * undefined to refuse with MESH_UNAUTHENTICATED. It may also return or throw a `refuse()`. Any other error counts as an outage, after
   * which clients retry. Without it, every client is admitted and has no user.
   */
  authenticate?(credentials: Credentials): User | NoUser | PromiseLike<User | NoUser>;
  /**
   * Called for each request, before the kind's own `allow`. Anything but `true` refuses it with MESH_FORBIDDEN. Without
   * it, only kinds that have an `allow` are open.
   */
  allow?(request: ClientRequest<User>): boolean | PromiseLike<boolean>;
  /**
   * A user's lasting identity, for idempotency keys, limits and resuming. Default: the user itself if it is a string or
   * number, and otherwise its `id` or `sub`. A user without an identity cannot use idempotency keys.
   */
  identify?(user: User): string | number;
  /**
   * The errors whose message a client sees. "refusals", the default: only those. "actions": also what an action has
   * thrown, unless it comes from the mesh or the operating system. A library's error may quote a password.
   */
  readonly errors?: "actions" | "refusals" | undefined;
  /** How long subscriptions and streams wait for a lost client to return, ms. Default 15,000. */
  readonly graceMs?: number | undefined;
  readonly limits?: Partial<ClientLimits> | undefined;
  /** Gets what a hook threw, which clients never see. Default: a process warning, at most every 10 s. */
  onError?(error: unknown): void;
}

/** Options of `attachMesh`. */
export interface AttachOptions<User = ClientUser> extends ClientPolicy<User> {
  /** Default "/mesh". */
  readonly path?: string | undefined;
  /** Origins of pages besides the server's own, such as "https://app.example.com". "*" admits all, without cookies. */
  readonly origins?: readonly string[] | undefined;
  /** Headers that those pages may send with a POST, besides Authorization, Content-Type and Idempotency-Key. */
  readonly allowHeaders?: readonly string[] | undefined;
}

/** The clients of one server. */
export interface MeshClients<User = ClientUser> extends AsyncDisposable {
  /** Open WebSockets. */
  readonly connections: number;
  /**
   * Closes the clients of a user on this server with MESH_DISCONNECTED, and returns their number. `user` is a user, its
   * identity, or a test. With `reconnect` they connect again, so that `authenticate`, `allow` and `onSubscribe` decide
   * again. It also reaches clients that are offline.
   */
  disconnect(
    user: ((user: User) => boolean) | User | string | number,
    options?: { readonly reconnect?: boolean },
  ): number;
  /**
   * Stops serving, and leaves the path to the application. Clients try to reconnect. The server and the mesh keep
   * running. `mesh.stop()` also stops serving, but answers requests with 503.
   */
  close(): Promise<void>;
}
