import { MeshError } from "../../../base/api/actor/errors.ts";
import { UnsupportedValueError } from "../../../base/api/actor/unsupported-value.ts";
import type { Listening } from "../../../base/api/named/client-port.ts";
import {
  type ClientCallFrame,
  MAX_CLIENT_DEPTH,
  type RequestFrame,
  type StreamFrame,
  type SubscribeFrame,
  type WatchFindFrame,
  type WatchFrame,
} from "../../../base/api/protocol/client-frames.ts";
import { ValueDecoder } from "../../../base/api/protocol/json-values.ts";
import { evictOldest } from "../../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import type { Subject } from "../../named/access/error-audience.ts";
import { inClientSpan } from "../../named/call-spans.ts";
import type { Access, Principal } from "./access.ts";
import { errorFrame, resultFrame } from "./answers.ts";
import type { ClientRequest } from "./api.ts";
import type { ClientConnection } from "./connection.ts";
import { limitError, Rate } from "./limits.ts";
import { badFrame } from "./parse-frames.ts";
import { ResumeGate } from "./resume-gate.ts";
import { ServedStream } from "./stream.ts";
import { ServedSubscription } from "./subscription.ts";
import { ServedWatch } from "./watch.ts";

/**
 * The requests of one client on this server. Calls and streams outlast a connection here, while subscriptions are
 * resumed at their agents, and watches begin again. Tables are made on first use, because most clients are idle.
 */
export class WebSession implements Principal {
  user: unknown;
  readonly identity: string;
  readonly isNamed: boolean;
  /** Names the client and its user. */
  readonly key: string;
  link: ClientConnection | undefined;
  readonly #access: Access;
  /** Tickets name only the client, so that a call runs once even if a new token changes the user's identity. */
  readonly #secret: string;
  #rate: Rate | undefined;
  /** Running calls. Only those with a signal have a controller. */
  #calls: Map<number, AbortController | undefined> | undefined;
  #streams: Map<number, ServedStream> | undefined;
  #watches: Map<number, ServedWatch> | undefined;
  /** The watches that have a result which the client lacks. */
  #postponed: Set<ServedWatch> | undefined;
  /** By channel. */
  #subscriptions: (ServedSubscription | undefined)[] | undefined;
  /** The subscriptions of earlier connections that have not been resumed, by id. */
  #detached: Map<number, ServedSubscription> | undefined;
  /** The user was disconnected lately, so `onSubscribe` decides again about subscriptions from before this session. */
  readonly #restartsSubscriptions: boolean;
  /** Streams that are cancelled, and whose agents have not confirmed that. */
  #closing = 0;
  /** The last request that waits for `allow`. */
  #admitting: Promise<void> | undefined;
  #gate: ResumeGate | undefined;

  constructor(
    access: Access,
    { user, identity, isNamed }: Principal,
    key: string,
    secret: string,
    wasDisconnected: boolean,
  ) {
    this.#access = access;
    this.user = user;
    this.identity = identity;
    this.isNamed = isNamed;
    this.key = key;
    this.#secret = secret;
    this.#restartsSubscriptions = wasDisconnected;
  }

  send(frame: string, agent?: string): void {
    this.link?.send(frame, agent);
  }

  /** Whether the client has yet to take much of what was sent. */
  isBehind(agent: string): boolean {
    return this.link?.isBehind(agent) === true;
  }

  /** Whether the client is behind. The session then calls {@link ServedWatch.catchUp} later. */
  postpones(watch: ServedWatch): boolean {
    if (!this.isBehind(watch.agent)) return false;
    this.#postponed ??= new Set();
    this.#postponed.add(watch);
    return true;
  }

