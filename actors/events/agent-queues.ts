import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { NOBODY } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { CONTROL_EVENT_FILL_F64, CONTROL_LISTENERS_F64 } from "../../mailbox/layout.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { EventJournalHooks, Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import { AgentQueue } from "./agent-queue.ts";
import {
  bytesOfFrame,
  listenersOfEvent,
  sectorOfEvent,
  setListenersOfEvent,
} from "./event-frame.ts";
import type { EventSpool, SpooledEvent } from "./event-spool.ts";

/**
 * The queues of all agents, and what the journal has of them.
 *
 * A worker journals only the events that may show a stored change. Any other is journaled here if its queue falls behind. Such
 * an event must not reach a listener while a crash could repeat an earlier event of its agent and lose this one. So it first
 * waits for the disk to have either this event, or the earlier one's end.
 */
export class AgentQueues {
  readonly byAgent: Map<string, AgentQueue> = new Map();
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #spool: EventSpool;
  /** By row: 1 if the disk may lack the end of one of the agent's events. */
  readonly #hasUnwrittenEnd: Uint8Array;

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "journal">, spool: EventSpool) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#spool = spool;
    this.#hasUnwrittenEnd = new Uint8Array(thread.view.topology.rows);
    thread.departures.onAgent((row) => this.#leaveRow(row));
  }

  /** A removed agent's events are still delivered, but their backlog is not that of its row's next owner. */
  #leaveRow(row: number): void {
    const { topology, gauge } = this.#thread.view;
    const queue = this.byAgent.size === 0 ? undefined : this.byAgent.get(addressOf(topology, row));
    if (queue?.row !== row) return;
    queue.row = -1;
    gauge.hasEventBacklog[row] = 0;
  }

  /** A fixed agent whose name has a queue from before its start shares that backlog. */
  #joinRow(queue: AgentQueue, row: number): void {
    const { topology, gauge } = this.#thread.view;
    if (row === NOBODY || row >= topology.agents || isNamedRow(topology, row)) return;
    if (addressOf(topology, row) !== queue.agent || isVacantPlace(this.#thread.view, row)) return;
    queue.row = row;
    if (queue.isBehind) gauge.hasEventBacklog[row] = 1;
  }

  get #journal(): EventJournalHooks | undefined {
    return this.#hooks.journal?.events;
  }

  /** The share of the backlog's limit that is used: 1 or more when it is full. */
  get fill(): number {
    return Math.max(this.#spool.fill, this.#journal?.fill ?? 0);
  }

  /** Whether the event at `word` has to wait for the disk. `queue` is that of its agent, if there is one. */
  needsDisk(memory: FrameMemory, word: number, queue: AgentQueue | undefined): boolean {
    if (queue !== undefined && queue.writtenUpTo < queue.end) return true;
    if (Frame.operation(memory.doubles, word) !== 0) return false;
    return (
      queue?.isStored === true || this.#hasUnwrittenEnd[Frame.source(memory.words, word)] === 1
    );
  }

  /** Calls `then` when the queue's present events need wait no longer. */
  whenWritten(queue: AgentQueue, then: () => void): void {
    const { end, row, reopenings } = queue;
    if (row >= 0) this.#hasUnwrittenEnd[row] = 0;
    this.#journal?.whenWritten(() => {
      if (queue.reopenings === reopenings) queue.writtenUpTo = Math.max(queue.writtenUpTo, end);
      then();
    });
  }

  /** Appends the event at `word` to its agent's queue, which is opened if necessary. */
  append(memory: FrameMemory, word: number, { agent }: EmittedEvent): AgentQueue {
    const queue = this.byAgent.get(agent) ?? this.#open(memory, word, agent);
    if (queue.row < 0) this.#joinRow(queue, Frame.source(memory.words, word));
    const isJournaled = Frame.operation(memory.doubles, word) !== 0;
    if (!this.needsDisk(memory, word, queue)) queue.writtenUpTo++;
    const event = this.#spool.put(memory, word);
    queue.sector = Math.max(queue.sector, sectorOfEvent(memory, word));
    if (isJournaled) this.store(queue);
    queue.push(event);
    if (queue.isStored && !isJournaled) this.#keep(queue, queue.end - 1);
    return queue;
  }

  #open(memory: FrameMemory, word: number, agent: string): AgentQueue {
    const source = Frame.source(memory.words, word);
    const row = source === NOBODY ? indexOfAddress(this.#thread.view.topology, agent) : source;
    const emittedMs = Frame.createdMs(memory.doubles, word);
    const queue = new AgentQueue(agent, row, sectorOfEvent(memory, word), emittedMs);
    this.byAgent.set(agent, queue);
    return queue;
  }

  /** Journals a queue's events, and from now on those that join it. Does nothing without a journal. */
  store(queue: AgentQueue): void {
    if (queue.isStored || this.#journal === undefined) return;
    queue.isStored = true;
    for (let index = queue.endedUpTo; index < queue.end; index++) this.#keep(queue, index);
  }

  #keep(queue: AgentQueue, index: number): void {
    this.#journal?.keep(bytesOfFrame(this.frameAt(queue, index), 0));
  }

  /** The frame of a queue's event, as from `EventSpool.read`. */
  frameAt(queue: AgentQueue, index: number): FrameMemory {
    const memory = this.#spool.read(queue.at(index));
    if (queue.listeners > listenersOfEvent(memory, 0))
      setListenersOfEvent(memory, 0, queue.listeners);
    return memory;
  }

  /** Call before a held queue's events go to one more listener than they had. Even those that have ended are stored for it. */
  reopen(queue: AgentQueue, listeners: number): void {
    queue.listeners = listeners;
    queue.endedUpTo = queue.first;
    if (!queue.isStored) return;
    this.#journal?.keepAgain(this.#unendedFrames(queue, queue.end));
    queue.writtenUpTo = queue.first;
    queue.reopenings++;
  }

  *#unendedFrames(queue: AgentQueue, end: number): Iterator<Uint8Array> {
    for (let index = queue.first; index < end; index++)
      if (index >= queue.endedUpTo && this.byAgent.get(queue.agent) === queue)
        yield bytesOfFrame(this.frameAt(queue, index), 0);
  }

  markBehind(queue: AgentQueue): void {
    if (this.byAgent.get(queue.agent) !== queue) return;
    queue.isBehind = true;
    if (queue.row >= 0) this.#thread.view.gauge.hasEventBacklog[queue.row] = 1;
    this.store(queue);
  }

  /** Ends the events that no listener needs any more. */
  trim(queue: AgentQueue): void {
    if (this.byAgent.get(queue.agent) !== queue) return;
    const index = queue.unfinishedFrom;
    for (; queue.endedUpTo < index; queue.endedUpTo++)
      if (queue.isStored) this.end(this.#spool.read(queue.at(queue.endedUpTo)), 0, queue.row);
    if (queue.isHeld) {
      if (index === queue.end) this.#markCaughtUp(queue);
      return;
    }
    while (queue.first < index) this.#spool.free(queue.shift());
    if (queue.first === queue.end && queue.lines.length === 0) this.#delete(queue);
  }

  /** Ends the event at `word` in the journal, if that has it. `row` is its agent's, or −1. */
  end({ doubles }: FrameMemory, word: number, row: number): void {
    const origin = Frame.operation(doubles, word);
    if (origin === 0) return;
    this.#journal?.end(origin, Frame.sequence(doubles, word));
    if (row >= 0) this.#hasUnwrittenEnd[row] = 1;
  }

  /** Removes a queue, and returns its unfinished events. They stay in the spool and in the journal. */
  takeOut(queue: AgentQueue): SpooledEvent[] {
    queue.isHeld = false;
    this.trim(queue);
    this.store(queue);
    this.#delete(queue);
    for (const line of queue.lines) line.close();
    return queue.toArray();
  }

  #delete(queue: AgentQueue): void {
    if (this.byAgent.get(queue.agent) !== queue) return;
    this.byAgent.delete(queue.agent);
    this.#markCaughtUp(queue);
  }

  #markCaughtUp(queue: AgentQueue): void {
    if (queue.isBehind && queue.row >= 0) this.#thread.view.gauge.hasEventBacklog[queue.row] = 0;
    queue.isBehind = false;
  }

  /** Tells the workers how full the backlog is, if they have to refuse events: see `agent-events.ts`. */
  publishFill(fill: number): void {
    const { controlDoubles } = this.#thread.view;
    const shown = Math.floor(fill);
    if (controlDoubles[CONTROL_EVENT_FILL_F64] !== shown)
      controlDoubles[CONTROL_EVENT_FILL_F64] = shown;
  }

  /** Tells the workers the number of listeners, which each event takes into the journal. */
  publishListeners(count: number): void {
    this.#thread.view.controlDoubles[CONTROL_LISTENERS_F64] = count;
  }
}
