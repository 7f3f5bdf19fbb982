/** A thread's NATS connection for remote agents. Opened on first use and kept open. */
import { setMaxListeners } from "node:events";
import type { Clock, Log } from "../../api/actor/ports.ts";
import {
  connectNats,
  type NatsAccess,
  type NatsConnection,
  wordsOf,
} from "../../platform/nats-transport.ts";
import { untilAborted } from "../../platform/until-aborted.ts";

/** The outcome of one request. */
export type NatsReply =
  | { readonly kind: "reply"; readonly status: number; readonly body: string }
  /** There is no server or no subscriber, which is not the agent's fault. */
  | { readonly kind: "away"; readonly why: string }
  /** There is a subscriber, but it did not answer. */
  | { readonly kind: "silent"; readonly why: string }
  | { readonly kind: "refused"; readonly why: string };

/** One request. */
export interface NatsRequest {
  readonly subject: string;
  readonly body: string;
  readonly timeoutMs: number;
  /** Aborts the wait. The request rejects with the abort reason. */
  readonly signal: AbortSignal;
}

export interface NatsLineOptions {
  readonly servers: readonly string[];
  readonly access: NatsAccess;
  readonly maxResponseBytes: number;
  /** The subject, including those below it, on which responders announce their presence. */
  readonly presence: string | undefined;
  /** Maximum number of addresses whose presence is tracked. */
  readonly places: number;
}

/** Reconnect delay, ms. */
const AGAIN_MS = 250;
/** The headers in which NATS services report an error. The codes follow HTTP. */
const ERROR_CODE = "Nats-Service-Error-Code";
const ERROR = "Nats-Service-Error";
/** Maximum characters of a service's error that are quoted. */
const MAX_WHY = 200;
const PLACE = /^[1-9]\d{0,6}(?:\.[1-9]\d{0,6}){0,2}$/;

export class NatsClient {
  readonly #options: NatsLineOptions;
  readonly #clock: Clock;
  readonly #log: Log;
  #connection: NatsConnection | undefined;
  #connecting = false;
  #why = "no NATS server has answered yet";
  /** The last logged error, so that it is not repeated on every retry. */
  #logged: string | undefined;
  /** Aborted when the server is lost, because pending requests will get no answer. */
  #up: AbortController | undefined;
  /** Time of the last presence announcement, by address: empty for the whole mesh, or `1`, `1.2`, `1.2.3`. */
  readonly #heardMs = new Map<string, number>();

  constructor(options: NatsLineOptions, clock: Clock, log: Log) {
    this.#options = options;
    this.#clock = clock;
    this.#log = log;
  }

  /** Why the server is unavailable; undefined while connected. */
  get trouble(): string | undefined {
    return this.#up === undefined ? this.#why : undefined;
  }

