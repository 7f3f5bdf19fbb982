import { decodeEvent } from "../../actors/events/decode-event.ts";
import {
  bytesOfFrame,
  cutEventAt,
  frameOfEvent,
  NO_SECTOR,
} from "../../actors/events/event-frame.ts";
import type { EventListener } from "../../actors/events/event-listener.ts";
import { EventOutbox } from "../../actors/events/event-outbox.ts";
import { EventSpool } from "../../actors/events/event-spool.ts";
import { FrameCopies } from "../../actors/events/frame-copies.ts";
import { type MovedEvent, SectorEvents } from "../../actors/events/sector-events.ts";
import type { Hooks } from "../../actors/hooks.ts";
import type { DeadLetterStore } from "../../actors/inspection/dead-letters.ts";
import type { FailedEvent } from "../../actors/inspection/event-letters.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { EmbargoedEffects } from "../../actors/thread/embargoed-effects.ts";
import type { CutDeadLetter, CutEvent } from "../../base/api/mesh/cut.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { sectorOf } from "../../base/coordination/topology/topology.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { MAX_AHEAD_MS, NO_EMBARGO } from "../../mailbox/embargo.ts";
import { NOBODY } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { OverflowFile } from "../../mailbox/overflow-space.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { StoredEvent } from "../../storage/journal/journal-recovery.ts";

/** An event that waits for its T. It is decoded already, so that only its listeners run then. */
interface EarlyEvent {
  readonly memory: FrameMemory;
  readonly word: number;
  readonly event: EmittedEvent;
}

/** The collaborators of {@link EventDelivery}. */
export interface EventDeliveryParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "journal">;
  readonly later: Scheduler;
  /** Where a large backlog waits; undefined without a data directory. */
  readonly file: OverflowFile | undefined;
  readonly hasNodes: boolean;
  deadLetters(): Pick<DeadLetterStore, "hasRoomForEvent" | "addEvent">;
}

/**
 * The ways into and out of the outbox of events: the workers' frames, at once or at T; the journal; a mesh snapshot; another
 * node; and the dead letters.
 */
export class EventDelivery {
  readonly outbox: EventOutbox;
  /** Undefined on a single node. */
  readonly sectors: SectorEvents | undefined;
  readonly #parts: EventDeliveryParts;
  readonly #thread: ThreadContext;
  readonly #embargoed: EmbargoedEffects<EarlyEvent>;
  readonly #copies = new FrameCopies();
  /** The listener that has failed on each dead letter of this process. */
  readonly #failedListeners = new WeakMap<CutDeadLetter, EventListener>();

  constructor(parts: EventDeliveryParts) {
    const { thread, hooks, later, file, hasNodes } = parts;
    const spool = new EventSpool(thread, file);
    this.#parts = parts;
    this.#thread = thread;
    this.#embargoed = new EmbargoedEffects(thread, (events) => this.#release(events));
    const giveUp = this.#giveUp.bind(this);
    const outbox = new EventOutbox({ thread, hooks, spool, later, giveUp });
    this.outbox = outbox;
    const adopt = (event: MovedEvent): void => this.#adopt(event);
    if (hasNodes) this.sectors = new SectorEvents({ thread, hooks, spool, outbox, adopt });
  }

