import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { isRefusal } from "../../base/api/actor/refusal.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { backOffMs } from "../../base/platform/back-off.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { AgentQueue } from "./agent-queue.ts";
import type { EventListener, ListenerCall } from "./event-listener.ts";
import type { Retryable } from "./retry-pacer.ts";

/** The pause after a failure, ms. It doubles from the first to the longest. */
const BACK_OFF = { firstMs: 1000, mostMs: 30_000 };
/** A promise that is open for this long has failed, ms. */
export const MAX_LISTENER_MS: number = 15 * 60_000;
/** An event that fails at this age is given up, ms. */
export const MAX_EVENT_AGE_MS: number = 24 * 3_600_000;
/** But only after this many consecutive failures in this process, which may have been down for most of that time. */
const MIN_FAILURES = 10;
/** Maximum characters of an error's text. */
const MAX_ERROR_LENGTH = 500;

const TIMED_OUT = "the listener has not finished within 15 minutes";
const REMOVED = "its listener was removed";

/** Replaces a pause's timer once it has fired. In an outage, most lines wait for their retry, and would keep those timers. */
const HAS_FIRED = (): void => {};

/** An event as it was read from the backlog. Each reading has its own copy of the value. */
export interface WaitingEvent {
  readonly event: EmittedEvent;
  /** Ms of the mesh clock. */
  readonly emittedMs: number;
  readonly isOfAct: boolean;
}

/** What a line needs of the outbox. */
export interface LineHost {
  nowMs(): number;
  /** Its timers end with the outbox. */
  readonly later: Scheduler;
  /** Whether the line may take its next event now. If not, it is advanced again when it may. */
  admits(line: ListenerLine): boolean;
  /** Advances the line, but not within the running call. */
  advanceSoon(line: ListenerLine): void;
  /** Undefined if the event cannot be decoded, which has been logged. */
  read(queue: AgentQueue, index: number): WaitingEvent | undefined;
  /** Makes a dead letter. False if those are full. */
  giveUp(event: EmittedEvent, error: string, listener: EventListener): boolean;
  onOpened(call: ListenerCall): void;
  onFailure(queue: AgentQueue, error: unknown): void;
  /** The line's index has grown, or it has left its queue. */
  onProgress(queue: AgentQueue): void;
}

/**
 * One listener's place in one agent's queue. It passes the events one at a time, and retries each until it has succeeded or is
 * a dead letter. A line exists only while its listener is behind.
 *
 * An act's event is also passed at once, out of turn. That call counts if all earlier calls succeed, and finish before it.
 * Otherwise the event is repeated in its turn, so that the listener's last event is the latest.
 */
export class ListenerLine implements Retryable {
  readonly listener: EventListener;
  readonly queue: AgentQueue;
  /** The index of the oldest event that the listener has not finished. */
  index: number;
  failures = 0;
  /** The text of the last failure; undefined after a success. */
  error: string | undefined;
  /** When the event at `index`, or one shortly before it, was emitted, ms of the mesh clock. */
  emittedMs: number;
  readonly #host: LineHost;
  /** The calls that count, of the events from `index` on. All but the first are out of turn. */
  #calls: ListenerCall[] = [];
  /** The listener has had the events below the first index, and the acts' events below the second. */
  #passedUpTo = 0;
  #actsPassedUpTo = 0;
  /** Set from a failure until its retry. */
  #cancelPause: (() => void) | undefined;
  #isCatchingUp = false;
  #isClosed = false;

  /** Joins the queue's lines. `emittedMs` is the time of the event at `index`. */
  constructor(
    host: LineHost,
    listener: EventListener,
    queue: AgentQueue,
    index: number,
    emittedMs: number,
  ) {
    this.#host = host;
    this.listener = listener;
    this.queue = queue;
    this.index = index;
    this.emittedMs = emittedMs;
    queue.lines = queue.lines.concat(this);
  }

  /** The call of the event at `index`, until it ends. */
  get openCall(): ListenerCall | undefined {
    return this.#calls[0];
  }

  /** Takes the call of the queue's newest event, which was passed as it arrived. Undefined if it has succeeded at once. */
  passedNewest(call: ListenerCall | undefined): void {
    const index = this.queue.end - 1;
    this.#actsPassedUpTo = index + 1;
    const isNext = index === this.index + this.#calls.length && this.#cancelPause === undefined;
    if (index === this.index) this.#passedUpTo = index + 1;
    if (call !== undefined) this.#follow(call, isNext);
    // The queue keeps the event for now, because the next listener has yet to get it.
    else if (index === this.index) this.index++;
  }

