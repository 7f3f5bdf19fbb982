/**
 * Invariant: a request is written at most once. Only the step from `connecting` to `sent` writes it, no step leads back from
 * `sent`, and a request that another process or node could repeat is in the store's record before that step.
 *
 *   checking ─▶ scheduled ─▶ connecting ─▶ sent ─▶ reported
 *      ▲▼          ▲            │
 *     held ────────┴─── held ◀──┘
 *
 * A message that is dropped before `sent` loses nothing: the mesh delivers it again, or reports it as not sent.
 */
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import type { MeshError } from "../../../base/api/actor/errors.ts";
import type {
  Delivery,
  DeviceError,
  DeviceLink,
  DeviceSession,
} from "../../../base/api/named/devices.ts";
import { evictOldest } from "../../../base/coordination/primitives/bounded-map.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import type { HttpPool, RawHttpReply } from "../../../base/platform/http/http-pool.ts";
import {
  connectionProblem,
  isTooLong,
  wasConnectionClosed,
} from "../../../base/platform/http/http-retry.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { CALL_TIMEOUT_MS } from "../../named/calls/calls.ts";
import { MAX_SERVICE_LEAD_MS } from "../../named/remote/protocol.ts";
import type { ServiceHealth } from "./health.ts";
import { outcomeOf, requestOf, type ServiceRequest, tooLongError } from "./messages.ts";
import type { Member } from "./options.ts";
import { type Claim, isRepeat, SentRequests, type SentRequestsPorts } from "./sent-requests.ts";
import type { Workload } from "./workload.ts";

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

/** The dependencies of {@link ServiceSession}. */
export interface SessionPorts extends SentRequestsPorts {
  readonly later: Scheduler;
  /** A pool that opens a connection for each request. */
  readonly poolOf: (member: Member) => Pick<HttpPool, "send" | "bounds">;
  /** How long a request without a deadline may take, ms. */
  readonly idleMs: number;
}

/** Where a message is on its way to the service. */
type Phase =
  /** It may be a repeat, and the record is being asked whether an earlier copy was sent. */
  | { readonly name: "checking" }
  /** It waits for the next good probe: the store has failed the check, or it is a one-way call that got no connection. */
  | { readonly name: "held"; readonly resumesAs: "checking" | "scheduled" }
  /** It waits until it is time to connect for T. */
  | { readonly name: "scheduled" }
  /** It waits for its connection, for its entry in the record, and for T. */
  | { readonly name: "connecting"; readonly attempt: AbortController }
  /** Its first byte has been written, so it may have arrived. */
  | { readonly name: "sent"; readonly attempt: AbortController; readonly sentMs: number };

/** A message that has not been answered. */
interface Exchange {
  readonly delivery: Delivery;
  readonly request: ServiceRequest;
  /** The member as it was at the delivery. A reload does not redirect a request. */
  readonly target: SessionTarget;
  phase: Phase;
  /** Cancels the timer of its phase. */
  cancelTimer?: (() => void) | undefined;
  /** Set once it has had a connection, unless no later process or node can repeat it. */
  claim?: Claim | undefined;
}

/** Where a session's requests go. */
export interface SessionTarget {
  readonly member: Member;
  readonly workload: Workload;
}

type Report = (link: DeviceLink, id: string) => void;

/** Does for a service what a client does for a device: waits for T, sends each message at most once, and reports. */
export class ServiceSession implements DeviceSession {
  readonly schedules = true;
  /** Set while the service is up and this node serves it. */
  link: DeviceLink | undefined;
  target: SessionTarget;
  readonly #name: string;
  readonly #health: ServiceHealth;
  readonly #ports: SessionPorts;
  readonly #open = new Map<string, Exchange>();
  readonly #finished = new Set<string>();
  readonly #sent: SentRequests;
  /** By the id of a message, and by that of its key if the request has arrived. */
  readonly #reports = new Map<string, Report>();
  #attempts = 0;

  constructor(name: string, target: SessionTarget, health: ServiceHealth, ports: SessionPorts) {
    this.#name = name;
    this.target = target;
    this.#health = health;
    this.#ports = ports;
    this.#sent = new SentRequests(name, ports);
  }

  /** Resolves when the record of sent requests is up to date. Never rejects. */
  get settled(): Promise<unknown> {
    return this.#sent.settled;
  }