  forget(watch: ServedWatch): void {
    if (this.#watches?.get(watch.id) === watch) this.#watches.delete(watch.id);
    this.#postponed?.delete(watch);
  }

  /** Sends the postponed results of an agent's watches, or else of all that would not wait behind a long frame. */
  catchUp(agent?: string): void {
    for (const watch of this.#postponed ?? []) {
      if (agent === undefined ? this.link?.holds(watch.agent) : watch.agent !== agent) continue;
      this.#postponed?.delete(watch);
      watch.catchUp();
    }
  }

  /** Handles a frame. A failure ends only its request. */
  receive(frame: RequestFrame, nowMs: number): void {
    const id = frame[1];
    try {
      switch (frame[0]) {
        case "read":
          if (!this.#streams?.get(id)?.read(frame[2])) this.link?.charge();
          break;
        case "resume":
          this.#resume(id, frame[2], frame[3]);
          break;
        case "cancel":
          void this.#cancel(id);
          break;
        default:
          this.#open(frame, nowMs);
      }
    } catch (error) {
      this.send(this.#errorFrame(id, error));
      this.link?.charge();
    }
  }

  /** Called for each ping. */
  reportSkipped(): void {
    for (const subscription of this.#subscriptions ?? []) subscription?.reportSkipped();
  }

  /** The subscription has ended, so its channel is free. */
  release(subscription: ServedSubscription): void {
    if (this.#subscriptions) this.#subscriptions[subscription.channel] = undefined;
  }

  /** The connection has ended. Subscriptions wait `graceMs` for the client, if that is given. */
  detach(graceMs: number | undefined): void {
    this.link = undefined;
    for (const subscription of this.#subscriptions ?? []) {
      void subscription?.end(graceMs);
      if (!subscription?.isOpen) continue;
      this.#detached ??= new Map();
      evictOldest(
        this.#detached.set(subscription.id, subscription),
        this.#access.limits.maxSubscriptions,
      );
    }
    if (graceMs === undefined)
      for (const subscription of this.#detached?.values() ?? []) void subscription.end();
    this.#subscriptions = undefined;
    for (const watch of this.#watches?.values() ?? []) watch.close();
    for (const stream of this.#streams?.values() ?? []) stream.pause();
  }

  /** Cancels the streams. Calls run on, because the client may resend them to another server. */
  end(): void {
    for (const stream of this.#streams?.values() ?? []) void stream.cancel();
    this.#streams = undefined;
  }

  #open(
    frame: ClientCallFrame | StreamFrame | SubscribeFrame | WatchFrame | WatchFindFrame,
    nowMs: number,
  ): void {
    const { limits } = this.#access;
    // A resent call that is still running will be answered on this connection.
    if (this.#calls?.has(frame[1])) {
      this.link?.charge();
      return;
    }
    this.#rate ??= new Rate();
    if (!this.#rate.take(1, limits.requestsPerSecond, nowMs))
      throw limitError(limits, "requestsPerSecond");
    if (frame[0] === "call") this.#call(frame);
    else if (
      this.#streams?.has(frame[1]) ||
      this.#watches?.has(frame[1]) ||
      this.#subscriptionOf(frame[1])
    )
      throw badFrame(`id: ${frame[1]} is in use`);
    else if (frame[0] === "subscribe") this.#subscribe(frame);
    else if (frame[0] === "watch") this.#watch(frame);
    else if (frame[0] === "watch-find") this.#watchFind(frame);
    else this.#stream(frame);
  }

  #call([, id, kind, key, action, encoded, given, timeoutMs, settled]: ClientCallFrame): void {
    const { user } = this;
    const { limits } = this.#access;
    this.#calls ??= new Map();
    const calls = this.#calls;
    if (calls.size >= limits.maxCalls) throw limitError(limits, "maxCalls");
    const args = this.#decode(encoded, "args") as unknown[];
    const options = this.#access.restrict(this, this.#decode(given, "options"));
    const abort = options.signal === undefined ? undefined : new AbortController();
    if (abort !== undefined) options.signal = abort.signal;
    if (options.oneWay !== true) options.timeoutMs = Math.min(timeoutMs, limits.maxTimeoutMs);
    const answer = (frame: string): void => {
      const agent = `${kind}:${key}`;
      if (this.#gate?.defers(agent, () => answer(frame))) return;
      calls.delete(id);
      this.catchUp(agent);
      this.send(frame, agent);
    };
    const request = { user, type: "call", kind, key, action } as const;
    const fail = (error: unknown): void => answer(this.#errorFrame(id, error, request));
    const succeed = (value: unknown): void => {
      try {
        answer(resultFrame(id, value));
      } catch (error) {
        fail(error);
      }
    };
    calls.set(id, abort);
    this.#admit(request, fail, () => {
      const ticket = { session: this.#secret, number: id, settled };
      inClientSpan(request, () => this.#access.call(this, request, args, options, ticket)).then(
        succeed,
        fail,
      );
    });
  }

  #stream([type, id, kind, key, action, encoded, given, readAhead]: StreamFrame): void {
    const { user } = this;
    const access = this.#access;
    const { limits, named } = access;
    this.#streams ??= new Map();
    if (this.#streams.size >= limits.maxStreams || this.#closing > 2 * limits.maxStreams)
      throw limitError(limits, "maxStreams");
    const args = this.#decode(encoded, "args") as unknown[];
    const options = this.#access.restrict(this, this.#decode(given, "options"));
    const where = type === "find" ? Object(args)[0] : options.where;
    const group = { action: type === "all" ? action : undefined, where: where ?? undefined };
    const request: ClientRequest<unknown> =
      type === "find" || type === "all"
        ? { user, type, kind, ...defined(group) }
        : { user, type: type === "device" ? "call" : type, kind, key, action };
    const stream = new ServedStream(
      id,
      readAhead,
      (frame) => this.send(frame, `${kind}:${key}`),
      (error) => this.#errorFrame(id, error, request),
    );
    this.#streams.set(id, stream);
    const open = (signal: AbortSignal): AsyncIterator<unknown> => {
      options.signal = signal;
      if (type === "find")
        return named.port.find(
          access.kindOf(kind).name,
          where,
          options,
          access.groupOrigin(request),
        );
      access.checkCall(kind, action, args, type === "stream");
      if (type === "stream") {
        const values = named.port.call(kind, key, action, args, options, {
          user,
        }) as AsyncGenerator;
        // Only its first step is limited, so that no stream is refused halfway.
        let next = (): Promise<IteratorResult<unknown>> => {
          next = () => values.next();
          return inClientSpan({ kind, key, action }, () => access.queue(this, request, next));
        };
        return { next: () => next(), return: () => values.return(undefined) };
      }
      const call = { ...request, action };
      const result = inClientSpan(call, () =>
        access[type === "all" ? "all" : "call"](this, call, args, options),
      );
      return { next: async () => ({ done: true, value: await result }) };
    };
    this.#admit(
      request,
      (error) => stream.fail(error),
      () => stream.start(open),
    );
  }

  #subscribe([, id, kind, key, events, after]: SubscribeFrame): void {
    const { user } = this;
    const { limits, named } = this.#access;
    this.#subscriptions ??= [undefined];
    // Events of a channel's earlier subscription may still wait behind a long frame.
    const free = this.link?.holds() ? -1 : this.#subscriptions.indexOf(undefined);
    const channel = free < 0 ? this.#subscriptions.length : free;
    if (channel >= limits.maxSubscriptions) throw limitError(limits, "maxSubscriptions");
    const subscription = new ServedSubscription(
      this,
      id,
      channel,
      `${kind}:${key}`,
      events,
      (error) => this.#errorFrame(id, error, { kind, key }),
    );
    this.#subscriptions[channel] = subscription;
    const fail = (error: unknown): void => subscription.onError(error);
    const asked = { user, type: "subscribe", kind, key } as const;
    const open = (): void => {
      this.#access.checkEvents(kind, events);
      const restarts = !this.#detached?.delete(id) && this.#restartsSubscriptions;
      const request = { id: `${this.key}.${id}`, user, after: after ?? undefined, restarts };
      const listen = (): Promise<Listening> => named.port.listen(kind, key, request, subscription);
      const opened = subscription.start(() => this.#access.queue(this, asked, listen));
      if (after === null || opened === undefined) return;
      this.#gate ??= new ResumeGate(this.#access.later);
      this.#gate.hold(subscription.agent, opened);
    };
    this.#admit(asked, fail, open, after !== null);
  }

  #watch([, id, kind, key, action, encoded, , readsAppends]: WatchFrame): void {
    const { user } = this;
    const args = this.#decode(encoded, "args") as unknown[];
    this.#serveWatch(id, { user, type: "call", kind, key, action }, (watch) => {
      const origin = { user, session: this.#secret };
      watch.readsAppends = readsAppends === true;
      this.#access.checkCall(kind, action, args, false);
      return this.#access.named.port.watch(kind, key, action, args, origin, watch);
    });
  }

  #watchFind([, id, kind, encoded, given]: WatchFindFrame): void {
    const access = this.#access;
    const where = (this.#decode(encoded, "where") ?? undefined) as ClientRequest["where"];
    const options = access.restrict(this, this.#decode(given, "options"));
    const request = { user: this.user, type: "find", kind, ...defined({ where }) } as const;
    this.#serveWatch(id, request, (watch) => {
      const { name } = access.kindOf(kind);
      watch.readsAppends = true;
      return access.named.port.watchFind(name, where, options, access.groupOrigin(request), watch);
    });
  }

  /** `open` is called once the request is allowed, and returns what closes the watch. */
  #serveWatch(
    id: number,
    request: ClientRequest<unknown>,
    open: (watch: ServedWatch) => () => void,
  ): void {
    const { limits, errors } = this.#access;
    this.#watches ??= new Map();
    if (this.#watches.size >= limits.maxWatches) throw limitError(limits, "maxWatches");
    const watch = new ServedWatch(this, id, `${request.kind}:${request.key ?? ""}`, (error) =>
      errors.explain(error, request),
    );
    this.#watches.set(id, watch);
    this.#admit(
      request,
      (error) => watch.onEnd(error),
      () => watch.start(() => open(watch)),
    );
  }

  #resume(id: number, consumed: number, received: number): void {
    const stream = this.#streams?.get(id);
    if (stream === undefined) {
      const text = "the connection was lost and this request cannot be resumed; it may have run";
      throw new MeshError("MESH_CALL_UNCERTAIN", text);
    }
    stream.resume(received);
    stream.read(consumed);
    this.link?.charge();
  }

  async #cancel(id: number): Promise<void> {
    const stream = this.#streams?.get(id);
    const subscription = this.#subscriptionOf(id);
    const watch = this.#watches?.get(id);
    if (!stream && !subscription && !watch) this.link?.charge();
    watch?.close();
    this.link?.dropValues(id);
    if (this.#calls?.has(id)) return this.#calls.get(id)?.abort();
    this.#streams?.delete(id);
    if (subscription?.isClosing) return this.link?.charge();
    if (subscription) await subscription.close();
    else if (stream) {
      this.#closing++;
      await stream.cancel();
      this.#closing--;
    }
    this.send(resultFrame(id), subscription?.agent);
  }

  #errorFrame(id: number, thrown: unknown, subject?: Subject): string {
    return errorFrame(id, this.#access.errors.explain(thrown, subject));
  }

  #subscriptionOf(id: number): ServedSubscription | undefined {
    return this.#subscriptions?.find((subscription) => subscription?.id === id);
  }

  #decode(json: unknown, name: string): unknown {
    if (json === null) return null;
    const { maxMessageBytes } = this.#access.limits;
    const decoder = new ValueDecoder(MAX_CLIENT_DEPTH, maxMessageBytes, name === "args");
    try {
      return decoder.decode(json);
    } catch (error) {
      throw new UnsupportedValueError(name, (error as Error).message);
    } finally {
      this.link?.charge(Math.min(decoder.size, maxMessageBytes));
    }
  }

  /**
   * Starts a request once it is allowed. Requests start in the order of their arrival, however long `allow` takes. Only
   * one that resumes a subscription passes those at the {@link ResumeGate}.
   */
  #admit(
    request: ClientRequest<unknown>,
    fail: (error: unknown) => void,
    start: () => void,
    isResume = false,
  ): void {
    const refuse = (error: unknown): void => {
      fail(error);
      this.link?.charge();
    };
    const pass = (): void => {
      try {
        if (isResume || !this.#gate?.defers(`${request.kind}:${request.key}`, pass)) start();
      } catch (error) {
        refuse(error);
      }
    };
    try {
      const verdict = this.#access.authorize(request);
      if (verdict === undefined && this.#admitting === undefined) {
        pass();
        return;
      }
      const admitting = Promise.allSettled([verdict, this.#admitting])
        .then(([outcome]) => {
          if (this.#admitting === admitting) this.#admitting = undefined;
          if (outcome.status === "rejected") throw outcome.reason;
          pass();
        })
        .catch(refuse);
      this.#admitting = admitting;
    } catch (error) {
      refuse(error);
    }
  }
}
