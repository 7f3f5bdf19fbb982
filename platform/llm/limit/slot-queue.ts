/** Gives the requests of all threads their slots at an endpoint, in order. It runs on the main thread. */
import type { Clock } from "../../../api/actor/ports.ts";
import type { Scheduler } from "../../scheduler.ts";
import { AdaptiveLimit, type Flight, type RequestOutcome } from "./adaptive-limit.ts";

/** What a worker asks or reports. `id` identifies one attempt of one call in this process. */
export type SlotRequest =
  /** Resolves to true with the slot, or to false if the request was withdrawn. Higher ranks go first. */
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
  /** The end of the current or last pause for a quota, ms. */
  pausedUntilMs(): number;
  /** Called once when the endpoint has refused many requests in a row. */
  onKeepsRefusing(refusals: number): void;
}

interface Ticket {
  readonly thread: number;
  readonly rank: number;
  readonly resolve: (hasSlot: boolean) => void;
  flight: Flight | undefined;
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
  #isClosed = false;

  /** `maxLimit` is the most requests in flight. */
  constructor(maxLimit: number, ports: SlotQueuePorts) {
    this.#ports = ports;
    this.#limit = new AdaptiveLimit(maxLimit);
  }

  /** Handles a worker's request. */
  serve(request: SlotRequest): Promise<boolean> | undefined {
    let taken: Promise<boolean> | undefined;
    switch (request.slot) {
      case "take":
        taken = this.#enqueue(request.id, request.thread, request.rank);
        break;
      case "first-token": {
        const flight = this.#tickets.get(request.id)?.flight;
        const areWaiting = !request.isThrottled && this.#firstLine() !== undefined;
        if (flight !== undefined)
          this.#limit.onFirstToken(flight, request.timeMs, areWaiting, this.#ports.clock.nowMs());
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
    this.#limit.end(ticket.flight, outcome, this.#ports.clock.nowMs());
    if (before < REPORTED_REFUSALS && this.#limit.refusalsInRow === REPORTED_REFUSALS)
      this.#ports.onKeepsRefusing(REPORTED_REFUSALS);
  }

  #firstLine(): Line | undefined {
    return this.#lines.findLast((line) => line?.tickets.size > 0);
  }

  #startDue(): void {
    if (this.#isClosed) return;
    const nowMs = this.#ports.clock.nowMs();
    const pausedUntilMs = this.#ports.pausedUntilMs();
    if (pausedUntilMs > nowMs) this.#limit.holdUntil(pausedUntilMs);
    for (let line = this.#firstLine(); line !== undefined; line = this.#firstLine()) {
      const dueMs = this.#limit.nextStartMs();
      if (dueMs > nowMs) {
        this.#wakeAt(dueMs, nowMs);
        return;
      }
      const ticket: Ticket = line.oldest.next().value;
      line.tickets.delete(ticket);
      ticket.flight = this.#limit.start(nowMs);
      ticket.resolve(true);
    }
    this.#wakeAt(Number.POSITIVE_INFINITY, nowMs);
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
