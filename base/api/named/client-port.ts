/** What a server for clients needs of the mesh, beyond its public methods. */

import type { Log } from "../actor/ports.ts";
import type { Edit } from "../protocol/edits.ts";
import type { CallOptions, OneWayOptions } from "./handle.ts";
import type { FindOptions, Match } from "./queries.ts";
import type { ListOptions } from "./watches.ts";

/** How long an agent remembers a client's call, ms. A client must stop resending it well before. */
export const RESEND_WINDOW_MS = 300_000;

/** Identifies a call that its client may send again, through any node. */
export interface CallTicket {
  /** Unique to one client and its user, and not guessable by others. At most 64 characters. */
  readonly session: string;
  /** Grows with each call of the session, from 1. */
  readonly number: number;
  /** The client will not resend any call up to this number. */
  readonly settled: number;
}

/** On whose behalf a call is made. */
export interface CallOrigin {
  /** Becomes `ctx.caller.user`. If the field is present, even as undefined, the kind's `allow` decides. */
  readonly user?: unknown;
  /** True if the call is made for an anonymous user. It replaces a `user` field that is present but undefined. */
  readonly isAnonymous?: true | undefined;
  /** For a call with an idempotency key: limits the bytes of results that the agent stores for `owner` in a day. */
  readonly quota?: { readonly owner: string; readonly maxBytes: number } | undefined;
  /** Becomes `ctx.caller.address`. */
  readonly address?: string | undefined;
  /** With a ticket, a resent call takes effect once and returns its first result. Not for streams and `all`. */
  readonly ticket?: CallTicket | undefined;
  /** Set by the mesh: the id under which the store has the call's arguments, which are too large for a message. */
  readonly storedArguments?: string | undefined;
}

/** On whose behalf `all` or `find` runs. */
export interface GroupOrigin extends CallOrigin {
  /**
   * The server's own access rule. With `action`: whether the user may call that action of the agent with this key.
   * Without: whether the user may see the agent as a match of a query.
   */
  readonly admits?: ((key: string, action?: string) => boolean | Promise<boolean>) | undefined;
}

/** A committed event. All subscribers on one node get the same object. */
export interface AgentEvent {
  /** The address of the agent that emitted the event, `kind:key`. */
  readonly agent: string;
  /** Grows with each event of the agent, not always by 1. */
  readonly position: number;
  readonly name: string;
  /** The event's value. All subscribers on this node share it, so it must not be changed. */
  readonly value: unknown;
  /** When handlers are to run, ms since the epoch by the mesh's wall clock. */
  readonly atMs: number | undefined;
  /** A volatile event may be dropped, and has the same position as the event before it. */
  readonly isVolatile: boolean;
}

/** Receives the events of one subscription. Its methods must not throw. */
export interface EventListener {
  /** May be called before `listen` resolves. */
  onEvent(event: AgentEvent): void;
  /** Events up to this position may have been missed. Later ones follow. */
  onGap(position: number): void;
  /** The subscription has ended, because the agent was destroyed or has refused the user. */
  onError(error: Error): void;
}

/** Opens a subscription, or resumes it on any node. */
export interface ListenRequest {
  /**
   * The subscription's id: unique, not guessable by others, and at most 96 characters. `onSubscribe` runs only if the
   * agent has no subscription with this id.
   */
  readonly id: string;
  /** As in {@link CallOrigin}. */
  readonly user?: unknown;
  /** If the agent already has this subscription, ends it first, so that `onSubscribe` decides again. */
  readonly restarts?: boolean | undefined;
  /** To resume: the last position that the subscriber has seen. */
  readonly after?: number | undefined;
}

/** The mesh's end of a subscription. */
export interface Listening {
  /** The listener gets the events after this position. */
  readonly position: number;
  /** Stops the listener, and runs `onUnsubscribe` unless the subscription was resumed elsewhere. Never rejects. */
  close(): Promise<void>;
  /** Stops the listener, and closes the subscription unless it is resumed within `graceMs`. */
  detach(graceMs: number): void;
}

/** On whose behalf a read is watched. */
export interface WatchOrigin extends CallOrigin {
  /** A client's session. Its calls resolve only once the watch shows their changes. */
  readonly session?: string | undefined;
}

/** A result of a watched read. Watchers on one node that share an evaluation get the same object. */
export interface WatchedResult {
  /** The result. Several watchers may share it, so it must not be changed. */
  readonly value: unknown;
  /** The edits that turn `earlier`, or no value, into this result. The same `earlier` gives the same array. */
  editsSince(earlier: WatchedResult | undefined): readonly Edit[];
}

/** Receives the results of one watch. Its methods must not throw, and are not called before `watch` has returned. */
export interface WatchListener {
  /** Called with the latest result, or with the error that currently prevents one. */
  onResult(result: WatchedResult | Error): void;
  /** The kind's `allow` has ended the watch, or its query names an unknown field. */
  onEnd(error: Error): void;
}

/** Calls and subscriptions on behalf of clients. Errors are those of the mesh's own methods. */
export interface ClientPort {
  /** The mesh's log. */
  readonly log: Log;
  /** Each server adds itself while it serves clients, so that metrics count its connections. */
  readonly servers: Set<{ readonly connections: number }>;
  /** Calls an action. Returns what a handle's method would: a promise, or a stream for a generator action. */
  call(
    kind: string,
    key: string,
    action: string,
    args: readonly unknown[],
    options: CallOptions | OneWayOptions | undefined,
    origin: CallOrigin,
  ): unknown;
  /** As a call through `mesh.all`. Rejects with MESH_TOO_MANY_AGENTS if it would select more than `maxSelected`. */
  all(
    kind: string,
    action: string,
    args: readonly unknown[],
    options: object | undefined,
    origin: GroupOrigin,
    maxSelected?: number,
  ): Promise<unknown>;
  /** As `mesh.find`. */
  find(
    kind: string,
    where: unknown,
    options: FindOptions | undefined,
    origin: GroupOrigin,
  ): AsyncGenerator<Match, void, void>;
  /** Resolves when the agent has handled the calls that it has accepted so far, or after `timeoutMs`. Never rejects. */
  drain(kind: string, key: string, timeoutMs: number): Promise<void>;
  listen(
    kind: string,
    key: string,
    request: ListenRequest,
    listener: EventListener,
  ): Promise<Listening>;
  /** Watches a `read` action, until the returned function is called. */
  watch(
    kind: string,
    key: string,
    action: string,
    args: readonly unknown[],
    origin: WatchOrigin,
    listener: WatchListener,
  ): () => void;
  /** Watches a query, until the returned function is called. Its results are arrays of matches. */
  watchFind(
    kind: string,
    where: unknown,
    options: ListOptions,
    origin: GroupOrigin,
    listener: WatchListener,
  ): () => void;
}