  /** Takes the EVENT frame at `word`. A frame without a source repeats an event of an earlier process or another node. */
  receive(memory: FrameMemory, word: number): void {
    const event = decodeEvent(this.#thread, memory, word);
    const embargo = Frame.hash(memory.words, word);
    const early = embargo === NO_EMBARGO ? undefined : this.#embargoed.listFor(embargo);
    if (event === undefined) this.outbox.queues.end(memory, word, -1);
    else if (early === undefined) this.#pass(memory, word, event);
    else {
      const copy = this.#copies.add(memory, word);
      early.push({ memory: this.#copies.memory, word: copy, event });
    }
  }

  #pass(memory: FrameMemory, word: number, event: EmittedEvent): void {
    if (this.sectors?.setsAside(memory, word) === true) return;
    if (Frame.source(memory.words, word) === NOBODY) this.outbox.repeat(memory, word, event);
    else this.outbox.pass(memory, word, event);
  }

  #release(events: readonly EarlyEvent[]): number {
    for (const { memory, word, event } of events) this.#pass(memory, word, event);
    return events.length;
  }

  /** Repeats the events that a start has found. Returns the last T that one of them waits for, ms of the mesh clock, or 0. */
  redeliver(events: Iterable<StoredEvent>): number {
    const nowMs = this.#thread.refreshClock();
    let lastMs = 0;
    for (const event of events) {
      if (event.heldMs > 0) lastMs = Math.max(lastMs, nowMs + Math.min(event.heldMs, MAX_AHEAD_MS));
      this.receive(frameOfEvent(event, nowMs), 0);
    }
    return lastMs;
  }

  #adopt(event: MovedEvent): void {
    this.receive(this.#journal(event), 0);
    this.#thread.nudge();
  }

  /** Gives an event a new name in this node's journal, and returns its frame. */
  #journal({ event, ...fields }: Omit<MovedEvent, "length">): FrameMemory {
    const thread = this.#thread;
    const { journal } = this.#parts.hooks;
    const name = { origin: journal?.origin ?? 0, sequence: ++thread.sequence };
    const bytes = this.#encode(withoutMark(event));
    const frame = frameOfEvent({ ...fields, ...name, bytes }, thread.refreshClock());
    journal?.events.keep(bytesOfFrame(frame, 0));
    return frame;
  }

  #encode(value: unknown): Uint8Array {
    const { codec } = this.#thread;
    const length = codec.encodeForwarded(value);
    return codec.bytes.slice(0, length);
  }

  #giveUp(event: EmittedEvent, error: string, listener: EventListener): boolean {
    const letters = this.#parts.deadLetters();
    if (!letters.hasRoomForEvent) return false;
    const thread = this.#thread;
    const { orchestrator } = thread.view.topology;
    const failed: FailedEvent = { event: withoutMark(event), error };
    const record: CutDeadLetter = {
      origin: this.#parts.hooks.journal?.origin ?? 0,
      sequence: ++thread.sequence,
      reason: "listener-failed",
      atMs: toDateMs(thread.ports.clock, thread.refreshClock()),
      // The event names its agent, which need not exist any more.
      target: orchestrator,
      sender: orchestrator,
      priority: 1,
      payload: { bytes: this.#encode(failed) },
    };
    this.#failedListeners.set(record, listener);
    letters.addEvent(record, this.#parts.hooks.journal !== undefined);
    return true;
  }

  /**
   * Puts a dead letter's event behind its agent's other events. Resolves once that is on disk, or with false if the app has no
   * listener or the backlog is full. Rejects with MESH_JOURNAL_DISK or MESH_STOPPED.
   */
  async replay(record: CutDeadLetter, event: EmittedEvent): Promise<boolean> {
    const { journal } = this.#parts.hooks;
    if (journal?.fault !== undefined) throw journal.fault;
    if (!this.outbox.hasListeners || this.outbox.queues.fill >= 1) return false;
    const { topology } = this.#thread.view;
    const row = indexOfAddress(topology, event.agent);
    const home = row < 0 ? NO_SECTOR : sectorOf(topology, row);
    const sector = this.sectors?.isHere(home) === false ? NO_SECTOR : home;
    const frame = this.#journal({ event, sector, ageMs: 0, heldMs: 0, listeners: 1 });
    this.outbox.repeat(frame, 0, event, this.#failedListeners.get(record));
    if (journal !== undefined)
      await new Promise<void>((resolve, reject) => journal.events.whenWritten(resolve, reject));
    return true;
  }

  /** The events that a listener has not finished, in each agent's order. `nowMs` is a time of the mesh clock. */
  snapshot(nowMs: number): CutEvent[] {
    const events: CutEvent[] = [];
    for (const queue of this.outbox.queues.byAgent.values())
      for (let index = queue.unfinishedFrom; index < queue.end; index++)
        events.push(cutEventAt(this.outbox.queues.frameAt(queue, index), 0, nowMs));
    for (const early of this.#embargoed.lists)
      for (const { memory, word } of early) events.push(cutEventAt(memory, word, nowMs));
    return events;
  }

  /** Passes on what a freeze has kept past its T. Call it at a stop, once every T has come. */
  flush(): void {
    this.#release(this.#embargoed.takeAll());
  }
}

/** Each repeat gets `redelivered` from its frame. */
function withoutMark({ agent, name, value }: EmittedEvent): EmittedEvent {
  return { agent, name, value };
}
