import type { Clock } from "../../../api/actor/ports.ts";
import type { HttpPool } from "../../../platform/http/http-pool.ts";
import {
  connectionProblem,
  isDownStatus,
  PROBES_UNTIL_DOWN,
  wasConnectionClosed,
} from "../../../platform/http/http-retry.ts";
import type { LoopBatches } from "../../../platform/loop-batches.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import type { Member } from "./options.ts";
import { urlUnder } from "./urls.ts";

/**
 * The latency comes from this many recent round trips, without the longest ones, which include waits for either side.
 * That gives the second shortest, and the shortest while there are only a few.
 */
const [SAMPLES, OUTLIERS] = [5, 3];
/** The start slows the first probe down, so this many come sooner than a heartbeat: after three spreads, or this many ms. */
const [QUICK_PROBES, QUICK_SPREADS, MIN_QUICK_MS] = [3, 3, 300];
/**
 * A probe's time limit is a number of steps of a tenth of a heartbeat. Steps are counted, so that a pause of this thread
 * is not taken for the service's silence. With eight, a service that hangs is down within three heartbeats.
 */
const [STEPS_PER_HEARTBEAT, TIMEOUT_STEPS] = [10, 8];

/** What the services of a kind share. */
export interface ServicePorts {
  readonly pool: Pick<HttpPool, "status">;
  /** Keeps probes from delaying calls on a thread that cannot keep up with them. */
  readonly batches: Pick<LoopBatches, "join">;
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly heartbeatMs: number;
  /** The time over which the members' first probes are spread, ms. */
  readonly spreadMs: number;
}

/** A service is `unknown` until its first probe has ended. */
export type ServiceState = "up" | "down" | "unknown";

/** Probes one service at each heartbeat, to learn whether it is up, and its latency. */
export class ServiceHealth {
  state: ServiceState = "unknown";
  /** How the latest probe failed, such as `GET /health answered 502`; undefined if it did not. */
  failure: string | undefined;
  readonly #member: Member;
  readonly #ports: ServicePorts;
  readonly #phase: number;
  readonly #onProbed: (before: ServiceState) => void;
  #roundTripsMs: number[] = [];
  #probes = 0;
  #failures = 0;
  #cancelNext: (() => void) | undefined;
  #running: AbortController | undefined;

  /** `phase`, from 0 to 1, spreads the probes of a kind's members over the heartbeat. */
  constructor(
    member: Member,
    ports: ServicePorts,
    phase: number,
    onProbed: (before: ServiceState) => void,
  ) {
    this.#member = member;
    this.#ports = ports;
    this.#phase = phase;
    this.#onProbed = onProbed;
  }

  /** One way, ms; NaN before the first answer. */
  get latencyMs(): number {
    const sorted = this.#roundTripsMs.toSorted((a, b) => a - b);
    return (sorted[Math.max(0, sorted.length - 1 - OUTLIERS)] ?? Number.NaN) / 2;
  }

  /** Begins to probe, unless it already does. */
  start(): void {
    if (this.#cancelNext === undefined) this.#schedule();
  }

  /** Ends the probes, and forgets what they have found. */
  stop(): void {
    this.#cancelNext?.();
    this.#running?.abort();
    this.#cancelNext = this.#running = this.failure = undefined;
    this.state = "unknown";
    this.#roundTripsMs = [];
    this.#probes = this.#failures = 0;
  }

  /** Records a request's round trip, ms. If it is much shorter than the probes', those include work of the service. */
  noteRoundTrip(ms: number): void {
    if (ms < this.latencyMs) this.#roundTripsMs.fill(ms);
  }

  #schedule(): void {
    this.#cancelNext = this.#ports.later(this.#delayMs(), () => {
      this.#probes++;
      this.#schedule();
      if (this.#running === undefined) void this.#probe();
    });
  }

  #delayMs(): number {
    const { heartbeatMs, spreadMs } = this.#ports;
    const quickMs = Math.min(heartbeatMs, Math.max(MIN_QUICK_MS, QUICK_SPREADS * spreadMs));
    // Where the period grows, the phase spreads the members' probes over the new one.
    const between = (fromMs: number, toMs: number): number =>
      fromMs + this.#phase * (toMs - fromMs);
    if (this.#probes === 0) return between(0, spreadMs);
    if (this.#probes === 1) return between(spreadMs, quickMs);
    if (this.#probes < QUICK_PROBES) return quickMs;
    return this.#probes === QUICK_PROBES ? between(quickMs, heartbeatMs) : heartbeatMs;
  }

  async #probe(): Promise<void> {
    const running = new AbortController();
    this.#running = running;
    await this.#ports.batches.join();
    if (running.signal.aborted) return;
    const cancelTimeout = this.#abortWhenLate(running);
    const outcome = await this.#request(running.signal)
      // A healthy server may close a kept connection just as it is used again.
      .catch((error) =>
        wasConnectionClosed(error) ? this.#request(running.signal) : Promise.reject(error),
      )
      .catch((error) => (running.signal.aborted ? `${error}` : connectionProblem(error)));
    cancelTimeout();
    if (this.#running !== running) return;
    this.#running = undefined;
    const before = this.state;
    if (typeof outcome === "string") this.#failed(`failed: ${outcome}`);
    else if (isDownStatus(outcome.status)) this.#failed(`answered ${outcome.status}`);
    else this.#succeeded(outcome.roundTripMs);
    this.#onProbed(before);
  }

  async #request(signal: AbortSignal): Promise<{ status: number; roundTripMs: number }> {
    const { pool, clock } = this.#ports;
    const { url, health, headers } = this.#member;
    let sentMs = Number.NaN;
    // The time to connect is left out, because a timed request connects ahead.
    const onSend = (): void => {
      sentMs = clock.nowMs();
    };
    const request = { method: "GET", url: urlUnder(url, health), headers, onSend };
    const status = await pool.status(request, signal);
    return { status, roundTripMs: clock.nowMs() - sentMs };
  }

  /** Returns a function that cancels the time limit. */
  #abortWhenLate(running: AbortController): () => void {
    const { later, heartbeatMs } = this.#ports;
    const stepMs = heartbeatMs / STEPS_PER_HEARTBEAT;
    let steps = 0;
    const step = (): void => {
      if (++steps < TIMEOUT_STEPS) cancel = later(stepMs, step);
      else running.abort(`no answer within ${Math.round(steps * stepMs)} ms`);
    };
    let cancel = later(stepMs, step);
    return () => cancel();
  }

  #succeeded(roundTripMs: number): void {
    if (this.#roundTripsMs.push(roundTripMs) > SAMPLES) this.#roundTripsMs.shift();
    this.state = "up";
    this.failure = undefined;
    this.#failures = 0;
  }

  #failed(how: string): void {
    // A query may contain a secret.
    this.failure = `GET ${this.#member.health.split("?")[0]} ${how}`;
    if (++this.#failures >= PROBES_UNTIL_DOWN || this.state === "unknown") this.state = "down";
  }
}
