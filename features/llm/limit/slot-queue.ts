/** Gives the requests of all threads their slots at one model, in order. It runs on the main thread. */
import type { Clock } from "../../../base/api/actor/ports.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { AdaptiveLimit, type Flight, type RequestOutcome } from "./adaptive-limit.ts";
import { QUOTA_WINDOW_MS } from "./quota-pace.ts";

/** What a worker asks or reports. `id` identifies one attempt of one call in this process. */
export type SlotRequest =
  /** Resolves to true with the slot, or to false if the request was withdrawn. Higher ranks go first, and odd ones were refused before. */
  | { readonly slot: "take"; readonly id: string; readonly thread: number; readonly rank: number }
  /** `isThrottled`: something else has delayed the request, so more slots would not help. */
  | {
      readonly slot: "first-token";
      readonly id: string;
      readonly timeMs: number;
      readonly isThrottled: boolean;
    }
  /** Returns a slot, or withdraws the request for one. */
  | { readonly slot: "release"; readonly id: string; readonly outcome: RequestOutcome }
  /** The thread has started, so the slots of its predecessor are free. */
  | { readonly slot: "reset"; readonly thread: number };

/** The collaborators of a {@link SlotQueue}. */
export interface SlotQueuePorts {
  readonly clock: Clock;
  readonly later: Scheduler;
  /** Called when a response has begun, extended or ended the pause. */
  onPauseChange(): void;
  /** Called when a pause turns out to be long. */
  onLongPause(pauseMs: number, why: string): void;
  /** Called once when the endpoint has refused many requests in a row. */
  onKeepsRefusing(refusals: number): void;
}

interface Ticket {
  readonly thread: number;
  readonly rank: number;
  readonly resolve: (hasSlot: boolean) => void;
  flight: Flight | undefined;
  /** It was started during a pause, to find out whether the quota still refuses. */
  isProbe?: boolean;
}

/** A time without requests, because a quota is used up. */
interface Pause {
  readonly untilMs: number;
  readonly why: string;
  /** When a request is next tried in spite of it, ms. Undefined unless it is longer than a quota's usual window. */
  probeAtMs: number | undefined;
}

/** The waiting requests of one rank, in their order of arrival. */
interface Line {
  readonly tickets: Set<Ticket>;
  /** Kept, because a new iterator would walk over all deleted entries. It is never read to its end. */
  readonly oldest: Iterator<Ticket>;
}

const REPORTED_REFUSALS = 10;

/** The requests that have a slot or wait for one. Their number is limited by the agents' open turns. */
export class SlotQueue {
  readonly #ports: SlotQueuePorts;
  readonly #limit: AdaptiveLimit;
  readonly #tickets = new Map<string, Ticket>();
  /** By rank. */
  readonly #lines: Line[] = [];
  #timer: { readonly dueMs: number; readonly cancel: () => void } | undefined;
  #pause: Pause | undefined;
  #isClosed = false;

  /** `maxLimit` is the most requests in flight. */
  constructor(maxLimit: number, ports: SlotQueuePorts) {
    this.#ports = ports;
    this.#limit = new AdaptiveLimit(maxLimit);
  }

  /** The current pause, if there is one. */
  get pause(): { leftMs: number; why: string; isLong: boolean } | undefined {
    const nowMs = this.#ports.clock.nowMs();
    const pause = this.#pauseAt(nowMs);
    if (pause === undefined) return undefined;
    const leftMs = Math.ceil(pause.untilMs - nowMs);
    return { leftMs, why: pause.why, isLong: pause.probeAtMs !== undefined };
  }

  /** The number of requests that wait for a slot. */
  get waiting(): number {
    return this.#lines.reduce((sum, { tickets }) => sum + tickets.size, 0);
  }

  /** Whether it has neither a request nor a pause. */
  get isUnused(): boolean {
    return this.#tickets.size === 0 && this.pause === undefined;
  }