  deliver(delivery: Delivery): void {
    const { link, target } = this;
    const { id, act, atMs } = delivery;
    if (link === undefined) return;
    if (this.#finished.has(id)) return void this.#repeatReport(id, link);
    if (delivery.isInherited && this.#wasUnderway(id)) return void this.#sentBefore(id);
    const report = delivery.requestKey && this.#reports.get(delivery.requestKey.id);
    if (report !== undefined) return void report(link, id);
    let request: ServiceRequest | undefined;
    try {
      request = requestOf(target.member, delivery);
    } catch (error) {
      const { code, message } = error as MeshError;
      return void link.failed(id, { code, message });
    }
    if (request === undefined && !act) return void link.ready(id, undefined);
    if (request === undefined) return void link.acted(id, atMs ?? Number.NaN, undefined);
    if (atMs !== undefined) link.ready(id, undefined, 0);
    if (this.#open.get(id)?.phase.name === "sent") return;
    this.#drop(id);
    const exchange: Exchange = { delivery, request, target, phase: { name: "scheduled" } };
    this.#open.set(id, exchange);
    this.#enter(exchange, isRepeat(delivery) ? "checking" : "scheduled");
  }

  cancel(id: string): void {
    const exchange = this.#open.get(id);
    if (exchange?.phase.name !== "sent") this.#drop(id);
    // It is too late for a timed request that has been sent.
    else if (exchange.delivery.atMs !== undefined) return;
    else exchange.phase.attempt.abort("its caller stopped waiting");
    this.link?.cancelled(id);
  }

  replaced(): void {
    this.detach();
  }

  clock(): undefined {
    return undefined;
  }

  /** Continues the messages that are held. Call it after a good probe. */
  retryHeld(): void {
    for (const exchange of this.#open.values())
      if (exchange.phase.name === "held") this.#enter(exchange, exchange.phase.resumesAs);
  }

  /** The service is down, or another node serves it. The mesh delivers the unsent messages again. */
  detach(): void {
    for (const [id, { phase }] of this.#open) if (phase.name !== "sent") this.#drop(id);
    this.link?.detach();
    this.link = undefined;
  }

  /** Detaches, and ends all requests and timers. */
  close(): void {
    for (const id of this.#open.keys()) this.#drop(id);
    this.detach();
  }

  /** Whether an inherited message was sent for a worker that has died since. */
  #wasUnderway(id: string): boolean {
    const exchange = this.#open.get(id);
    return exchange?.phase.name === "sent" && exchange.delivery.isInherited !== true;
  }

  #sentBefore(id: string): void {
    const message = `${this.#name}: the mesh or its worker restarted before the request was answered; it may have run, and is not sent again`;
    this.#fail(id, { code: "MESH_CALL_UNCERTAIN", message });
  }

  #repeatReport(id: string, link: DeviceLink): void {
    const report = this.#reports.get(id);
    if (report !== undefined) return void report(link, id);
    const message = `${this.#name} was sent this request before, and its answer is no longer known`;
    link.failed(id, { code: "MESH_CALL_UNCERTAIN", message });
  }

  /** The time until a request has to be written, so that it arrives at T, ms. */
  #writeInMs({ delivery: { atMs } }: Exchange): number {
    const leadMs = Math.min(this.#health.latencyMs, MAX_SERVICE_LEAD_MS);
    return atMs === undefined ? 0 : atMs - leadMs - this.#ports.clock.nowMs();
  }

  #enter(exchange: Exchange, name: "checking" | "scheduled"): void {
    exchange.phase = { name };
    if (name === "checking") void this.#check(exchange);
    else this.#connectInTime(exchange);
  }

  #connectInTime(exchange: Exchange): void {
    const aheadMs = CONNECT_AHEAD_MS + HANDSHAKE_LATENCIES * this.#health.latencyMs;
    const waitMs = Math.min(this.#writeInMs(exchange) - aheadMs, MAX_TIMER_MS);
    if (waitMs >= 1)
      exchange.cancelTimer = this.#ports.later(waitMs, () => this.#connectInTime(exchange));
    else if (this.#attempts < MAX_SERVICE_REQUESTS) void this.#send(exchange, true);
    else this.#notSent(exchange, `${MAX_SERVICE_REQUESTS} earlier requests have no answer yet`);
  }

  /** Looks a repeat up before it connects, because a failed connection is reported as "not sent". */
  async #check(exchange: Exchange): Promise<void> {
    const { id } = exchange.delivery;
    const [result] = await Promise.allSettled([this.#sent.mayHaveArrived(exchange.delivery)]);
    if (this.#open.get(id) !== exchange) return;
    if (result.status === "rejected") exchange.phase = { name: "held", resumesAs: "checking" };
    else if (result.value) this.#sentBefore(id);
    else this.#enter(exchange, "scheduled");
  }

  /** Records a request that a later process or node may repeat. Aborts the attempt if the request must not be written. */
  async #record(exchange: Exchange, attempt: AbortController): Promise<void> {
    const { id, isDurable, isShared, requestKey } = exchange.delivery;
    if (attempt.signal.aborted || !(isDurable || isShared || requestKey)) return;
    exchange.claim ??= this.#sent.claim(exchange.delivery);
    try {
      if (!(await exchange.claim.isGranted) && this.#open.get(id) === exchange)
        this.#sentBefore(id);
    } catch (error) {
      exchange.claim = undefined;
      attempt.abort(`the store could not record it: ${thrownMessage(error, 200)}`);
    }
  }

  async #send(exchange: Exchange, mayReconnect: boolean): Promise<void> {
    const { url, headers, body } = exchange.request;
    const { member, workload } = exchange.target;
    const attempt = new AbortController();
    const { signal } = attempt;
    const onSend = (): Promise<void> => this.#awaitWrite(exchange, attempt);
    exchange.phase = { name: "connecting", attempt };
    this.#attempts++;
    let reply: RawHttpReply | undefined;
    let failure: unknown;
    try {
      reply = await this.#ports.poolOf(member).send({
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
    // `onSend` may have changed it.
    const phase = exchange.phase as Phase;
    if (phase.name === "sent") workload.noteEnded(reply !== undefined);
    if (this.#open.get(exchange.delivery.id) !== exchange) return;
    const cause = reply === undefined ? connectionProblem(failure) : `an early ${reply.status}`;
    const problem = isAborted ? `${signal.reason}` : cause;
    if (phase.name === "sent") {
      if (reply === undefined) this.#unanswered(exchange, failure, problem);
      else this.#answered(exchange, reply, phase.sentMs);
    } else if (mayReconnect && !isAborted && (reply !== undefined || wasConnectionClosed(failure)))
      // The server has ended a connection that was waiting for T.
      void this.#send(exchange, false);
    else this.#notSent(exchange, problem);
  }

  /** Called once a request has its connection. Resolves when it is to be written, and rejects if it must not be. */
  async #awaitWrite(exchange: Exchange, attempt: AbortController): Promise<void> {
    const { clock, later, idleMs } = this.#ports;
    const { signal } = attempt;
    await this.#record(exchange, attempt);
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
    exchange.phase = { name: "sent", attempt, sentMs: nowMs };
    exchange.target.workload.noteSent();
    // Many servers stop their work when the connection closes, so a short window of `all` does not close it.
    const limitMs = untilMs === undefined ? idleMs : Math.max(untilMs - nowMs, CALL_TIMEOUT_MS);
    exchange.cancelTimer = later(Math.min(limitMs, MAX_DELAY_MS), () =>
      attempt.abort(`no answer within ${Math.round(limitMs)} ms`),
    );
  }

  #answered(exchange: Exchange, reply: RawHttpReply, sentMs: number): void {
    const { delivery, request, target } = exchange;
    const { id, act } = delivery;
    const roundTripMs = this.#ports.clock.nowMs() - sentMs;
    this.#health.noteRoundTrip(roundTripMs);
    const { value, error } = outcomeOf(reply, {
      subject: `${this.#name}: ${request.label}`,
      member: target.member,
      maxBytes: this.#ports.poolOf(target.member).bounds.maxResponseBytes,
      wallMs: wallNowMs(this.#ports.clock),
    });
    if (error?.notBegun && delivery.requestKey) exchange.claim?.withdraw();
    if (error !== undefined) return void this.#fail(id, error);
    const { latencyMs } = this.#health;
    this.#finish(id, (link, each) => {
      if (act) link.acted(each, sentMs + latencyMs, value);
      else link.ready(each, value, roundTripMs - 2 * latencyMs);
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
    if (isOneWay === true && this.#ports.clock.nowMs() <= untilMs) {
      exchange.phase = { name: "held", resumesAs: "scheduled" };
      return;
    }
    const message = `${this.#name}: ${exchange.request.label} was not sent: ${problem}`;
    this.#fail(id, { code: "MESH_SERVICE_UNAVAILABLE", message, notBegun: true });
  }

  #fail(id: string, error: DeviceError): void {
    this.#finish(id, (link, each) => link.failed(each, error), error.notBegun !== true);
  }

  /** `isFinal`: the report also answers later copies of the request. */
  #finish(id: string, report: Report, isFinal = true): void {
    const { delivery, phase } = this.#open.get(id) ?? {};
    if (isFinal && phase?.name === "sent" && delivery?.requestKey !== undefined)
      evictOldest(this.#reports.set(delivery.requestKey.id, report), REMEMBERED_REPORTS);
    this.#drop(id);
    evictOldest(this.#finished.add(id), REMEMBERED_IDS);
    evictOldest(this.#reports.set(id, report), REMEMBERED_REPORTS);
    if (this.link !== undefined) report(this.link, id);
  }

  #drop(id: string): void {
    const exchange = this.#open.get(id);
    if (exchange === undefined) return;
    const { phase } = exchange;
    this.#open.delete(id);
    exchange.cancelTimer?.();
    if ("attempt" in phase) phase.attempt.abort();
    if (phase.name !== "sent") exchange.claim?.withdraw();
  }
}
