import { thrownMessage } from "../../base/api/actor/error-details.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import type { EmitListener } from "../../base/api/mesh/mesh-listeners.ts";
import type { EventBacklog } from "../../base/api/services/backlog-api.ts";
import { OwnedTimers } from "../../base/platform/owned-timers.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { AgentQueue } from "./agent-queue.ts";
import { AgentQueues } from "./agent-queues.ts";
import { backlogOf } from "./backlog-status.ts";
import { decodeEvent } from "./decode-event.ts";
import { listenersOfEvent } from "./event-frame.ts";
import { EventListener, type ListenerCall } from "./event-listener.ts";
import type { EventSpool } from "./event-spool.ts";
import { FutureListeners } from "./future-listeners.ts";
import { LineScheduler } from "./line-scheduler.ts";
import {
  type LineHost,
  ListenerLine,
  MAX_LISTENER_MS,
  type WaitingEvent,
} from "./listener-line.ts";
import { MovedCalls } from "./moved-calls.ts";

/** A queue whose oldest event has waited for this long is behind, ms. It is checked as often. */
const BEHIND_MS = 500;
/** Least time between two log lines about failures, ms. */
const LOG_MS = 60_000;

const FAILED =
  "a listener has failed on an event; it is retried, and its agent's later events wait";
const LOST =
  "events of ctx.emit were dropped at the stop, because a listener had not finished them and the mesh has no dataDir";

/** The collaborators of {@link EventOutbox}. */
export interface EventOutboxParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "journal">;
  readonly spool: EventSpool;
  readonly later: Scheduler;
  readonly giveUp: LineHost["giveUp"];
}

/**
 * Passes the events of `ctx.emit` to the app's listeners. An event that all of them finish at once leaves no trace. Any other
 * joins its agent's queue, in which each listener that is behind has a line.
 */
export class EventOutbox implements LineHost {
  readonly queues: AgentQueues;
  readonly scheduler: LineScheduler;
  readonly movedCalls: MovedCalls = new MovedCalls(this);
  readonly later: Scheduler;
  readonly giveUp: LineHost["giveUp"];
  readonly #thread: ThreadContext;
  readonly #spool: EventSpool;
  readonly #timers: OwnedTimers;
  readonly #future: FutureListeners;
  /** Replaced at each change, because a listener may add or remove one. */
  #listeners: readonly EventListener[] = [];
  #failures = 0;
  #loggedMs = Number.NEGATIVE_INFINITY;
  #watchesQueues = false;
  #watchesCalls = false;
  #isStopping = false;

  constructor({ thread, hooks, spool, later, giveUp }: EventOutboxParts) {
    this.#thread = thread;
    this.#spool = spool;
    this.giveUp = giveUp;
    this.#timers = new OwnedTimers(later);
    this.later = this.#timers.later;
    this.queues = new AgentQueues(thread, hooks, spool);
    this.scheduler = new LineScheduler(this.later);
    this.#future = new FutureListeners(thread, this.queues, spool, this.later);
  }

  /** Adds a listener, and returns the function that removes it. A function that is a listener already stays one listener. */
  on(callback: EmitListener): () => void {
    const known = this.#listeners.find((each) => each.callback === callback);
    const listener = known ?? new EventListener(callback, this.later);
    if (known === undefined) this.#add(listener);
    return () => this.#remove(listener);
  }

