import type { Hooks } from "../../../../actors/hooks.ts";
import type { DeadLetterRouter } from "../../../../actors/messaging/dead-letter-router.ts";
import { DeadLetterCode } from "../../../../actors/sending/dead-letter-code.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { FrameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { Count, SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { NameMap } from "../../../../storage/journal/name-map.ts";
import type { DeliveryWaits } from "./delivery-waits.ts";
import { callKeyOf, type Held, isAwaitedCall, nothingHeld } from "./held-message.ts";
import type { DurableName } from "./inbound-durable.ts";
import { PROMISED } from "./message-returns.ts";
import { NumberedEntries } from "./numbered-entries.ts";
import type { OutboundOverflow } from "./outbound-overflow.ts";
import type { RemoteRows } from "./remote-rows.ts";
import { SpilledCalls } from "./spilled-calls.ts";

/** The collaborators of {@link HeldMessages}. */
export interface HeldMessagesParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle">;
  readonly deadLetterRouter: DeadLetterRouter;
}

/** The outbound messages that other nodes have not finished, and the ways in which one ends. It does not route them. */
export class HeldMessages {
  /**
   * The receivers whose backlogs main is taking from a worker, because their senders have moved. Their messages do not count
   * toward the limit at which all remote agents appear full, or one slow receiver would hold up the messages for all others.
   */
  exemptRows: ReadonlySet<number> = new Set();
  #exemptCount = 0;
  readonly #thread: ThreadContext;
  readonly #parts: HeldMessagesParts;
  readonly #rows: RemoteRows;
  readonly #deliveries: DeliveryWaits;
  readonly #departures: OutboundOverflow;
  /** The messages held for other nodes, by id, in arrival order. */
  readonly #held = new NumberedEntries(nothingHeld);
  /**
   * The held durable messages, by their journal name. Only one copy of each is kept, because finishing one copy would
   * mark the other as finished in the journal too.
   */
  readonly #named = new NameMap<Held>();
  readonly #spilled: SpilledCalls;

  constructor(
    parts: HeldMessagesParts,
    rows: RemoteRows,
    deliveries: DeliveryWaits,
    departures: OutboundOverflow,
  ) {
    this.#thread = parts.thread;
    this.#parts = parts;
    this.#rows = rows;
    this.#deliveries = deliveries;
    this.#departures = departures;
    this.#spilled = new SpilledCalls(parts.thread, (held) => this.#held.restore(held.id, held));
  }

  /** The messages in custody, which are all but the spilled calls. */
  get inCustody(): Omit<NumberedEntries<Held>, "add" | "take" | "restore"> {
    return this.#held;
  }

  /** The number of messages, including spilled calls. */
  get size(): number {
    return this.#held.size + this.#spilled.calls.size;
  }

  /** The number of messages in custody that are not exempt. */
  get load(): number {
    return this.#held.size - this.#exemptCount;
  }

