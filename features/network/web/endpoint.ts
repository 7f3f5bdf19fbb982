import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { ClientWelcome } from "../../../base/api/protocol/client-frames.ts";
import { evictOldest, setNewest } from "../../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { TransientError } from "../../named/access/error-audience.ts";
import { identityOf, scopedTo } from "../../named/users.ts";
import type { Access, Principal } from "./access.ts";
import type { Credentials } from "./api.ts";
import { ClientConnection, type ClientTransport, TICK_MS } from "./connection.ts";
import { limitError } from "./limits.ts";
import { WebOutbox } from "./outbox.ts";
import { WebSession } from "./session.ts";

/** How long a subscription can outlast its server at its agent, beyond `graceMs`, ms. */
const ORPHAN_MS = 60_000;
/** Calls of `disconnect` that are remembered for that long. */
const MAX_DISCONNECTS = 10_000;
const DISCONNECTED = "the server has disconnected this user";

/** An identity, or a test of users. */
type UserTest = string | ((user: unknown) => unknown);

function passes(test: UserTest, { user, identity }: Principal): boolean {
  if (typeof test !== "string") return Boolean(test(user));
  // A string may be the user itself, to which `identify` has given another identity.
  return identity === test || (typeof user !== "object" && identityOf(user) === test);
}

/** The connections and sessions of one server, over any transport. */
export class ClientEndpoint {
  readonly access: Access;
  readonly outbox: WebOutbox;
  /** A `ClientWelcome` as JSON. */
  readonly welcome: string;
  readonly #connections = new Set<ClientConnection>();
  readonly #sessions = new Map<string, WebSession>();
  /** The sessions that wait for their clients, and what cancels each one's timer. */
  readonly #waiting = new Map<WebSession, () => void>();
  /** The keys of the sessions that must not return. Their clients may have been offline, and not know that yet. */
  readonly #barred = new Set<string>();
  /** The latest calls of `disconnect`, and until when each applies to subscriptions from elsewhere, ms. */
  readonly #disconnects = new Map<UserTest, number>();
  #cancelTick: (() => void) | undefined;
  #stopped: MeshError | undefined;

  /** `soon` runs a function at the end of this turn of the event loop. */
  constructor(access: Access, soon: (act: () => void) => void) {
    const { limits, named, timeoutMs } = access;
    this.access = access;
    this.outbox = new WebOutbox(soon);
    const streams = named.kinds.flatMap(({ name, actions }) =>
      Object.keys(actions).flatMap((action) => (actions[action].stream ? `${name}:${action}` : [])),
    );
    const { maxMessageBytes, maxCalls, maxWatches } = limits;
    const remoteKinds = named.kinds.filter(({ remote }) => remote).map(({ name }) => name);
    const welcome: ClientWelcome = {
      maxMessageBytes,
      maxCalls,
      maxWatches,
      watchesQueries: true,
      readsParts: true,
      timeoutMs,
      streams,
      remoteKinds,
    };
    this.welcome = JSON.stringify(welcome);
  }

  get connections(): number {
    return this.#connections.size;
  }

  /** The connection is closed at once if the server is full or has stopped. */
  open(transport: ClientTransport, headers: Credentials["headers"]): ClientConnection {
    const { limits } = this.access;
    const connection = new ClientConnection(this, transport, headers);
    this.#connections.add(connection);
    if (this.#stopped) connection.close(this.#stopped);
    else if (this.connections > limits.maxConnections)
      connection.close(limitError(limits, "maxConnections"));
    else if (this.#cancelTick === undefined) this.#scheduleTick();
    return connection;
  }

  /** The client's session, which has no connection. Throws MESH_DISCONNECTED. */
  claim(principal: Principal, secret: string): WebSession {
    const key = scopedTo(principal.identity, secret);
    if (this.#barred.has(key)) throw new MeshError("MESH_DISCONNECTED", DISCONNECTED);
    // The client may notice a dead connection before the server does.
    const replaced = this.#sessions.get(key)?.link;
    replaced?.close(new TransientError("MESH_DISCONNECTED", "the client has a newer connection"));
    const session =
      this.#sessions.get(key) ??
      new WebSession(this.access, principal, key, secret, this.#wasDisconnected(principal));
    session.user = principal.user;
    this.#sessions.set(key, session);
    this.#stopWaiting(session);
    return session;
  }

  onClosed(connection: ClientConnection, session: WebSession | undefined, isFinal: boolean): void {
    const { graceMs, later, limits } = this.access;
    this.#connections.delete(connection);
    if (session === undefined) return;
    session.detach(isFinal ? undefined : graceMs);
    const end = (): void => this.#end(session);
    if (isFinal || this.#waiting.size >= limits.maxConnections) end();
    else this.#waiting.set(session, later(graceMs, end));
  }

  /** See `MeshClients.disconnect`. */
  disconnect(user: unknown, reconnect: boolean): number {
    const { access } = this;
    const test = this.#testFor(user);
    const sessions = [...this.#sessions.values()].filter((session) => passes(test, session));
    setNewest(
      this.#disconnects,
      test,
      access.clock.nowMs() + access.graceMs + ORPHAN_MS,
      MAX_DISCONNECTS,
    );
    const Reason = reconnect ? TransientError : MeshError;
    for (const session of sessions) {
      const { link } = session;
      if (!reconnect) evictOldest(this.#barred.add(session.key), access.limits.maxConnections);
      session.detach(undefined);
      link?.close(new Reason("MESH_DISCONNECTED", DISCONNECTED));
      this.#end(session);
    }
    return sessions.length;
  }

  /** Throws InvalidOptionError for a value that no client can have as its user, so that a logout does not fail silently. */
  #testFor(user: unknown): UserTest {
    if (typeof user === "function") return user as UserTest;
    const identity = typeof user === "object" ? undefined : identityOf(user);
    if (identity !== undefined) return identity;
    if (!user) throw new InvalidOptionError("user", user, "a user, its identity, or a function");
    return this.access.principalOf(user).identity;
  }

  #wasDisconnected(principal: Principal): boolean {
    const nowMs = this.access.clock.nowMs();
    for (const [test, untilMs] of this.#disconnects) {
      if (untilMs <= nowMs) this.#disconnects.delete(test);
      // A test that was written for the users of its time must not lock out a later one by throwing.
      else if (attempt(() => passes(test, principal), true)) return true;
    }
    return false;
  }

  /** Closes every connection, and tells the clients to return. */
  closeConnections(reason: MeshError): void {
    for (const connection of this.#connections) connection.close(reason);
  }

  /** The same, and takes no more. */
  stop(): void {
    this.#stopped = new MeshError("MESH_STOPPED", "the server is stopping");
    this.#cancelTick?.();
    this.closeConnections(this.#stopped);
    for (const session of this.#sessions.values()) this.#end(session);
  }

  #end(session: WebSession): void {
    this.#stopWaiting(session);
    this.#sessions.delete(session.key);
    session.end();
  }

  #stopWaiting(session: WebSession): void {
    this.#waiting.get(session)?.();
    this.#waiting.delete(session);
  }

  #scheduleTick(): void {
    this.#cancelTick = this.access.later(TICK_MS, () => {
      this.#cancelTick = undefined;
      for (const connection of this.#connections) connection.tick();
      if (this.connections > 0) this.#scheduleTick();
    });
  }
}