  /** Passes the next events, until one of them has to wait. */
  advance(): void {
    const { queue, listener } = this;
    while (!this.#isClosed && this.#calls.length === 0 && this.#cancelPause === undefined) {
      if (this.index === queue.end) this.close();
      else if (!queue.isFor(this.index, listener)) this.#endEvent();
      else if (this.#host.admits(this)) this.#passNext();
      else return;
    }
  }

  #passNext(): void {
    const { queue, listener, index } = this;
    const waiting = this.#host.read(queue, index);
    if (waiting === undefined) {
      this.#endEvent();
      return;
    }
    const { event, emittedMs, isOfAct } = waiting;
    this.emittedMs = emittedMs;
    if (listener.isRemoved) {
      this.#giveUp(event, this.error === undefined ? REMOVED : `${REMOVED} after: ${this.error}`);
      return;
    }
    const isRepeat = index < (isOfAct ? this.#actsPassedUpTo : 0) || index < this.#passedUpTo;
    this.#passedUpTo = index + 1;
    const call = listener.invoke(isRepeat ? { ...event, redelivered: true } : event);
    if (call === undefined) this.#succeed();
    else this.#follow(call, true);
  }

  #follow(call: ListenerCall, counts: boolean): void {
    if (counts) {
      this.#calls.push(call);
      this.#host.onOpened(call);
    }
    call.finish = () => this.#onSuccess(call);
    Promise.resolve(call.result).then(
      // As in a handler, a refusal may be returned or thrown.
      (value) => (isRefusal(value) ? this.#onFailure(call, value) : this.#onSuccess(call)),
      (error) => this.#onFailure(call, error),
    );
    if (call.isStopping) queueMicrotask(call.finish);
  }

  #onSuccess(call: ListenerCall): void {
    call.isSettled = true;
    if (this.#calls[0] !== call) return;
    this.#calls.shift();
    // It has overtaken this one.
    if (this.#calls[0]?.isSettled === true) this.#calls = [];
    this.#succeed();
    this.advance();
  }

  #succeed(): void {
    this.failures = 0;
    this.error = undefined;
    this.#endEvent();
    this.listener.retries.succeeded();
  }

  #onFailure(call: ListenerCall, error: unknown): void {
    call.isSettled = true;
    if (!isRefusal(error)) this.#host.onFailure(this.queue, error);
    if (this.#calls[0] !== call) return;
    this.#calls = [];
    const text = thrownMessage(error, MAX_ERROR_LENGTH);
    const waiting = this.#isFinal(error) ? this.#host.read(this.queue, this.index) : undefined;
    if (waiting === undefined) this.#pause(text);
    else this.#giveUp(waiting.event, isRefusal(error) ? withCode(error.code, text) : text);
    this.advance();
  }

  #isFinal(error: unknown): boolean {
    if (isRefusal(error) || this.listener.isRemoved) return true;
    const isOld = this.#host.nowMs() - this.emittedMs >= MAX_EVENT_AGE_MS;
    return isOld && this.failures >= MIN_FAILURES;
  }

  /** While the dead letters are full, the event stays, as after a failure. */
  #giveUp(event: EmittedEvent, error: string): void {
    if (this.#host.giveUp(event, error, this.listener)) this.#endEvent();
    else this.#pause("the dead letters of events are full; replay or discard some");
  }

  #pause(error: string): void {
    const { retries } = this.listener;
    this.error = error;
    const pauseMs = backOffMs(BACK_OFF, ++this.failures);
    this.#cancelPause = this.#host.later(pauseMs, () => {
      this.#cancelPause = HAS_FIRED;
      retries.add(this);
    });
    this.#endCatchingUp();
  }

  retry(): void {
    this.#cancelPause = undefined;
    this.#isCatchingUp = true;
    this.#host.advanceSoon(this);
  }

  #endCatchingUp(): void {
    if (!this.#isCatchingUp) return;
    this.#isCatchingUp = false;
    this.listener.retries.ended();
  }

  #endEvent(): void {
    this.index++;
    this.#host.onProgress(this.queue);
  }

  /** Fails the open call, which has taken too long. */
  timeOut(): void {
    this.#onFailure(this.#calls[0], new Error(TIMED_OUT));
  }

  /** Call when the listener was removed. It may still finish the call that it has. */
  retire(): void {
    this.#endPause();
    this.#host.advanceSoon(this);
  }

  #endPause(): void {
    this.#cancelPause?.();
    this.#cancelPause = undefined;
    this.listener.retries.delete(this);
  }

  /** Leaves the queue. The result of an open call is ignored. */
  close(): void {
    this.#isClosed = true;
    this.#calls = [];
    this.queue.lines = this.queue.lines.filter((line) => line !== this);
    if (this.#cancelPause !== undefined) this.#endPause();
    this.#endCatchingUp();
    this.#host.onProgress(this.queue);
  }
}

/** A refusal without a message has its code in its place. */
function withCode(code: string, message: string): string {
  return message === code ? code : `${code}: ${message}`;
}
