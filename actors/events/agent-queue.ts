import type { EventListener } from "./event-listener.ts";
import type { SpooledEvent } from "./event-spool.ts";
import type { ListenerLine } from "./listener-line.ts";

/** The ended events that a short queue keeps in its array. */
const MAX_ENDED = 64;

/**
 * One agent's events that some listener has not finished, oldest first. They end in that order, so a restart never repeats an
 * event without the later ones. An *index* counts the events since the queue began.
 */
export class AgentQueue {
  readonly agent: string;
  /** The agent's row; −1 for a child that has ended with an earlier process. */
  row: number;
  /** The sector that the events move with, or `NO_SECTOR`. */
  sector: number;
  /** When the event was emitted that has opened the queue, ms of the mesh clock. */
  readonly openedMs: number;
  /** The events from the index `#base` on. Not a `Fifo`, whose array would keep each number in an object of its own. */
  #events: SpooledEvent[] = [];
  #base = 0;
  /** The index of the oldest event. */
  first = 0;
  /** The index of the oldest event that has not ended. Those before it only stay while the queue is held. */
  endedUpTo = 0;
  /** One for each listener that is behind. Replaced at each change, because `push` would reserve room for 16 more. */
  lines: readonly ListenerLine[] = [];
  /** The journal has all events that have not ended. Otherwise it has none. */
  isStored = false;
  /** A listener has failed or is slow. The events are then stored, and at the backlog's limit the agent may not emit. */
  isBehind = false;
  /** The events from this index on wait for the disk: see `EventOutbox`. */
  writtenUpTo = 0;
  /** The number of listeners since a further one was added, which then holds for all of its events; otherwise 0. */
  listeners = 0;
  /** How often its events have been stored again for such a listener. An earlier write does not have them. */
  reopenings = 0;
  /** The events stay for the listeners that may yet be added. */
  isHeld = false;
  /** How many of those are known to be missing. No event ends before they have come. */
  missingListeners = 0;
  /** By index: the only listener that gets a replayed dead letter. */
  #recipients: Map<number, EventListener> | undefined;

  constructor(agent: string, row: number, sector: number, openedMs: number) {
    this.agent = agent;
    this.row = row;
    this.sector = sector;
    this.openedMs = openedMs;
  }

  /** The index that the next event gets. */
  get end(): number {
    return this.#base + this.#events.length;
  }

  /** The index of the oldest event that a present or a missing listener has not finished. */
  get unfinishedFrom(): number {
    let index = this.missingListeners > 0 ? this.endedUpTo : this.end;
    for (const line of this.lines) index = Math.min(index, line.index);
    return index;
  }

  at(index: number): SpooledEvent {
    return this.#events[index - this.#base];
  }

  /** A copy of the events, oldest first. */
  toArray(): SpooledEvent[] {
    return this.#events.slice(this.first - this.#base);
  }

  push(event: SpooledEvent): void {
    this.#events.push(event);
  }

  /** Removes and returns the oldest event. */
  shift(): SpooledEvent {
    this.#recipients?.delete(this.first);
    const event = this.at(this.first++);
    if (this.first - this.#base > Math.max(MAX_ENDED, this.end - this.first)) {
      this.#events = this.toArray();
      this.#base = this.first;
    }
    return event;
  }

  lineOf(listener: EventListener): ListenerLine | undefined {
    for (const line of this.lines) if (line.listener === listener) return line;
    return undefined;
  }

  /** Makes the other listeners skip the newest event. */
  restrictNewest(listener: EventListener): void {
    this.#recipients ??= new Map();
    this.#recipients.set(this.end - 1, listener);
  }

  isFor(index: number, listener: EventListener): boolean {
    return (this.#recipients?.get(index) ?? listener) === listener;
  }
}