  #add(listener: EventListener): void {
    this.#listeners = [...this.#listeners, listener];
    this.queues.publishListeners(this.#listeners.length);
    for (const queue of this.queues.byAgent.values()) {
      if (!queue.isHeld) continue;
      if (queue.missingListeners === 0 || queue.endedUpTo > queue.first)
        this.queues.reopen(queue, this.#listeners.length);
      this.advanceSoon(new ListenerLine(this, listener, queue, queue.first, queue.openedMs));
    }
    this.#future.onListener();
    this.#watchQueues();
  }

  #remove(listener: EventListener): void {
    if (listener.isRemoved) return;
    listener.isRemoved = true;
    this.#listeners = this.#listeners.filter((each) => each !== listener);
    this.queues.publishListeners(this.#listeners.length);
    for (const queue of this.queues.byAgent.values()) queue.lineOf(listener)?.retire();
    this.#publishFill();
  }

  /** Takes the new event whose frame is at `word`, and which has been decoded. */
  pass(memory: FrameMemory, word: number, event: EmittedEvent): void {
    const { queues } = this;
    const listeners = this.#listeners;
    let queue = queues.byAgent.size === 0 ? undefined : queues.byAgent.get(event.agent);
    if (listeners.length === 0) {
      this.#future.take(memory, word, event, queue);
      return;
    }
    const isOfAct = Frame.has(memory.words, word, FrameFlag.OF_ACT);
    const mustWait =
      this.scheduler.mustWait() || (!isOfAct && queues.needsDisk(memory, word, queue));
    if (queue !== undefined || mustWait) queue = this.#append(memory, word, event);
    for (const listener of listeners) {
      if (listener.isRemoved) continue;
      const line = queue?.lineOf(listener);
      if (line !== undefined) {
        if (isOfAct && !mustWait) line.passedNewest(listener.invoke(event));
        continue;
      }
      const call = mustWait ? undefined : listener.invoke(event);
      if (call === undefined && !mustWait) continue;
      queue ??= this.#append(memory, word, event);
      const emittedMs = Frame.createdMs(memory.doubles, word);
      const opened = new ListenerLine(this, listener, queue, queue.end - 1, emittedMs);
      if (call === undefined) this.advanceSoon(opened);
      else opened.passedNewest(call);
    }
    if (queue === undefined) queues.end(memory, word, Frame.source(memory.words, word));
    // A held queue may have no line that would report this progress.
    else if (queue.isHeld) this.onProgress(queue);
  }

  /**
   * Queues an event of an earlier process or another node, or a dead letter. Only `recipient` gets it, if that is still
   * a listener.
   */
  repeat(memory: FrameMemory, word: number, event: EmittedEvent, recipient?: EventListener): void {
    const queue = this.#append(memory, word, event);
    const emittedMs = Frame.createdMs(memory.doubles, word);
    if (recipient?.isRemoved === false) queue.restrictNewest(recipient);
    else this.#future.hold(queue, listenersOfEvent(memory, word), this.hasListeners);
    for (const listener of this.#listeners)
      if (queue.lineOf(listener) === undefined)
        this.advanceSoon(new ListenerLine(this, listener, queue, queue.end - 1, emittedMs));
  }

  #append(memory: FrameMemory, word: number, event: EmittedEvent): AgentQueue {
    const queue = this.queues.append(memory, word, event);
    if (this.#isStopping) this.queues.store(queue);
    if (!queue.isBehind) this.#watchQueues();
    this.#publishFill();
    return queue;
  }

  /** Without a listener, nothing would ever make room. */
  #publishFill(): void {
    this.queues.publishFill(this.#listeners.length === 0 ? 0 : this.queues.fill);
  }

  get hasListeners(): boolean {
    return this.#listeners.length > 0;
  }

  nowMs(): number {
    return this.#thread.ports.clock.nowMs();
  }

  admits(line: ListenerLine): boolean {
    if (this.movedCalls.keeps(line)) return false;
    if (line.index < line.queue.writtenUpTo) return this.scheduler.admits(line);
    this.queues.whenWritten(line.queue, () => this.advanceSoon(line));
    return false;
  }

  advanceSoon(line: ListenerLine): void {
    this.scheduler.add(line);
  }

  read(queue: AgentQueue, index: number): WaitingEvent | undefined {
    const memory = this.#spool.read(queue.at(index));
    const event = decodeEvent(this.#thread, memory, 0);
    const emittedMs = Frame.createdMs(memory.doubles, 0);
    return event && { event, emittedMs, isOfAct: Frame.has(memory.words, 0, FrameFlag.OF_ACT) };
  }

  onProgress(queue: AgentQueue): void {
    if (this.#timers.isClosed) return;
    this.queues.trim(queue);
    this.#publishFill();
  }

  onFailure(queue: AgentQueue, error: unknown): void {
    if (this.#timers.isClosed) return;
    this.#failures++;
    this.queues.markBehind(queue);
    const nowMs = this.nowMs();
    if (nowMs - this.#loggedMs < LOG_MS) return;
    this.#loggedMs = nowMs;
    const fields = {
      actor: queue.agent,
      error: thrownMessage(error, 500),
      ...(Error.isError(error) && { stack: error.stack }),
      failures: this.#failures,
      waiting: this.#spool.count,
    };
    this.#thread.ports.log.error(fields, FAILED);
  }

  onOpened(call: ListenerCall): void {
    call.startedMs = this.nowMs();
    this.#watchCalls(MAX_LISTENER_MS);
  }

  #watchCalls(delayMs: number): void {
    if (this.#watchesCalls) return;
    this.#watchesCalls = true;
    this.later(delayMs, () => {
      const nowMs = this.nowMs();
      const leftMsOf = ({ openCall }: ListenerLine): number =>
        (openCall?.startedMs ?? Number.POSITIVE_INFINITY) + MAX_LISTENER_MS - nowMs;
      for (const line of [...this.#lines()]) if (leftMsOf(line) <= 0) line.timeOut();
      let soonestMs = Number.POSITIVE_INFINITY;
      for (const line of this.#lines()) soonestMs = Math.min(soonestMs, leftMsOf(line));
      this.#watchesCalls = false;
      // Not more often, because each check visits all lines.
      if (Number.isFinite(soonestMs)) this.#watchCalls(Math.max(soonestMs, BEHIND_MS));
    });
  }

  #watchQueues(): void {
    if (this.#watchesQueues || this.#listeners.length === 0) return;
    this.#watchesQueues = true;
    this.later(BEHIND_MS, () => {
      this.#watchesQueues = false;
      const sinceMs = this.nowMs() - BEHIND_MS;
      for (const queue of this.queues.byAgent.values()) {
        if (queue.isBehind || queue.lines.length === 0) continue;
        if (queue.lines.some(({ emittedMs }) => emittedMs <= sinceMs))
          this.queues.markBehind(queue);
        else this.#watchQueues();
      }
    });
  }

  *#lines(): Iterable<ListenerLine> {
    for (const { lines } of this.queues.byAgent.values()) yield* lines;
  }

  /** Call when the mesh has started. */
  begin(): void {
    this.#future.begin();
  }

  /** Call about once a second. */
  tick(): void {
    this.#future.tick();
    this.#publishFill();
  }

  /** Undefined while no event waits. */
  status(): EventBacklog | undefined {
    if (this.queues.byAgent.size === 0) return undefined;
    return backlogOf(this.queues.byAgent.values(), {
      bytes: this.#spool.bytes,
      failures: this.#failures,
      hasListener: this.hasListeners,
      fill: this.queues.fill,
      nowMs: this.nowMs(),
      nameOf: (queue, index) => this.read(queue, index)?.event.name ?? "",
    });
  }

  /** Call from within `mesh.stop()`. */
  onStopCalled(): void {
    for (const listener of this.#listeners) listener.onStopCalled();
    for (const { listener } of this.#lines()) if (listener.isRemoved) listener.onStopCalled();
  }

  /** Whether a listener that is not failing has events left: of any agent, or of those in `sector`. */
  isWorking(sector?: number): boolean {
    if (this.scheduler.mustWait()) return false;
    for (const { failures, queue } of this.#lines())
      if (failures === 0 && (sector ?? queue.sector) === queue.sector) return true;
    return false;
  }

  /** The listeners' open calls. */
  *openCalls(): Iterable<{ readonly agent: string; readonly startedMs: number }> {
    for (const { queue, openCall } of this.#lines())
      if (openCall !== undefined) yield { agent: queue.agent, startedMs: openCall.startedMs };
  }

  /** At a graceful stop: journals what waits for a listener, and what arrives from now on. */
  storeAll(): void {
    this.#isStopping = true;
    for (const queue of this.queues.byAgent.values())
      if (queue.lines.length > 0) this.queues.store(queue);
  }

  /** Calls no listener any more. At a graceful stop, it logs the events that end with the mesh. */
  halt(isStop: boolean): void {
    this.#timers.close();
    for (const queue of this.queues.byAgent.values()) {
      if (isStop && !queue.isStored) this.#logDropped(queue);
      for (const line of queue.lines) line.close();
    }
    // The spool's file is about to be closed.
    this.queues.byAgent.clear();
  }

  #logDropped({ agent, unfinishedFrom, end, lines }: AgentQueue): void {
    for (let index = unfinishedFrom; index < end; index++)
      if (lines.length === 0) this.#future.noteDropped(agent);
      else this.#thread.drops.note(LOST, agent);
  }
}