  /** The ids of all messages, those of spilled calls first. */
  ids(): number[] {
    return [...this.#spilled.calls.keys(), ...Array.from(this.#held, ([id]) => id)];
  }

  /** A message in custody. */
  get(id: number): Held | undefined {
    return this.#held.get(id);
  }

  /** The durable message with this journal name. */
  named(origin: number, sequence: number): Held | undefined {
    return this.#named.get(origin, sequence);
  }

  isSpilled(id: number): boolean {
    return this.#spilled.calls.has(id);
  }

  /** Holds the message in `slot`. `name` is null unless it is durable. */
  add(slot: number, sector: number, name: DurableName | null, isTaken: boolean): Held {
    const { view } = this.#thread;
    const { words } = view.custody;
    const id = this.#held.next;
    const held = this.#held.add();
    held.id = id;
    held.slot = slot;
    held.sector = sector;
    held.node = undefined;
    held.unsentTo = undefined;
    held.isSentCall = false;
    held.repeats = 0;
    held.isReturned = false;
    held.name = name;
    held.isTaken = isTaken;
    if (name !== null) {
      this.#named.set(...name, held);
      this.#deliveries.add(sector, held.id);
    }
    held.row = this.#rows.rowOf(view.custody, slot + SLOT_FRAME);
    held.counted = this.#rows.count(held.row, Frame.length(words, slot + SLOT_FRAME), 1);
    held.isExempt = this.exemptRows.has(held.row);
    if (held.isExempt) this.#exemptCount++;
    return held;
  }

  /** The calls in custody that have been sent, and await their answers. */
  *sentCalls(): Iterable<Held> {
    for (const [, held] of this.#held) if (held.isSentCall) yield held;
  }

  /** The keys of all calls, including spilled ones. */
  callKeys(): string[] {
    const { view } = this.#thread;
    const calls = this.#held.filter(({ slot }) => isAwaitedCall(view, slot));
    const spilled = Array.from(this.#spilled.calls.values(), ({ key }) => key);
    return [...spilled, ...calls.map(({ slot }) => callKeyOf(view.custody, slot))];
  }

  /** Frees the custody of the sent calls. See {@link SpilledCalls}. */
  spillSentCalls(): void {
    for (const held of this.sentCalls()) {
      this.#forget(held.id, held.slot);
      this.#spilled.add(held);
    }
  }

  /** Maps the local numbers of asks that main has made to the message ids by which other nodes know those asks. */
  idsOf(asks: readonly number[]): number[] {
    const { custody, topology } = this.#thread.view;
    const { words, doubles } = custody;
    const isMeant = (source: number, ask: number): boolean =>
      source === topology.orchestrator && asks.includes(ask);
    const spilled = [...this.#spilled.calls].filter(([, { source, ask }]) => isMeant(source, ask));
    const inCustody = [...this.#held].filter(([, { slot }]) =>
      isMeant(Frame.source(words, slot + SLOT_FRAME), Frame.operation(doubles, slot + SLOT_FRAME)),
    );
    return [...spilled, ...inCustody].map(([id]) => id);
  }

  /** Whether a held message waits for this node to answer, finish or return it. */
  awaits(node: string): boolean {
    for (const [, held] of this.#held) if (held.node === node && !held.isReturned) return true;
    for (const { held } of this.#spilled.calls.values()) if (held.node === node) return true;
    return false;
  }

  /**
   * Calls `handle` with a message once it is in custody. Ignores a node that no longer has the message's sector, because
   * the new host gets the message again.
   */
  withHeld(node: string, id: number, handle: (held: Held) => void): void {
    const held = this.#held.get(id);
    if (held?.node === node) handle(held);
    else if (this.#spilled.calls.get(id)?.held.node === node)
      this.#spilled.restore(id, this.withHeld.bind(this, node, id, handle));
  }

  /** Dead-letters the asks whose deadline has passed. */
  sweep(nowMs: number): void {
    this.#spilled.restoreExpired(nowMs);
    const { words, doubles } = this.#thread.view.custody;
    for (const [id, { slot }] of this.#held) {
      const at = slot + SLOT_FRAME;
      const deadlineMs = Frame.deadlineMs(doubles, at);
      const isAsk = Frame.kind(words, at) === FrameKind.ASK;
      if (isAsk && deadlineMs !== 0 && deadlineMs <= nowMs)
        this.deadLetter(id, slot, DeadLetterCode.EXPIRED);
    }
  }

  /** In this method and the next two, `id` is 0 for a message that is not held yet. */
  deadLetter(id: number, slot: number, code: number): void {
    this.#forget(id, slot);
    this.#parts.deadLetterRouter.deadLetter(slot, code);
  }

  /** Finishes a held message that was handed on or completed remotely. */
  end(id: number, slot: number): void {
    this.#forget(id, slot);
    this.#thread.counters.counts[Count.HANDLED]++;
    this.#parts.hooks.cycle.finish(slot, true);
  }

  /** Drops a duplicate. This node has another copy, which stays open in the journal. */
  drop(id: number, slot: number): void {
    this.#forget(id, slot);
    Frame.clearFlags(this.#thread.view.custody.words, slot + SLOT_FRAME, PROMISED);
    this.end(0, slot);
  }

  #forget(id: number, slot: number): void {
    const held = this.#held.take(id);
    if (held === undefined) return;
    if (held.name !== null) {
      this.#named.take(...held.name);
      this.#deliveries.advance(held.sector);
    }
    const { words } = this.#thread.view.custody;
    if (held.counted) this.#rows.count(held.row, Frame.length(words, slot + SLOT_FRAME), -1);
    if (held.isExempt) this.#exemptCount--;
    // A spilled call is forgotten again after it has been restored.
    held.isExempt = false;
    this.#departures.ended(this.load);
  }
}
