import type { MeshError } from "../../../api/actor/errors.ts";
import type {
  Delivery,
  DeviceError,
  DeviceLink,
  DeviceSession,
} from "../../../api/named/devices.ts";
import { evictOldest } from "../../../coordination/primitives/bounded-map.ts";
import { CALL_TIMEOUT_MS } from "../../../named/calls/calls.ts";
import { MAX_SERVICE_LEAD_MS } from "../../../named/remote/protocol.ts";
import { wallNowMs } from "../../../platform/clock.ts";
import type { HttpPool, RawHttpReply } from "../../../platform/http/http-pool.ts";
import {
  connectionProblem,
  isTooLong,
  wasConnectionClosed,
} from "../../../platform/http/http-retry.ts";
import type { ServiceHealth, ServicePorts } from "./health.ts";
import { outcomeOf, requestOf, type ServiceRequest, tooLongError } from "./messages.ts";
import type { Member } from "./options.ts";

/** Maximum requests of one service that have a connection. Only timed and urgent calls run alongside others. */
const MAX_SERVICE_REQUESTS = 64;
/** For when the mesh delivers a message again: the finished ones whose ids are kept, and whose outcomes. */
const [REMEMBERED_IDS, REMEMBERED_REPORTS] = [256, 16];
/** A timed request connects this long before it is written, ms, and earlier by the latencies of TCP and TLS handshakes. */
const [CONNECT_AHEAD_MS, HANDSHAKE_LATENCIES] = [250, 6];
/** A longer wait for T is cut into parts, so that it uses a recent latency, ms. */
const MAX_TIMER_MS = 60_000;
/** The longest delay that a timer of Node can have, ms. */
const MAX_DELAY_MS = 2 ** 31 - 1;

/** The ids of the latest requests that were sent to each service, by its name. */
export type SentRequests = Readonly<Record<string, readonly string[]>>;

/** The dependencies of {@link ServiceSession}. */
export interface SessionPorts extends ServicePorts {
  /** Opens a connection for each request. */
  readonly postPool: Pick<HttpPool, "send" | "bounds">;
  /** How long a request without a deadline may take, ms. */
  readonly idleMs: number;
  /** The latest requests of earlier processes. Undefined if another process or node may have sent any. */
  readonly sentBefore: SentRequests | undefined;
}

/** A message that has not been answered. */
interface Exchange {
  readonly delivery: Delivery;
  readonly request: ServiceRequest;
  /** Set while it has a connection, or waits for one. */
  attempt?: AbortController | undefined;
  /** Undefined until its first byte is written. From then on it may have arrived. */
  sentMs?: number;
  cancelTimer?: (() => void) | undefined;
  /** It is a one-way call that got no connection, and waits for the next good probe. */
  isHeld?: boolean;
}

type Report = (link: DeviceLink) => void;

/** Does for a service what a client does for a device: waits for T, sends each message at most once, and reports. */
export class ServiceSession implements DeviceSession {
  readonly schedules = true;
  /** Set while the service is up and this node serves it. */
  link: DeviceLink | undefined;
  readonly #name: string;
  readonly #member: Member;
  readonly #health: ServiceHealth;
  readonly #ports: SessionPorts;
  readonly #open = new Map<string, Exchange>();
  readonly #finished: Set<string>;
  readonly #reports = new Map<string, Report>();
  #attempts = 0;

  constructor(name: string, member: Member, health: ServiceHealth, ports: SessionPorts) {
    this.#name = name;
    this.#member = member;
    this.#health = health;
    this.#ports = ports;
    this.#finished = new Set(ports.sentBefore?.[name]);
  }

