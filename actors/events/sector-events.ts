import type { CutEvent } from "../../base/api/mesh/cut.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import { decodeEvent } from "./decode-event.ts";
import { bytesOfFrame, cutEventAt, NO_SECTOR, sectorField, sectorOfEvent } from "./event-frame.ts";
import type { EventOutbox } from "./event-outbox.ts";
import type { EventSpool, SpooledEvent } from "./event-spool.ts";
import type { CallWait, MovedCalls } from "./moved-calls.ts";

const TAKEN_OVER =
  "events of ctx.emit were dropped here, because another node has taken over their agents; it repeats those that the shared store has";

/** An event on its way to another node. It is decoded, because each node numbers shapes differently. */
export interface MovedEvent extends Omit<CutEvent, "bytes"> {
  readonly event: EmittedEvent;
  /** Its encoded size, bytes. */
  readonly length: number;
}

/** Decodes an event for another node. Throws if it is damaged. */
export function movedEvent(
  { bytes, sector, ageMs, heldMs, listeners }: CutEvent,
  codec: PayloadCodec,
): MovedEvent {
  const event = codec.decodeBytes(bytes) as EmittedEvent;
  return { event, length: bytes.length, sector, ageMs, heldMs, listeners };
}

/** The collaborators of {@link SectorEvents}. */
export interface SectorEventsParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "journal">;
  readonly spool: EventSpool;
  readonly outbox: EventOutbox;
  /** Journals another node's event, and routes it like one of this node. */
  readonly adopt: (event: MovedEvent) => void;
}

/**
 * On several nodes, waiting events move with their sector, as its states do. Otherwise an agent's old node could pass an event
 * after its new node has passed a later one.
 *
 * Until the sector has started here, and once another node has taken it, its events are *set aside*. No listener gets them, but
 * the journal keeps them until some node has started from the journal's copy or from the handoff.
 */
export class SectorEvents {
  readonly #parts: SectorEventsParts;
  readonly #aside = new Map<number, SpooledEvent[]>();
  /** The sectors whose new events are not set aside. Those of a sector that has left, as from `stopped`, stay on this node. */
  readonly #places = new Map<number, "here" | "left">();
  /** The sectors whose handoff has all of the events that are set aside. */
  readonly #handedOver = new Set<number>();
  #unwritten = 0;

  constructor(parts: SectorEventsParts) {
    this.#parts = parts;
  }

  /** No event reaches a listener while `mustWait` is true. */
  holdWhile(mustWait: () => boolean): void {
    this.#parts.outbox.scheduler.mustWait = mustWait;
  }

  isHere(sector: number): boolean {
    return this.#places.get(sector) === "here";
  }

  /** Whether a listener that is not failing has events of the sector left. */
  isWorking(sector: number): boolean {
    return this.#parts.outbox.isWorking(sector);
  }

  /** Whether a child in the sector has events that a listener has not finished. */
  hasOfChildren(sector: number): boolean {
    const { thread, outbox } = this.#parts;
    const { spawnBase } = thread.view.topology;
    return outbox.queues.byAgent
      .values()
      .some((queue) => queue.sector === sector && queue.row >= spawnBase);
  }