  /** Starts no request for `pauseMs`, except probes. It never shortens a pause. */
  pauseFor(pauseMs: number, why: string): void {
    const nowMs = this.#ports.clock.nowMs();
    const current = this.#pauseAt(nowMs);
    const untilMs = Math.max(nowMs + pauseMs, current?.untilMs ?? nowMs);
    this.#pause = { untilMs, why: current?.why ?? why, probeAtMs: current?.probeAtMs };
    if (pauseMs <= QUOTA_WINDOW_MS || this.#pause.probeAtMs !== undefined) return;
    this.#pause = { untilMs, why, probeAtMs: nowMs + QUOTA_WINDOW_MS };
    this.#ports.onLongPause(pauseMs, why);
  }

  /** Ends the pause early. */
  resume(): void {
    if (this.pause === undefined) return;
    this.#pause = undefined;
    this.#limit.resume(this.#ports.clock.nowMs());
    this.#startDue();
  }

  /** Handles a worker's request. */
  serve(request: SlotRequest): Promise<boolean> | undefined {
    let taken: Promise<boolean> | undefined;
    switch (request.slot) {
      case "take":
        taken = this.#enqueue(request.id, request.thread, request.rank);
        break;
      case "first-token": {
        const { flight, isProbe } = this.#tickets.get(request.id) ?? {};
        const areWaiting = !request.isThrottled && this.#firstLine() !== undefined;
        if (flight !== undefined)
          this.#limit.onFirstToken(flight, request.timeMs, areWaiting, this.#ports.clock.nowMs());
        if (isProbe) {
          this.resume();
          this.#ports.onPauseChange();
        }
        break;
      }
      case "release":
        this.#release(request.id, request.outcome);
        break;
      case "reset":
        for (const [id, { thread }] of this.#tickets)
          if (thread === request.thread) this.#release(id, { type: "other" });
        break;
    }
    this.#startDue();
    return taken;
  }

  /** Stops the timer, and gives no more slots. */
  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #enqueue(id: string, thread: number, rank: number): Promise<boolean> {
    return new Promise((resolve) => {
      const ticket = { thread, rank, resolve, flight: undefined };
      this.#tickets.set(id, ticket);
      this.#lines[rank] ??= newLine();
      this.#lines[rank].tickets.add(ticket);
    });
  }

  #release(id: string, outcome: RequestOutcome): void {
    const ticket = this.#tickets.get(id);
    if (ticket === undefined) return;
    this.#tickets.delete(id);
    if (ticket.flight === undefined) {
      this.#lines[ticket.rank].tickets.delete(ticket);
      ticket.resolve(false);
      return;
    }
    const before = this.#limit.refusalsInRow;
    this.#limit.end(ticket.flight, this.#withPause(outcome), this.#ports.clock.nowMs());
    if (before < REPORTED_REFUSALS && this.#limit.refusalsInRow === REPORTED_REFUSALS)
      this.#ports.onKeepsRefusing(REPORTED_REFUSALS);
  }

  /** Begins the pause that an outcome asks for, and returns the outcome with the pause that now applies. */
  #withPause(outcome: RequestOutcome): RequestOutcome {
    if (outcome.type !== "quota") return outcome;
    this.pauseFor(outcome.pauseMs, outcome.why);
    this.#ports.onPauseChange();
    return { ...outcome, pauseMs: this.pause?.leftMs ?? 0 };
  }

  #pauseAt(nowMs: number): Pause | undefined {
    return this.#pause !== undefined && this.#pause.untilMs > nowMs ? this.#pause : undefined;
  }

  #firstLine(): Line | undefined {
    return this.#lines.findLast((line) => line?.tickets.size > 0);
  }

  #startDue(): void {
    if (this.#isClosed) return;
    const nowMs = this.#ports.clock.nowMs();
    const pause = this.#pauseAt(nowMs);
    if (pause !== undefined) {
      this.#limit.holdUntil(pause.untilMs);
      this.#probe(pause, nowMs);
      return;
    }
    for (let line = this.#firstLine(); line !== undefined; line = this.#firstLine()) {
      const dueMs = this.#limit.nextStartMs();
      if (dueMs > nowMs) {
        this.#wakeAt(dueMs, nowMs);
        return;
      }
      this.#start(line, nowMs);
    }
    this.#wakeAt(Number.POSITIVE_INFINITY, nowMs);
  }

  /** Starts one request if a probe is due. A quota may have been raised, or may have room for a smaller request. */
  #probe(pause: Pause, nowMs: number): void {
    const notRefused = this.#lines.findLast((each, rank) => rank % 2 === 0 && each?.tickets.size);
    const line = notRefused ?? this.#firstLine();
    if (line !== undefined && pause.probeAtMs !== undefined && pause.probeAtMs <= nowMs) {
      pause.probeAtMs = nowMs + QUOTA_WINDOW_MS;
      this.#start(line, nowMs).isProbe = true;
    }
    const dueMs = Math.min(pause.untilMs, pause.probeAtMs ?? pause.untilMs);
    this.#wakeAt(this.#firstLine() === undefined ? Number.POSITIVE_INFINITY : dueMs, nowMs);
  }

  #start(line: Line, nowMs: number): Ticket {
    const ticket: Ticket = line.oldest.next().value;
    line.tickets.delete(ticket);
    ticket.flight = this.#limit.start(nowMs);
    ticket.resolve(true);
    return ticket;
  }

  #wakeAt(dueMs: number, nowMs: number): void {
    if (dueMs === this.#timer?.dueMs) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (dueMs === Number.POSITIVE_INFINITY) return;
    const cancel = this.#ports.later(Math.ceil(dueMs - nowMs), () => {
      this.#timer = undefined;
      this.#startDue();
    });
    this.#timer = { dueMs, cancel };
  }
}

function newLine(): Line {
  const tickets = new Set<Ticket>();
  return { tickets, oldest: tickets.values() };
}
