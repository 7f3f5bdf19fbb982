// Kept in the declarations: they use AsyncDisposable, which the default libraries of tsc lack.
/// <reference lib="esnext.disposable" preserve="true" />
import type { Register } from "../../api/named/kind-context.ts";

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
}

/** What a client wants to do. */
export interface ClientRequest<User = ClientUser> {
  readonly user: User;
  readonly kind: string;
  /** Undefined for `all` and `find`. */
  readonly key?: string | undefined;
  /** Undefined for a subscription and for `find`. */
  readonly action?: string | undefined;
}

/** Limits on clients. All but the first apply to each connection. */
export interface ClientLimits {
  /** Open WebSockets, and separately running POST requests (MESH_BUSY). Default 100,000. */
  readonly maxConnections: number;
  /** One message or POST body (MESH_PAYLOAD_TOO_LARGE). Default 1 MiB. */
  readonly maxMessageBytes: number;
  /** Running calls; `connectMesh` queues the rest. Also one user's POST requests (MESH_CALL_LIMIT). Default 256. */
  readonly maxCalls: number;
  /** Open streams, `all`, `find` and calls of devices (MESH_STREAM_LIMIT). Default 256. */
  readonly maxStreams: number;
  /** MESH_SUBSCRIPTION_LIMIT. Default 1,000. */
  readonly maxSubscriptions: number;
  /** Unsent bytes at which the connection is dropped (MESH_SLOW_READER). Default 8 MiB. */
  readonly maxBufferedBytes: number;
  /** Requests of any type, and one user's POST requests (MESH_RATE_LIMIT). Default 100,000. */
  readonly requestsPerSecond: number;
  /** Above it the connection is dropped (MESH_RATE_LIMIT). A ping or refused frame counts 4 KiB. Default 16 MiB. */
  readonly bytesPerSecond: number;
  /** A longer `timeoutMs` or `streamIdleMs` is shortened to this. Default 600,000, or the mesh's default if longer. */
  readonly maxTimeoutMs: number;
  /** The highest `priority` of a call. Default 1, so that no client overtakes the others. */
  readonly maxPriority: number;
}

/** Decides what clients may do. An asynchronous hook gets 10 s. */
export interface ClientPolicy<User = ClientUser> {
  /**
   * Called for each connection and POST. Returns the user, which must be plain data and becomes `ctx.caller.user`, or
   * undefined to refuse with MESH_UNAUTHENTICATED. Without it, every client is admitted and has no user.
   */
  authenticate?(
    credentials: Credentials,
  ): User | undefined | null | false | PromiseLike<User | undefined | null | false>;
  /** Called for each request. Anything but `true` refuses it with MESH_FORBIDDEN. */
  allow(request: ClientRequest<User>): boolean | PromiseLike<boolean>;
  /** A user's lasting identity, for idempotency keys and resuming. Default: its `id` or `sub`, or else all of it. */
  identify?(user: User): string | number;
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
}

/** The clients of one server. */
export interface MeshClients<User = ClientUser> extends AsyncDisposable {
  /** Open WebSockets. */
  readonly connections: number;
  /**
   * Closes the clients of a user on this server with MESH_DISCONNECTED, and returns their number. `user` is a user, its
   * identity, or a test. With `reconnect` they connect again, so that `authenticate` and `allow` decide again.
   */
  disconnect(
    user: ((user: User) => boolean) | User | string | number,
    options?: { readonly reconnect?: boolean },
  ): number;
  /** Stops serving, as `mesh.stop()` also does. Clients try to reconnect. The server and the mesh keep running. */
  close(): Promise<void>;
}