  /** After {@link close}: the ids of the latest messages that must not be sent again, oldest first. */
  get sentIds(): string[] {
    return [...this.#finished];
  }

  deliver(delivery: Delivery): void {
    const { link } = this;
    const { id, act, atMs } = delivery;
    if (link === undefined) return;
    if (this.#finished.has(id)) return void this.#repeatReport(id, link);
    if (delivery.isInherited && this.#mayHaveArrived(id)) {
      const message = `${this.#name}: the mesh or its worker restarted before the request was answered; it may have run, and is not sent again`;
      return void this.#fail(id, { code: "MESH_CALL_UNCERTAIN", message });
    }
    let request: ServiceRequest | undefined;
    try {
      request = requestOf(this.#member, delivery);
    } catch (error) {
      const { code, message } = error as MeshError;
      return void link.failed(id, { code, message });
    }
    if (request === undefined && !act) return void link.ready(id, undefined);
    if (request === undefined) return void link.acted(id, atMs ?? Number.NaN, undefined);
    if (atMs !== undefined) link.ready(id, undefined, 0);
    if (this.#open.get(id)?.sentMs !== undefined) return;
    this.#drop(id);
    const exchange = { delivery, request };
    this.#open.set(id, exchange);
    this.#connectInTime(exchange);
  }

  cancel(id: string): void {
    const exchange = this.#open.get(id);
    if (exchange?.sentMs === undefined) this.#drop(id);
    // It is too late for a timed request that has been sent.
    else if (exchange.delivery.atMs !== undefined) return;
    else exchange.attempt?.abort("its caller stopped waiting");
    this.link?.cancelled(id);
  }

  replaced(): void {
    this.detach();
  }

  clock(): undefined {
    return undefined;
  }

  /** Sends the one-way calls that got no connection. Call it after a good probe. */
  retryHeld(): void {
    for (const exchange of this.#open.values()) if (exchange.isHeld) this.#connectInTime(exchange);
  }

  /** The service is down, or another node serves it. The mesh delivers the unsent messages again. */
  detach(): void {
    for (const [id, { sentMs }] of this.#open) if (sentMs === undefined) this.#drop(id);
    this.link?.detach();
    this.link = undefined;
  }

  /** Detaches, and ends all requests and timers. */
  close(): void {
    for (const [id, { sentMs }] of this.#open) {
      if (sentMs !== undefined) this.#finished.add(id);
      this.#drop(id);
    }
    this.detach();
  }

  /** Whether an inherited message was sent before it was inherited, or may have been. */
  #mayHaveArrived(id: string): boolean {
    const exchange = this.#open.get(id);
    if (exchange === undefined) return this.#ports.sentBefore === undefined;
    return exchange.sentMs !== undefined && exchange.delivery.isInherited !== true;
  }

  #repeatReport(id: string, link: DeviceLink): void {
    const report = this.#reports.get(id);
    if (report !== undefined) return void report(link);
    const message = `${this.#name} was sent this request before, and its answer is no longer known`;
    link.failed(id, { code: "MESH_CALL_UNCERTAIN", message });
  }

  /** The time until a request has to be written, so that it arrives at T, ms. */
  #writeInMs({ delivery: { atMs } }: Exchange): number {
    const leadMs = Math.min(this.#health.latencyMs, MAX_SERVICE_LEAD_MS);
    return atMs === undefined ? 0 : atMs - leadMs - this.#ports.clock.nowMs();
  }

  #connectInTime(exchange: Exchange): void {
    const aheadMs = CONNECT_AHEAD_MS + HANDSHAKE_LATENCIES * this.#health.latencyMs;
    const waitMs = Math.min(this.#writeInMs(exchange) - aheadMs, MAX_TIMER_MS);
    exchange.isHeld = false;
    if (waitMs >= 1)
      exchange.cancelTimer = this.#ports.later(waitMs, () => this.#connectInTime(exchange));
    else if (this.#attempts < MAX_SERVICE_REQUESTS) void this.#send(exchange, true);
    else this.#notSent(exchange, `${MAX_SERVICE_REQUESTS} earlier requests have no answer yet`);
  }

  async #send(exchange: Exchange, mayReconnect: boolean): Promise<void> {
    const { url, headers, body } = exchange.request;
    const attempt = new AbortController();
    const { signal } = attempt;
    const onSend = (): Promise<void> => this.#awaitWrite(exchange, attempt);
    exchange.attempt = attempt;
    this.#attempts++;
    let reply: RawHttpReply | undefined;
    let failure: unknown;
    try {
      reply = await this.#ports.postPool.send({
        method: "POST",
        url,
        headers,
        body,
        signal,
        onSend,
      });
    } catch (error) {
      failure = error;
    }
    this.#attempts--;
    const isAborted = signal.aborted;
    // Nothing may be written for this attempt from now on.
    attempt.abort();
    exchange.cancelTimer?.();
    if (this.#open.get(exchange.delivery.id) !== exchange) return;
    const cause = reply === undefined ? connectionProblem(failure) : `an early ${reply.status}`;
    const problem = isAborted ? `${signal.reason}` : cause;
    if (exchange.sentMs !== undefined) {
      if (reply === undefined) this.#unanswered(exchange, failure, problem);
      else this.#answered(exchange, reply);
    } else if (mayReconnect && !isAborted && (reply !== undefined || wasConnectionClosed(failure)))
      // The server has ended a connection that was waiting for T.
      void this.#send(exchange, false);
    else this.#notSent(exchange, problem);
  }

  /** Called once a request has its connection. Resolves when it is to be written, and rejects if it must not be. */
  async #awaitWrite(exchange: Exchange, attempt: AbortController): Promise<void> {
    const { clock, later, idleMs } = this.#ports;
    const { signal } = attempt;
    // A probe may show meanwhile that the latency is shorter.
    while (this.#writeInMs(exchange) >= 1 && !signal.aborted)
      await new Promise<void>((resolve) => {
        exchange.cancelTimer = later(this.#writeInMs(exchange), resolve);
        signal.onabort = () => resolve();
      });
    const nowMs = clock.nowMs();
    const { untilMs } = exchange.delivery;
    if (untilMs !== undefined && nowMs > untilMs) attempt.abort("the message has expired");
    signal.throwIfAborted();
    exchange.sentMs = nowMs;
    // Many servers stop their work when the connection closes, so a short window of `all` does not close it.
    const limitMs = untilMs === undefined ? idleMs : Math.max(untilMs - nowMs, CALL_TIMEOUT_MS);
    exchange.cancelTimer = later(Math.min(limitMs, MAX_DELAY_MS), () =>
      attempt.abort(`no answer within ${Math.round(limitMs)} ms`),
    );
  }

  #answered(exchange: Exchange, reply: RawHttpReply): void {
    const { delivery, request, sentMs = 0 } = exchange;
    const { id, act } = delivery;
    const roundTripMs = this.#ports.clock.nowMs() - sentMs;
    this.#health.noteRoundTrip(roundTripMs);
    const { value, error } = outcomeOf(reply, {
      subject: `${this.#name}: ${request.label}`,
      member: this.#member,
      maxBytes: this.#ports.postPool.bounds.maxResponseBytes,
      wallMs: wallNowMs(this.#ports.clock),
    });
    if (error !== undefined) return void this.#fail(id, error);
    const { latencyMs } = this.#health;
    this.#finish(id, (link) => {
      if (act) link.acted(id, sentMs + latencyMs, value);
      else link.ready(id, value, roundTripMs - 2 * latencyMs);
    });
  }

  #unanswered({ delivery: { id }, request }: Exchange, error: unknown, problem: string): void {
    const subject = `${this.#name}: ${request.label}`;
    if (isTooLong(error)) this.#fail(id, tooLongError(subject));
    else {
      const message = `${subject} failed: ${problem}; it may have run, and is not sent again`;
      this.#fail(id, { code: "MESH_CALL_UNCERTAIN", message });
    }
  }

  #notSent(exchange: Exchange, problem: string): void {
    const { id, isOneWay, untilMs = Number.POSITIVE_INFINITY } = exchange.delivery;
    // No caller could repeat a one-way call, and all those behind it would be lost before the service counts as down.
    exchange.isHeld = isOneWay === true && this.#ports.clock.nowMs() <= untilMs;
    if (exchange.isHeld) return;
    const message = `${this.#name}: ${exchange.request.label} was not sent: ${problem}`;
    this.#fail(id, { code: "MESH_SERVICE_UNAVAILABLE", message, notBegun: true });
  }

  #fail(id: string, error: DeviceError): void {
    this.#finish(id, (link) => link.failed(id, error));
  }

  #finish(id: string, report: Report): void {
    this.#drop(id);
    evictOldest(this.#finished.add(id), REMEMBERED_IDS);
    evictOldest(this.#reports.set(id, report), REMEMBERED_REPORTS);
    if (this.link !== undefined) report(this.link);
  }

  #drop(id: string): void {
    const exchange = this.#open.get(id);
    this.#open.delete(id);
    exchange?.cancelTimer?.();
    exchange?.attempt?.abort();
  }
}