  /** The sectors that have events set aside. */
  get waitingSectors(): number[] {
    return [...this.#aside.keys()];
  }

  /** Takes the event at `word`, unless the listeners are to get it. */
  setsAside(memory: FrameMemory, word: number): boolean {
    const sector = sectorOfEvent(memory, word);
    const place = this.#places.get(sector);
    if (place === "here" || sector === NO_SECTOR) return false;
    // After a change of the mesh's size, the sector may not exist.
    if (place === "left" || sector >= this.#parts.thread.view.topology.sectors) {
      this.#keepOnNode(memory, word);
      return false;
    }
    getOrCreate(this.#aside, sector, Array).push(this.#parts.spool.put(memory, word));
    return true;
  }

  /** The journal must not leave it to the sector's next node, which does not have it. */
  #keepOnNode(memory: FrameMemory, word: number): void {
    Frame.setRelease(memory.doubles, word, sectorField(NO_SECTOR));
    if (Frame.operation(memory.doubles, word) !== 0)
      this.#parts.hooks.journal?.events.keep(bytesOfFrame(memory, word));
  }

  /** Journals the events that a sector brings, in place of those that are set aside. */
  beforeStart(sector: number, events: readonly MovedEvent[]): void {
    const { adopt, hooks } = this.#parts;
    this.discard(sector);
    this.#places.delete(sector);
    for (const event of events) adopt({ ...event, sector });
    if (hooks.journal === undefined || events.length === 0) return;
    this.#unwritten++;
    hooks.journal.events.whenWritten(() => this.#unwritten--);
  }

  /** Whether the disk has the events that sectors have brought. */
  get isWritten(): boolean {
    return this.#unwritten === 0;
  }

  /** Takes over the events that had stayed on a lost node. Resolves when they are on disk, or with false on failure. */
  inherit(events: readonly MovedEvent[]): Promise<boolean> {
    const { adopt, hooks } = this.#parts;
    for (const event of events) adopt(event);
    return new Promise((resolve) => {
      if (hooks.journal === undefined || events.length === 0) resolve(true);
      else
        hooks.journal.events.whenWritten(
          () => resolve(true),
          () => resolve(false),
        );
    });
  }

  get movedCalls(): MovedCalls {
    return this.#parts.outbox.movedCalls;
  }

  /** Queues the sector's events for the listeners, behind the wait that it returns. Call it before its agents start. */
  onStart(sector: number): CallWait {
    const { thread, spool, outbox } = this.#parts;
    const agents = new Set<string>();
    const wait = outbox.movedCalls.beginWait(sector, agents);
    this.#places.set(sector, "here");
    for (const spooled of this.#take(sector)) {
      const memory = spool.read(spooled);
      const event = decodeEvent(thread, memory, 0);
      if (event === undefined) outbox.queues.end(memory, 0, -1);
      else {
        agents.add(event.agent);
        outbox.repeat(memory, 0, event);
      }
      spool.free(spooled);
    }
    return wait;
  }

  /** Sets the events of a halted sector aside, and returns them for its handoff. */
  handOver(sector: number): MovedEvent[] {
    const { thread, spool } = this.#parts;
    this.#setAside(sector);
    this.#places.set(sector, "left");
    this.#handedOver.add(sector);
    const nowMs = thread.refreshClock();
    return (this.#aside.get(sector) ?? []).map((spooled) =>
      movedEvent(cutEventAt(spool.read(spooled), 0, nowMs), thread.codec),
    );
  }

  /** Call when another node has taken the sector. Without a journal it has none of the events, so they stay on this node. */
  onLost(sector: number): void {
    this.#handedOver.delete(sector);
    if (this.#parts.hooks.journal === undefined) return;
    this.#setAside(sector);
    this.#places.delete(sector);
  }

  #setAside(sector: number): void {
    const { outbox } = this.#parts;
    const queues = [...outbox.queues.byAgent.values()].filter((queue) => queue.sector === sector);
    outbox.movedCalls.leave(queues.flatMap(({ lines }) => lines));
    for (const queue of queues)
      for (const spooled of outbox.queues.takeOut(queue))
        getOrCreate(this.#aside, sector, Array).push(spooled);
  }

  /** Ends the sector's events that are set aside. Call it once a node has started from that sector's states. */
  discard(sector: number): void {
    const { thread, spool, outbox } = this.#parts;
    const isLogged = !this.#handedOver.has(sector);
    for (const spooled of this.#take(sector)) {
      const memory = spool.read(spooled);
      if (isLogged) thread.drops.note(TAKEN_OVER, decodeEvent(thread, memory, 0)?.agent ?? "");
      outbox.queues.end(memory, 0, -1);
      spool.free(spooled);
    }
  }

  #take(sector: number): readonly SpooledEvent[] {
    const events = this.#aside.get(sector) ?? [];
    this.#aside.delete(sector);
    this.#handedOver.delete(sector);
    return events;
  }
}
