import { MeshError } from "../../api/actor/errors.ts";
import type { ClientWelcome } from "../../api/protocol/client-frames.ts";
import { type Access, type Principal, scopedTo } from "./access.ts";
import { TransientError } from "./answers.ts";
import type { Credentials } from "./api.ts";
import {
  ClientConnection,
  type ClientTransport,
  type ConnectionHost,
  TICK_MS,
} from "./connection.ts";
import { limitError } from "./limits.ts";
import { WebOutbox } from "./outbox.ts";
import { WebSession } from "./session.ts";

/** The connections and sessions of one server, over any transport. */
export class ClientEndpoint implements ConnectionHost {
  readonly access: Access;
  readonly outbox: WebOutbox;
  readonly welcome: string;
  readonly #connections = new Set<ClientConnection>();
  readonly #sessions = new Map<string, WebSession>();
  /** The sessions that wait for their clients, and what cancels each one's timer. */
  readonly #waiting = new Map<WebSession, () => void>();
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
    const { maxMessageBytes, maxCalls } = limits;
    const remoteKinds = named.kinds.filter(({ remote }) => remote).map(({ name }) => name);
    const welcome: ClientWelcome = { maxMessageBytes, maxCalls, timeoutMs, streams, remoteKinds };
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

  claim(principal: Principal, secret: string): WebSession {
    const key = scopedTo(principal, secret);
    // The client may notice a dead connection before the server does.
    const replaced = this.#sessions.get(key)?.link;
    replaced?.close(new TransientError("MESH_DISCONNECTED", "the client has a newer connection"));
    const session = this.#sessions.get(key) ?? new WebSession(this.access, principal, key, secret);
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
    if (isFinal || !session.isBusy || this.#waiting.size >= limits.maxConnections) end();
    else this.#waiting.set(session, later(graceMs, end));
  }

  /** See `MeshClients.disconnect`. */
  disconnect(user: unknown, reconnect: boolean): number {
    const identity = typeof user === "object" ? this.access.identityOf(user) : String(user);
    const sessions = [...this.#sessions.values()].filter((session) =>
      typeof user === "function" ? user(session.user) : session.identity === identity,
    );
    const Reason = reconnect ? TransientError : MeshError;
    for (const session of sessions) {
      const { link } = session;
      // Resumed subscriptions would keep the user as it was.
      session.detach(undefined);
      link?.close(new Reason("MESH_DISCONNECTED", "the server has disconnected this user"));
      this.#end(session);
    }
    return sessions.length;
  }

  /** Closes every connection, and tells the clients to return. */
  stop(): void {
    this.#stopped = new MeshError("MESH_STOPPED", "the server is stopping");
    this.#cancelTick?.();
    for (const connection of this.#connections) connection.close(this.#stopped);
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
