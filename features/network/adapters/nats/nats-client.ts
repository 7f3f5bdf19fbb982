/** A thread's NATS connection for remote agents. Kept open once it has been opened. */

import { setMaxListeners } from "node:events";
import type { Log } from "../../../../base/api/actor/ports.ts";
import { refuse } from "../../../../base/api/actor/refusal.ts";
import { errorText } from "../../../../base/coordination/primitives/values.ts";
import {
  connectNats,
  type NatsAccess,
  type NatsConnection,
} from "../../../../base/platform/nats-transport.ts";
import { Deferred } from "../../../../base/platform/promises.ts";
import { untilAborted } from "../../../../base/platform/until-aborted.ts";

/** The outcome of one request. */
export type NatsReply =
  | { readonly kind: "reply"; readonly status: number; readonly body: string }
  /** There is no server or no subscriber, which is not the agent's fault. */
  | { readonly kind: "away"; readonly why: string; readonly notBegun?: true }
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
  /** The subject, including those below it, on which responders announce their presence. `place` is the suffix. */
  readonly presence:
    | { readonly subject: string; readonly heard: (place: string, body: Uint8Array) => void }
    | undefined;
  /** Called when the server is reached or lost. */
  readonly onServer: (isUp: boolean) => void;
}

/** Reconnect delay, ms. */
const AGAIN_MS = 250;
/** The headers in which NATS services report an error. The codes follow HTTP. */
const ERROR_CODE = "Nats-Service-Error-Code";
const ERROR = "Nats-Service-Error";
/** Maximum characters of a service's error that are quoted. */
const MAX_WHY = 200;
/** How long {@link NatsClient.requestAll} waits for a second reply, ms. */
const SECOND_REPLY_MS = 400;

export class NatsClient {
  readonly #options: NatsLineOptions;
  readonly #log: Log;
  #connection: NatsConnection | undefined;
  #connecting = false;
  #disconnectReason = "no NATS server has answered yet";
  /** The last logged error, so that it is not repeated on every retry. */
  #logged: string | undefined;
  /** Aborted when the server is lost, because pending requests will get no answer. */
  #up: AbortController | undefined;
  readonly #tried = new Deferred<void>();
  /** Resolves when the first attempt to connect has succeeded or failed. */
  readonly tried: Promise<void> = this.#tried.promise;

  constructor(options: NatsLineOptions, log: Log) {
    this.#options = options;
    this.#log = log;
  }

  /** Why the server is unavailable; undefined while connected. */
  get trouble(): string | undefined {
    return this.#up === undefined ? this.#disconnectReason : undefined;
  }

  /** Makes one request. Rejects if `signal` aborts, and with a refusal if the body is too large for the server. */
  async request({ subject, body, timeoutMs, signal }: NatsRequest): Promise<NatsReply> {
    signal.throwIfAborted();
    const connection = this.#connection;
    const up = this.#up?.signal;
    if (connection === undefined || up === undefined)
      return { kind: "away", why: this.#disconnectReason, notBegun: true };
    const bytes = Buffer.from(body);
    const most = connection.info?.max_payload ?? 1024 * 1024;
    if (bytes.length > most) {
      const why = `the message has ${bytes.length} bytes, and the server accepts at most ${most}`;
      throw refuse("MESH_PAYLOAD_TOO_LARGE", why);
    }
    try {
      const asked = connection.request(subject, bytes, { timeout: timeoutMs });
      return this.#replyOf(await untilAborted(asked, [signal, up]));
    } catch (error) {
      signal.throwIfAborted();
      if (up.aborted) return { kind: "away", why: this.#disconnectReason };
      const { cause, name } = error as Error;
      if (name === "NoResponders" || (cause as Error | undefined)?.name === "NoResponders")
        return { kind: "away", why: `no responders on ${subject}`, notBegun: true };
      if (name === "TimeoutError")
        return { kind: "silent", why: `no answer at ${subject} within ${timeoutMs} ms` };
      return { kind: "silent", why: errorText(error) };
    }
  }

  /** Makes an empty request that several subscribers may answer. Neither promise rejects. */
  requestAll(
    subject: string,
    timeoutMs: number,
  ): { readonly first: Promise<NatsReply>; readonly isAlone: Promise<boolean> } {
    const { promise: first, resolve: answer } = new Deferred<NatsReply>();
    const count = async (): Promise<boolean> => {
      const options = { strategy: "stall", stall: SECOND_REPLY_MS, maxWait: timeoutMs } as const;
      let replies = 0;
      for await (const reply of (await this.#connection?.requestMany(subject, "", options)) ?? []) {
        if (++replies > 1) return false;
        answer(this.#replyOf(reply));
      }
      return true;
    };
    const isAlone = count()
      .catch(() => true)
      .finally(() => answer({ kind: "away", why: `no answer at ${subject}` }));
    return { first, isAlone };
  }

  #replyOf(message: Awaited<ReturnType<NatsConnection["request"]>>): NatsReply {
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

  /** Connects, unless that has begun. */
  open(): void {
    if (this.#connecting) return;
    this.#connecting = true;
    const { servers, access } = this.#options;
    const options = { name: "mesh-30k agents", reconnectTimeWait: AGAIN_MS };
    connectNats("agent.nats", "@nats-io/transport-node", servers, access, options).then(
      (connection) => this.#keep(connection),
      (error) => this.#lost(error),
    );
  }

  #keep(connection: NatsConnection): void {
    this.#connection = connection;
    this.#isUp();
    const { presence } = this.#options;
    if (presence !== undefined) {
      const { subject, heard } = presence;
      for (const pattern of [subject, `${subject}.>`])
        connection.subscribe(pattern, {
          callback: (error, message) => {
            if (error === null) heard(message.subject.slice(subject.length + 1), message.data);
          },
        });
    }
    // The client reconnects automatically until it is closed or the server rejects it.
    connection.closed().then((error) => this.#lost(error ?? "closed"));
    this.#follow(connection).catch((error) => this.#down(errorText(error)));
  }

  async #follow(connection: NatsConnection): Promise<void> {
    for await (const { type } of connection.status()) {
      if (type === "disconnect") this.#down("the NATS server does not answer");
      else if (type === "reconnect") this.#isUp();
    }
  }

  #isUp(): void {
    this.#up = new AbortController();
    // Every agent waiting for an answer adds a listener, so lift the limit.
    setMaxListeners(0, this.#up.signal);
    this.#tried.resolve();
    this.#options.onServer(true);
    if (this.#logged !== undefined)
      this.#log.info({}, "agent.nats: reconnected to the NATS server");
    this.#logged = undefined;
  }

  #down(why: string): void {
    this.#disconnectReason = why;
    if (this.#logged !== why)
      this.#log.warn({ why }, "agent.nats: no server is reachable; its agents are waiting");
    this.#logged = why;
    this.#tried.resolve();
    this.#options.onServer(false);
    this.#up?.abort();
    this.#up = undefined;
  }

  /** Reconnects after a delay, because a server that rejects us now may accept us later. */
  #lost(error: unknown): void {
    this.#connection = undefined;
    this.#down(errorText(error));
    setTimeout(() => {
      this.#connecting = false;
      this.open();
    }, AGAIN_MS).unref();
  }
}