  /** Whether the responder for `place` (`1.2.3`) has announced itself within `withinMs`. */
  isHere(place: string, withinMs: number): boolean {
    this.#begin();
    const [sector, cluster] = place.split(".");
    const sinceMs = this.#clock.nowMs() - withinMs;
    return ["", sector, `${sector}.${cluster}`, place].some(
      (part) => (this.#heardMs.get(part) ?? Number.NEGATIVE_INFINITY) >= sinceMs,
    );
  }

  /** Makes one request. Rejects only if `signal` aborts. */
  async request({ subject, body, timeoutMs, signal }: NatsRequest): Promise<NatsReply> {
    this.#begin();
    signal.throwIfAborted();
    const connection = this.#connection;
    const up = this.#up?.signal;
    if (connection === undefined || up === undefined) return { kind: "away", why: this.#why };
    const bytes = Buffer.from(body);
    const most = connection.info?.max_payload ?? 1024 * 1024;
    if (bytes.length > most) {
      const why = `the message has ${bytes.length} bytes, and the server accepts at most ${most}`;
      return { kind: "refused", why };
    }
    try {
      const asked = connection.request(subject, bytes, { timeout: timeoutMs });
      return this.#understood(await untilAborted(asked, [signal, up]));
    } catch (error) {
      signal.throwIfAborted();
      if (up.aborted) return { kind: "away", why: this.#why };
      const { cause, name } = error as Error;
      if (name === "NoResponders" || (cause as Error | undefined)?.name === "NoResponders")
        return { kind: "away", why: `no responders on ${subject}` };
      if (name === "TimeoutError")
        return { kind: "silent", why: `no answer at ${subject} within ${timeoutMs} ms` };
      return { kind: "silent", why: wordsOf(error) };
    }
  }

  #understood(message: Awaited<ReturnType<NatsConnection["request"]>>): NatsReply {
    const { data, headers } = message;
    const code = headers?.get(ERROR_CODE) ?? "";
    const description = headers?.get(ERROR) ?? "";
    const status = code === "" && description === "" ? 200 : Number(code);
    const isTooLong = data.length > this.#options.maxResponseBytes;
    const body = isTooLong ? "" : Buffer.from(data).toString();
    if (status >= 200 && status <= 299) {
      if (!isTooLong) return { kind: "reply", status, body };
      const why = `an answer of ${data.length} bytes, more than ${this.#options.maxResponseBytes}`;
      return { kind: "refused", why };
    }
    // A service may use any text as its code.
    if (!(status >= 400 && status <= 599))
      return { kind: "refused", why: `service error ${code} ${description}`.slice(0, MAX_WHY) };
    // The body of a conflict may have its details. For any other error the description says more.
    const isConflict = status === 409 || status === 422;
    return { kind: "reply", status, body: isConflict ? body || description : description || body };
  }

  #begin(): void {
    if (this.#connecting) return;
    this.#connecting = true;
    this.#connect().then(
      (connection) => this.#keep(connection),
      (error) => this.#lost(error),
    );
  }

  #connect(): Promise<NatsConnection> {
    const { servers, access } = this.#options;
    return connectNats("agent.nats", "@nats-io/transport-node", servers, access, {
      name: "mesh-30k agents",
      reconnectTimeWait: AGAIN_MS,
    });
  }

  #keep(connection: NatsConnection): void {
    this.#connection = connection;
    this.#isUp();
    const { presence } = this.#options;
    if (presence !== undefined) this.#listen(connection, presence);
    // The client reconnects automatically until it is closed or the server rejects it.
    connection.closed().then((error) => this.#lost(error ?? "closed"));
    this.#follow(connection).catch((error) => this.#down(wordsOf(error)));
  }

  async #follow(connection: NatsConnection): Promise<void> {
    for await (const { type } of connection.status()) {
      if (type === "disconnect") this.#down("the NATS server does not answer");
      else if (type === "reconnect") this.#isUp();
    }
  }

  #isUp(): void {
    this.#up = serverIsUp();
    if (this.#logged !== undefined)
      this.#log.info({}, "agent.nats: reconnected to the NATS server");
    this.#logged = undefined;
  }

  #down(why: string): void {
    this.#why = why;
    if (this.#logged !== why)
      this.#log.warn({ why }, "agent.nats: no server is reachable; its agents are waiting");
    this.#logged = why;
    this.#up?.abort();
    this.#up = undefined;
  }

  /** Reconnects after a delay, because a server that rejects us now may accept us later. */
  #lost(error: unknown): void {
    this.#connection = undefined;
    this.#down(wordsOf(error));
    setTimeout(() => {
      this.#connecting = false;
      this.#begin();
    }, AGAIN_MS).unref();
  }

  #listen(connection: NatsConnection, presence: string): void {
    const heard = (error: Error | null, subject: string): void => {
      if (error !== null) return;
      const place = subject.slice(presence.length + 1);
      if (place !== "" && !PLACE.test(place)) return;
      if (this.#heardMs.has(place) || this.#heardMs.size < this.#options.places)
        this.#heardMs.set(place, this.#clock.nowMs());
    };
    for (const subject of [presence, `${presence}.>`])
      connection.subscribe(subject, { callback: (error, { subject: at }) => heard(error, at) });
  }
}

function serverIsUp(): AbortController {
  const controller = new AbortController();
  // Every agent waiting for an answer adds a listener, so lift the limit.
  setMaxListeners(0, controller.signal);
  return controller;
}
