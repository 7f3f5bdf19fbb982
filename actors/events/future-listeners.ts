import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { AgentQueue } from "./agent-queue.ts";
import type { AgentQueues } from "./agent-queues.ts";
import type { EventSpool } from "./event-spool.ts";

/** Maximum bytes of the frames of new events that are kept for the first listener. */
export const MAX_UNHEARD_BYTES: number = 16 * 1024 * 1024;
/** For this long after a start, each listener that is added gets the repeated events, ms. */
export const LATE_LISTENER_MS = 60_000;
/** The number of ticks for which events wait for the first listener before that is reported. */
const UNHEARD_TICKS = 5;

const NO_LISTENER =
  'events of ctx.emit have no listener; up to 16 MiB are kept until the app calls mesh.on("emit")';
const UNHEARD =
  'events of ctx.emit were dropped, because the app has no listener: call mesh.on("emit")';

/**
 * Holds queues for the listeners that the app has yet to add. Agents start before it can listen, so the first listener gets
 * their events. Listeners have no identity, so any of those that follow a start may be the one that a repeated event is for.
 * But an event knows their number, so it ends as soon as that many have finished it. A short run then does not repeat it again.
 */
export class FutureListeners {
  readonly #thread: ThreadContext;
  readonly #queues: AgentQueues;
  readonly #spool: EventSpool;
  readonly #later: Scheduler;
  /** The queues with repeated events. Undefined once the time for late listeners is over. */
  #repeated: Set<AgentQueue> | undefined = new Set();
  #hasHadListener = false;
  /** The listeners that have been added since the start. */
  #added = 0;
  #unheardBytes = 0;
  #unheardTicks = 0;

  constructor(thread: ThreadContext, queues: AgentQueues, spool: EventSpool, later: Scheduler) {
    this.#thread = thread;
    this.#queues = queues;
    this.#spool = spool;
    this.#later = later;
  }

  /** Call when the mesh has started. */
  begin(): void {
    this.#later(LATE_LISTENER_MS, () => this.#end());
  }

  /** Ends the time for late listeners. */
  #end(): void {
    const repeated = this.#repeated ?? [];
    this.#repeated = undefined;
    if (this.#hasHadListener) for (const queue of repeated) this.#release(queue);
  }

  /** Call for a queue that has got a repeated event, which was emitted while the app had `listeners`. */
  hold(queue: AgentQueue, listeners: number, hasListeners: boolean): void {
    if (!hasListeners) awaitListeners(queue, 1);
    if (this.#repeated === undefined) return;
    this.#repeated.add(queue);
    awaitListeners(queue, listeners - this.#added);
  }

  /** Keeps or drops a new event while the app has no listener. `queue` is that of its agent, if there is one. */
  take(
    memory: FrameMemory,
    word: number,
    event: EmittedEvent,
    queue: AgentQueue | undefined,
  ): void {
    const length = Frame.length(memory.words, word);
    // Stored events take no room from those of a start. Later they do, or an app that never listens would collect more with each.
    const keptBytes = this.#repeated === undefined ? this.#spool.bytes : this.#unheardBytes;
    const isExpected = !this.#hasHadListener || queue?.isHeld === true;
    if (isExpected && keptBytes + length <= MAX_UNHEARD_BYTES) {
      this.#unheardBytes += length;
      awaitListeners(this.#queues.append(memory, word, event), 1);
      return;
    }
    this.noteDropped(event.agent);
    this.#queues.end(memory, word, Frame.source(memory.words, word));
  }

  noteDropped(agent: string): void {
    this.#thread.drops.note(UNHEARD, agent);
  }

  /** Call when a listener has got its lines. */
  onListener(): void {
    this.#added++;
    for (const queue of this.#queues.byAgent.values())
      if (queue.missingListeners > 0) queue.missingListeners--;
    // Not at once, so that the listeners that the app adds together all get the events.
    queueMicrotask(() => {
      this.#hasHadListener = true;
      for (const queue of this.#queues.byAgent.values())
        if (queue.isHeld && this.#repeated?.has(queue) !== true) this.#release(queue);
    });
  }

  #release(queue: AgentQueue): void {
    queue.isHeld = false;
    queue.missingListeners = 0;
    this.#queues.trim(queue);
  }

  /** Events that have ended must not fill the backlog, or turns would be refused although no event waits. */
  #makeRoom(): void {
    for (const queue of this.#repeated ?? []) {
      if (queue.missingListeners > 0 || queue.first === queue.endedUpTo) continue;
      this.#repeated?.delete(queue);
      this.#release(queue);
    }
  }

  /** Call about once a second. */
  tick(): void {
    if (this.#queues.fill >= 1) this.#makeRoom();
    const [agent] = this.#hasHadListener ? [] : this.#queues.byAgent.keys();
    if (agent !== undefined && ++this.#unheardTicks === UNHEARD_TICKS)
      this.#thread.ports.log.warn({ actor: agent }, NO_LISTENER);
  }
}

function awaitListeners(queue: AgentQueue, count: number): void {
  queue.isHeld = true;
  queue.missingListeners = Math.max(queue.missingListeners, count);
}
