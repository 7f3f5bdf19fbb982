import { isDeepStrictEqual } from "node:util";
import type { Hooks } from "../../../../actors/hooks.ts";
import type { DeadLetterRouter } from "../../../../actors/messaging/dead-letter-router.ts";
import type { Gateway } from "../../../../actors/messaging/gateway.ts";
import { DeadLetterCode } from "../../../../actors/sending/dead-letter-code.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { StartTell } from "../../../../actors/thread/control-requests.ts";
import { isOutside } from "../../../../actors/thread/message-id.ts";
import type { CutMessage } from "../../../../base/api/mesh/cut.ts";
import { isCall } from "../../../../base/api/named/call.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import { staysDown } from "../../../../base/coordination/registry/agent-state.ts";
import {
  isFixedRow,
  isNamedRow,
  kindOf,
  sectorOf,
} from "../../../../base/coordination/topology/topology.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { Fifo } from "../../../../mailbox/fifo.ts";
import {
  FrameFlag,
  FrameKind,
  frameFlags,
  frameKind,
  isMarkedTell,
} from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { isOfMain } from "../../../../mailbox/journal-entry.ts";
import { Count, SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { firstNameAt } from "../../../../mailbox/origin-id.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { broughtSendsAt } from "../../../../mailbox/sent-digests.ts";
import { NameMap } from "../../../../storage/journal/name-map.ts";
import type { UnfinishedMessage } from "../../../../storage/journal/orphaned-journal.ts";
import { outboundTierOf } from "../../../named/admission/call-tiers.ts";
import { fieldsOf, headerOf } from "../../../named/calls/call-header.ts";
import { isWakeMessage } from "../../../named/schedules/wake-message.ts";
import { ANY_EPOCH, MessageBlock } from "../transport/message-block.ts";
import { NodeKind, type NodeMessage, nameOf, sizeOf } from "../transport/node-message.ts";
import { AwaitingJournal } from "./awaiting-journal.ts";
import { DeliveryWaits } from "./delivery-waits.ts";
import { type Held, isTransientTell, nothingHeld } from "./held-message.ts";
import { type DurableName, durableNameAt, InboundDurable } from "./inbound-durable.ts";
import { InboundMessages } from "./inbound-messages.ts";
import { LaneQueue } from "./lane-queue.ts";
import { messageReturns, PROMISED, type Returned } from "./message-returns.ts";
import { messageWriter, type WriteMessage } from "./message-writer.ts";
import { NumberedEntries } from "./numbered-entries.ts";
import { OutboundOverflow } from "./outbound-overflow.ts";
import { PendingAcks } from "./pending-acks.ts";
import { RemoteReplies, type RemoteRepliesParts } from "./remote-replies.ts";
import type { RemoteRows } from "./remote-rows.ts";
import type { SectorMap } from "./sector-map.ts";
import { restoreSendOrder, type WaitingMessage } from "./send-order.ts";
import { SpilledCalls } from "./spilled-calls.ts";

/** Maximum id ranges in one DONE message. */
const MAX_RUNS = 2_048;

const newQueue = (): Fifo<number> => new Fifo();

/** Dependencies of {@link NodeGateway}, in addition to main's parts. */
export interface GatewayPorts {
  /** Called when there is something to send to a node. */
  readonly wanted: (node: string) => void;
  /** Called when there are acknowledgements of finished messages to send to a node. They are less urgent. */
  readonly onAcksPending: (node: string) => void;
  /** Whether the server's copy of the journal has everything that is on this node's disk. */
  readonly isCopied: () => boolean;
  /** A counter that grows whenever this node loses a sector; undefined if the answers of `agent` need not wait for `isCopied`. */
  readonly losses: (agent: number) => number | undefined;
}

/** The collaborators of {@link NodeGateway}. */
export interface NodeGatewayParts extends RemoteRepliesParts {
  readonly hooks: Pick<Hooks, "cycle" | "inbox" | "journal">;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly later: Scheduler;
  /** Whether the agent in a row, on any node, is an HTTP service. */
  readonly isService: (row: number) => boolean;
}

/**
 * Main's gateway to other nodes. A message for a remote agent stays in main's custody until that node reports it
 * finished. If the node dies first, the message is resent to the sector's next holder. An inbound message goes to its
 * agent's thread as if from main.
 */
export class NodeGateway implements Gateway {
  readonly #thread: ThreadContext;
  readonly #parts: NodeGatewayParts;
  readonly #map: SectorMap;
  readonly #rows: RemoteRows;
  readonly #ports: GatewayPorts;
  readonly #returnHome: (slot: number) => Returned;
  readonly #writeMessage: WriteMessage;
  readonly #block = new MessageBlock();
  readonly #answers: RemoteReplies;
  readonly #unwritten: AwaitingJournal | undefined;
  /** The messages held for other nodes, by id, in arrival order. */
  readonly #held = new NumberedEntries(nothingHeld);
  /**
   * The held durable messages, by their journal name. Only one copy of each is kept, because finishing one copy would
   * mark the other as finished in the journal too.
   */
  readonly #named = new NameMap<Held>();
  /** By node: ids of the messages not yet sent. */
  readonly #unsent = new Map<string, Fifo<number>>();
  /** By node: the other protocol messages to send, in order. */
  readonly #queued = new Map<string, NodeMessage[]>();
  /** By row: the latest turn that a move has interrupted. */
  readonly #interrupted = new Map<number, { beganMs: number; endedMs: number }>();
  /** Sectors that another node has taken from this one, and that have not started here again. */
  readonly #lostSectors = new Set<number>();
  /** Set once this node is about to leave: the node that takes the tells for sectors without a host. */
  #successor: string | undefined;
  readonly #pendingAcks: PendingAcks;
  readonly #spilled: SpilledCalls;
  readonly #lanes: LaneQueue;
  readonly deliveries: DeliveryWaits = new DeliveryWaits((id) => this.#isUnconfirmed(id));
  readonly inbound: InboundMessages;
  readonly departures: OutboundOverflow;
  /** Accepts and deduplicates durable messages from other nodes; undefined without a journal. */
  readonly durable: InboundDurable | undefined;

  constructor(parts: NodeGatewayParts, map: SectorMap, rows: RemoteRows, ports: GatewayPorts) {
    const { thread, hooks, payloadReader } = parts;
    this.#thread = thread;
    this.#parts = parts;
    this.#map = map;
    this.#rows = rows;
    this.#ports = ports;
    this.#writeMessage = messageWriter(thread, payloadReader);
    // While sectors are leaving, send completions at once. A sender that hears of the move first would resend finished
    // messages to the next holder.
    this.#pendingAcks = new PendingAcks((node) =>
      (rows.leaving.size > 0 ? ports.wanted : ports.onAcksPending)(node),
    );
    this.#spilled = new SpilledCalls(thread, (held) => this.#held.restore(held.id, held));
    this.#lanes = new LaneQueue(thread);
    this.departures = new OutboundOverflow(thread, rows);
    const { journal } = hooks;
    const lanes = this.#lanes;
    const superseded = (name: DurableName): void => {
      const held = this.#named.get(...name);
      if (held !== undefined) this.#drop(held.id, held.slot);
    };
    this.#answers = new RemoteReplies(parts, this.#pendingAcks, (node, message, agent) => {
      const losses = agent < 0 ? undefined : ports.losses(agent);
      if (losses === undefined) this.send(node, message);
      // Send no answer if a sector was lost meanwhile. The caller's node resends an ask, and fails a call as uncertain.
      else if (!this.isLost(agent))
        this.#unwritten?.whenCopied(
          () => losses === ports.losses(agent) && this.send(node, message),
        );
    });
    this.durable = journal && new InboundDurable(thread, hooks, journal, lanes, superseded);
    this.#unwritten =
      journal && new AwaitingJournal(thread, journal, ports.isCopied, (id) => this.#written(id));
    const { durable } = this;
    this.#returnHome = messageReturns(parts, durable);
    this.inbound = new InboundMessages({
      ...parts,
      map,
      lanes,
      durable,
      owed: this.#pendingAcks,
      whenCopied: (then) => this.#unwritten?.whenCopied(then),
      sendAcks: ports.wanted,
      back: (node, id) => this.send(node, [NodeKind.BACK, [id]]),
    });
  }

  /** Number of outbound messages that other nodes have not finished. */
  get held(): number {
    return this.#held.size + this.#spilled.calls.size + this.departures.length;
  }

  /** Number of inbound messages that are not finished here. */
  get unfinishedInbound(): number {
    return this.#pendingAcks.size;
  }

  /** Whether every held message is with its sector's node, and every inbound message has been passed to its thread. */
  get isSettled(): boolean {
    if (!this.#lanes.isEmpty || this.departures.length > 0 || !this.inbound.early.isEmpty)
      return false;
    return [...this.#held].every(
      ([, { node, sector, isReturned }]) =>
        node !== undefined && node === this.#map.hostOf(sector).node && !isReturned,
    );
  }

  take(slot: number): boolean {
    const { view } = this.#thread;
    const { words } = view.custody;
    const target = Frame.target(words, slot + SLOT_FRAME);
    const sector = sectorOf(view.topology, target);
    if (sector < 0) return false;
    // Between nodes, a marked tell travels as a durable one. The journal has it already.
    if (isMarkedTell(view.custody.typeOf(slot))) {
      Frame.clearFlags(words, slot + SLOT_FRAME, FrameFlag.MARKED);
      Frame.addFlags(words, slot + SLOT_FRAME, FrameFlag.DURABLE | FrameFlag.PROVISIONAL);
    }
    if (this.#returnToSource(slot)) return true;
    if (this.#isObsolete(slot) || this.#isVoid(slot)) {
      this.#end(0, slot);
      return true;
    }
    if (this.#isOvertakenByEnd(slot)) {
      this.#deadLetter(0, slot, DeadLetterCode.OVERTAKEN);
      return true;
    }
    const name = durableNameAt(view.custody, slot + SLOT_FRAME);
    const isTaken =
      name !== null &&
      (this.durable?.left(name) === true || this.#named.get(...name)?.isTaken === true);
    if (name !== null && !this.#winsOverCopy(name, slot, isTaken)) return true;
    const held = this.#hold(slot, sector);
    held.name = name;
    held.isTaken = isTaken;
    if (name !== null) {
      this.#named.set(...name, held);
      this.deliveries.add(sector, held.id);
    }
    held.row = this.#rows.rowOf(view.custody, slot + SLOT_FRAME);
    held.counted = this.#rows.count(held.row, Frame.length(words, slot + SLOT_FRAME), 1);
    const sender = Frame.source(words, slot + SLOT_FRAME);
    const isOfTurn =
      name === null ? this.#isEarly(held, sender) : this.#dependsOnCopy(name, slot, isTaken);
    held.isUnwritten = this.#unwritten?.keeps(held.id, sender, isOfTurn) === true;
    this.#route(held);
    this.departures.begun(this.#held.size);
    return true;
  }

  /**
   * Whether a durable message must wait for the journal's replication. It must if a takeover could still roll back the
   * message itself, or the earlier sends that it lists (see `features/network/nodes/replication/fenced-turns.ts`).
   */
  #dependsOnCopy([origin]: DurableName, slot: number, isTaken: boolean): boolean {
    if (!isTaken && !isOfMain(origin)) return true;
    const { custody } = this.#thread.view;
    const at = slot + SLOT_FRAME;
    const isProvisional = Frame.has(custody.words, at, FrameFlag.PROVISIONAL);
    return isProvisional || broughtSendsAt(custody, at).length > 0;
  }

  /** Whether a message that is not durable must wait for the journal's replication. */
  #isEarly(held: Held, sender: number): boolean {
    if (this.#sharesSendersFate(held.slot)) return this.#unwritten?.isAhead(sender) === true;
    return this.#isEarlyStep(held, sender);
  }

  /**
   * Whether the message is an ask or a volatile tell from a fixed agent, whose changes count only once the journal's copy has
   * them. Those have no mark, so the sender decides whether they may show such a change. Any other tell would be marked.
   */
  #sharesSendersFate(slot: number): boolean {
    const { custody, topology } = this.#thread.view;
    const type = custody.typeOf(slot);
    const flags = frameFlags(type);
    if (frameKind(type) !== FrameKind.ASK && (flags & FrameFlag.VOLATILE) === 0) return false;
    const sender = custody.sourceOf(slot);
    // A message with a name has passed a gateway before.
    if ((flags & FrameFlag.NAMED) !== 0 || isOutside(topology, sender)) return false;
    return !isNamedRow(topology, sender) && this.#ports.losses(sender) !== undefined;
  }

  /** Whether a message that has not been cleared to leave may show a change that a takeover has undone. */
  #isVoid(slot: number): boolean {
    return (
      this.#lostSectors.size > 0 &&
      this.#sharesSendersFate(slot) &&
      this.isLost(this.#thread.view.custody.sourceOf(slot))
    );
  }

  /**
   * Whether the message is a tell whose fixed sender has ended in a lost sector. The sector's next node reports that end to
   * the watchers, without waiting for the tells that only this node has.
   */
  #isOvertakenByEnd(slot: number): boolean {
    if (this.#lostSectors.size === 0) return false;
    const { custody, topology, registry } = this.#thread.view;
    const type = custody.typeOf(slot);
    if (!isTransientTell(type) || (frameFlags(type) & FrameFlag.NAMED) !== 0) return false;
    const sender = custody.sourceOf(slot);
    return isFixedRow(topology, sender) && this.isLost(sender) && staysDown(registry, sender);
  }

  /**
   * Whether the message is a named agent's call with an idempotency key, made while replication is behind. Such a call
   * must wait, because it may derive from a change that is not yet durable.
   */
  #isEarlyStep(held: Held, sender: number): boolean {
    const { custody, topology } = this.#thread.view;
    if (!isNamedRow(topology, sender) || !this.#isCall(held) || !this.#unwritten?.isBehind)
      return false;
    try {
      const at = held.slot + SLOT_FRAME;
      const call = this.#parts.payloadReader.decodeAt(custody.words, custody.bytes, at);
      return isCall(call) && fieldsOf(headerOf(call)).idempotencyKey !== undefined;
    } catch {
      // An undecodable message need not wait: it becomes a dead letter when it is sent.
      return false;
    }
  }

  /** Whether to hold a durable message. Of two copies, keeps the one that records more of its turn's sends. */
  #winsOverCopy(name: DurableName, slot: number, isTaken: boolean): boolean {
    const other = this.#named.get(...name);
    if (other === undefined) {
      const isDisowned = !isTaken && this.durable?.isDisowned(name) === true;
      if (isDisowned) this.#end(0, slot);
      return !isDisowned;
    }
    const { custody } = this.#thread.view;
    const sends = (at: number): number => broughtSendsAt(custody, at + SLOT_FRAME).length;
    const isBetter = sends(slot) > sends(other.slot);
    other.isTaken = isTaken;
    if (isBetter) this.#drop(other.id, other.slot);
    else this.#drop(0, slot);
    return isBetter;
  }

  #hold(slot: number, sector: number): Held {
    const id = this.#held.next;
    const held = this.#held.add();
    held.id = id;
    held.slot = slot;
    held.sector = sector;
    held.node = undefined;
    held.unsentTo = undefined;
    held.isSentCall = false;
    held.isReturned = false;
    return held;
  }

  /**
   * Returns a message whose agent has left to the source node, if that still holds it. The source resends it to the new
   * host and gets the reply. Messages that the source has released (durable or volatile) are forwarded from here.
   */
  #returnToSource(slot: number): boolean {
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const releaseFlags = FrameFlag.DURABLE | FrameFlag.VOLATILE;
    if (Frame.has(words, at, releaseFlags)) return false;
    const unfinishedInbound = this.#pendingAcks.giveUp(Frame.operation(doubles, at));
    if (unfinishedInbound === undefined) return false;
    this.send(unfinishedInbound.node, [NodeKind.BACK, [unfinishedInbound.id]]);
    this.#end(0, slot);
    return true;
  }

  /** Routes a held message to its sector's node or local thread. It waits if the sector has no host. */
  #route(held: Held): void {
    held.isReturned = false;
    if (held.isUnwritten) return;
    if (this.#map.isHere(held.sector)) {
      held.node = undefined;
      const { id } = held;
      this.#lanes.place(() => this.#deliverLocally(id));
      return;
    }
    const node =
      this.#map.hostOf(held.sector).node ?? (this.#isGivenAway(held) ? this.#successor : undefined);
    held.node = node;
    if (node === undefined) return;
    const { words } = this.#thread.view.custody;
    const type = Frame.type(words, held.slot + SLOT_FRAME);
    if ((frameFlags(type) & FrameFlag.SHARED) !== 0) {
      // The destination node has this message from the cut that all nodes started from, and is responsible for it. The
      // local journal has no entry for it.
      Frame.clearFlags(words, held.slot + SLOT_FRAME, PROMISED);
      this.#end(held.id, held.slot);
      return;
    }
    getOrCreate(this.#unsent, node, newQueue).push(held.id);
    held.unsentTo = node;
    this.#ports.wanted(node);
  }

  /**
   * From now on, other nodes take the tells that no journal has, whichever node has their sector. `successor` gets those whose
   * sector has no host. Returns a function that says whether this node still has any of the tells that it has now.
   */
  giveTellsAway(successor: string): () => boolean {
    this.#successor = successor;
    const endId = this.#held.next + this.departures.length;
    for (const held of this.#held.filter((each) => each.node === undefined || each.isReturned))
      if (this.#isGivenAway(held) && !this.#map.isHere(held.sector)) this.#route(held);
    return () =>
      this.#held.next < endId ||
      this.#held.filter((held) => held.id < endId && this.#isGivenAway(held)).length > 0;
  }

  #isGivenAway({ slot }: Held): boolean {
    return this.#successor !== undefined && isTransientTell(this.#thread.view.custody.typeOf(slot));
  }

  #written(id: number): void {
    const held = this.#held.get(id);
    if (held === undefined) return;
    held.isUnwritten = false;
    this.#route(held);
  }

  /** Journals the durable messages of a sector that starts here from the cut. False while the journal is full. */
  promise(sector: number): boolean {
    const held = [...this.#held].filter(([, one]) => one.sector === sector);
    return held.every(([, { slot }]) => this.durable?.promise(slot) !== false);
  }

  /**
   * Reroutes the unfinished messages of a sector that has moved, oldest first. A durable message or a call that
   * another node has or is about to get waits for that node's report, because it may have been handled there.
   * `recovered` are further messages for the sector, from the journals of lost nodes, and `open` those that its last node
   * had accepted.
   */
  moved(
    sector: number,
    recovered: readonly WaitingMessage[] = [],
    open: readonly WaitingMessage[] = [],
  ): void {
    const { custody, topology } = this.#thread.view;
    const { words, doubles } = custody;
    const waiting = [...recovered, ...this.inbound.takeEarly(sector)];
    for (const held of this.#held.filter((each) => each.sector === sector)) {
      const at = held.slot + SLOT_FRAME;
      // The agent's queue depth is counted by its thread if the sector is now local, and otherwise by main.
      if (this.#map.isHere(sector)) held.counted = false;
      else if (!held.counted) held.counted = this.#rows.count(held.row, Frame.length(words, at), 1);
      const isDurable = Frame.has(words, at, FrameFlag.DURABLE);
      const isCall = held.isSentCall || this.#isCall(held);
      const awaitsReport = isDurable || isCall || this.#isGivenAway(held);
      if (awaitsReport && held.node !== undefined && !held.isReturned) continue;
      const { id } = held;
      // An early message may be a copy of this one, and replace it.
      const deliver = (): unknown => this.#held.get(id) === held && this.#route(held);
      waiting.push({
        createdMs: Frame.createdMs(doubles, at),
        target: Frame.target(words, at),
        isDurable,
        originId: () => firstNameAt(custody, at),
        deliver,
      });
    }
    // Not in the order of arrival: what was left in the mailboxes reaches main after the messages that came later.
    waiting.sort((a, b) => a.createdMs - b.createdMs);
    // The open messages come before other nodes' copies of them, which do not record what their turns already sent.
    const all = [...open, ...waiting];
    restoreSendOrder(topology, all);
    for (const { deliver } of all) deliver();
    this.deliveries.advance(sector);
  }

  /** False for a sector that is between nodes, because its next node collects the messages before it starts. */
  #isUnconfirmed(id: number): boolean {
    const held = this.#held.get(id);
    return held !== undefined && this.#map.hostOf(held.sector).node !== undefined;
  }

  /** The calls in custody that have been sent, and await their answers. */
  *sentCalls(): Iterable<Held> {
    for (const [, held] of this.#held) if (held.isSentCall) yield held;
  }

  /** Frees the custody of those calls. See {@link SpilledCalls}. */
  spillSentCalls(): void {
    for (const held of this.sentCalls()) {
      this.#forget(held.id, held.slot);
      this.#spilled.add(held);
    }
  }

  /** The number of a sector's messages that wait for the journal's copy. */
  countUnwritten(sector: number): number {
    return this.#held.filter((held) => held.sector === sector && held.isUnwritten).length;
  }

  /** Resolves when the messages that now wait for room on a lane are on their lanes. */
  whenPlaced(): Promise<void> {
    return new Promise((resolve) =>
      this.#lanes.place(() => {
        resolve();
        return true;
      }),
    );
  }

  /** Returns a function that counts how many of the messages now held for a sector have not been sent to its host yet. */
  watchUnsent(sector: number): () => { all: number; durable: number } {
    let ids: number[] = [];
    for (const [id, held] of this.#held) if (held.sector === sector) ids.push(id);
    const isSent = (held: Held | undefined): boolean =>
      held === undefined ||
      (held.node === this.#map.hostOf(sector).node &&
        held.unsentTo === undefined &&
        !held.isReturned);
    return () => {
      ids = ids.filter((id) => !isSent(this.#held.get(id)));
      const durable = ids.filter((id) => this.#held.get(id)?.name !== null);
      return { all: ids.length, durable: durable.length };
    };
  }

  /** Drops the calls of turns that a move has interrupted, now or when they reach main. `turns` has each start by agent, ms. */
  withdrawCallsOf(turns: ReadonlyMap<number, number>): void {
    if (turns.size === 0) return;
    const endedMs = this.#thread.refreshClock();
    for (const [row, beganMs] of turns) this.#interrupted.set(row, { beganMs, endedMs });
    this.#dropObsolete();
  }

  /**
   * Drops the signals of a sector that another node has taken, until {@link onSectorBack}. An agent that has ended only
   * here continues on that node, which reports its real end. Also drops the sector's asks that wait for the journal's copy.
   */
  onSectorLost(sector: number): void {
    this.#lostSectors.add(sector);
    this.#dropObsolete();
  }

  /** Whether another node has taken the sector of the agent in a row. A child is in the sector of its fixed ancestor. */
  isLost(agent: number): boolean {
    const { topology, routes } = this.#thread.view;
    return (
      this.#lostSectors.size > 0 && this.#lostSectors.has(sectorOf(topology, routes.homeOf(agent)))
    );
  }

  /** A sector starts on this node. */
  onSectorBack(sector: number): void {
    this.#lostSectors.delete(sector);
  }

  /** For each of these messages, drops one equal held tell from its agent to itself. Stored tells stay. */
  dropOwnTells(tells: readonly StartTell[]): void {
    if (tells.length === 0) return;
    const { words, bytes } = this.#thread.view.custody;
    const byAgent = new Map<number, unknown[]>();
    for (const [agent, message] of tells) getOrCreate(byAgent, agent, Array).push(message);
    for (const [id, { slot, name }] of [...this.#held]) {
      const at = slot + SLOT_FRAME;
      const agent = Frame.target(words, at);
      const isOwn = Frame.kind(words, at) === FrameKind.TELL && Frame.source(words, at) === agent;
      const messages = byAgent.get(agent);
      if (!isOwn || name !== null || messages === undefined) continue;
      const own = attempt(() => ({
        message: this.#parts.payloadReader.decodeAt(words, bytes, at),
      }));
      const match = messages.findIndex((message) => isDeepStrictEqual({ message }, own));
      if (match < 0) continue;
      messages.splice(match, 1);
      this.#end(id, slot);
    }
  }

  #dropObsolete(): void {
    for (const [id, { slot, isUnwritten }] of [...this.#held])
      if (this.#isObsolete(slot) || (isUnwritten && this.#isVoid(slot))) this.#end(id, slot);
      else if (this.#isOvertakenByEnd(slot)) this.#deadLetter(id, slot, DeadLetterCode.OVERTAKEN);
  }

  /**
   * Whether a sector's next node makes this message again: a wake, a signal of a lost sector, or the call of an
   * interrupted turn. That call could take effect twice, and a wake or call would delay this node's stop for as long as its agent is busy.
   */
  #isObsolete(slot: number): boolean {
    const { view } = this.#thread;
    const at = slot + SLOT_FRAME;
    const source = Frame.source(view.custody.words, at);
    if (Frame.kind(view.custody.words, at) === FrameKind.SIGNAL)
      return this.#lostSectors.has(sectorOf(view.topology, source));
    const turn = this.#interrupted.get(source);
    if (turn === undefined) return isWakeMessage(view, slot);
    const createdMs = Frame.createdMs(view.custody.doubles, at);
    return createdMs >= turn.beganMs && createdMs <= turn.endedMs && this.#isCall({ slot });
  }

  /** Whether a message is a call of a named agent whose caller awaits the result. */
  #isCall({ slot }: Pick<Held, "slot">): boolean {
    const { custody, topology } = this.#thread.view;
    const at = slot + SLOT_FRAME;
    return (
      Frame.kind(custody.words, at) === FrameKind.ASK &&
      kindOf(topology, Frame.target(custody.words, at)) === "coordinator"
    );
  }

  /** A task addresses a row. After the loss of a node, that row may have no service, or one that never got the task. */
  #isServiceTask({ slot }: Held): boolean {
    const { words } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const isTask = Frame.kind(words, at) === FrameKind.ASK && Frame.has(words, at, FrameFlag.TASK);
    return isTask && this.#parts.isService(Frame.target(words, at));
  }

  /** Delivers a held message whose agent is now local. Returns false if the lane is full. */
  #deliverLocally(id: number): boolean {
    const held = this.#held.get(id);
    if (held === undefined || held.isUnwritten) return true;
    const { slot } = held;
    // The sector left again while this message waited for room.
    if (!this.#map.isHere(held.sector)) {
      if (held.node === undefined) this.#route(held);
      return true;
    }
    const placed = this.#returnHome(slot);
    if (placed === "full") return false;
    if (placed === "unreadable") this.#deadLetter(id, slot, DeadLetterCode.UNDECODABLE);
    else this.#end(id, slot);
    return true;
  }

  /**
   * The next messages for a node: at most `max`, of about `bytes` in total. Encode them before the next call. The
   * block of agent messages comes last.
   */
  next(node: string, max: number, bytes: number): NodeMessage[] {
    const queued = this.#queued.get(node);
    const out: NodeMessage[] = [];
    let size = 0;
    for (const message of queued ?? []) {
      if (out.length === max || size >= bytes) break;
      size += sizeOf(message);
      out.push(message);
    }
    queued?.splice(0, out.length);
    if (this.#pendingAcks.has(node) && out.length < max)
      out.push([NodeKind.DONE, this.#pendingAcks.takeRanges(node, MAX_RUNS)]);
    const block = this.#block;
    block.clear();
    const unsent = this.#unsent.get(node);
    const capacity = max - out.length;
    let written = 0;
    while (unsent && unsent.length > 0 && written < capacity && size + block.length < bytes) {
      const held = this.#held.get(unsent.shift() as number);
      // The message has finished, or its sector has moved.
      if (held?.node !== node || held.unsentTo !== node) continue;
      held.unsentTo = undefined;
      held.isSentCall = this.#isCall(held) || this.#isServiceTask(held);
      if (held.isSentCall) held.sentTier = outboundTierOf(this.#thread.view, held.slot);
      if (this.#write(held)) written++;
    }
    if (written > 0) out.push([NodeKind.MESSAGES, block.content]);
    return out;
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

  /** The inverse of `idsOf`: the local numbers of the asks that `node` sent with these ids. */
  asksOf(node: string, ids: readonly number[]): number[] {
    return this.#pendingAcks.numbersOf(node, ids);
  }

  /** Whether a held message waits for this node to answer, finish or return it. */
  awaits(node: string): boolean {
    for (const [, held] of this.#held) if (held.node === node && !held.isReturned) return true;
    for (const { held } of this.#spilled.calls.values()) if (held.node === node) return true;
    return false;
  }

  /** Whether there is anything to send to a node. */
  has(node: string): boolean {
    const waiting = (this.#queued.get(node)?.length ?? 0) + (this.#unsent.get(node)?.length ?? 0);
    return waiting > 0 || this.#pendingAcks.has(node);
  }

  /** Appends a message to the block. Returns false if it became a dead letter instead. */
  #write(held: Held): boolean {
    const { id, slot, sector } = held;
    const epoch = this.#isGivenAway(held) ? ANY_EPOCH : this.#map.hostOf(sector).epoch;
    const fault = this.#writeMessage(this.#block, id, slot, epoch);
    if (fault !== undefined) {
      this.#deadLetter(id, slot, fault);
      return false;
    }
    const type = this.#thread.view.custody.typeOf(slot);
    // Volatile messages are delivered at most once, so nothing tracks them after this.
    if ((frameFlags(type) & FrameFlag.VOLATILE) !== 0 && frameKind(type) !== FrameKind.ASK)
      this.#end(id, slot);
    return true;
  }

  /**
   * Gives up these durable messages, which a successor node finishes, unless they were already delivered here. Their
   * senders' earlier messages to the same fixed agents would now arrive after them, and become dead letters.
   */
  disown(messages: readonly UnfinishedMessage[]): void {
    this.durable?.disown(messages);
    const { custody, topology } = this.#thread.view;
    const overtaken = new Set<string>();
    for (const [id, held] of [...this.#held].reverse()) {
      const { slot, name, isTaken } = held;
      const target = custody.targetOf(slot);
      const priority = Frame.priority(custody.words, slot + SLOT_FRAME);
      const channel = `${custody.sourceOf(slot)} ${target} ${priority}`;
      if (name === null) {
        if (overtaken.has(channel) && this.#isResent(held))
          this.#deadLetter(id, slot, DeadLetterCode.OVERTAKEN);
      } else if (!isTaken && this.durable?.isDisowned(name) === true) {
        if (isFixedRow(topology, target)) overtaken.add(channel);
        this.#end(id, slot);
      }
    }
  }

  /** Whether the message is a tell or an ask that this node sends again if it gets no report. */
  #isResent(held: Held): boolean {
    const kind = this.#thread.view.custody.kindOf(held.slot);
    const isMessage = kind === FrameKind.TELL || kind === FrameKind.ASK;
    return isMessage && !held.isSentCall && !this.#isCall(held);
  }

  /**
   * Called when this node was declared dead. Other nodes may have finished its durable messages, so those are held back
   * until the journal's replication has caught up. Their senders' other messages wait with them, to stay in order.
   */
  withhold(): void {
    if (this.#unwritten === undefined) return;
    const { custody } = this.#thread.view;
    const durable = this.#held.filter(({ name }) => name !== null);
    const senders = new Set(durable.map(({ slot }) => custody.sourceOf(slot)));
    this.#unwritten.forgetMessages();
    for (const [id, held] of this.#held) {
      const sender = custody.sourceOf(held.slot);
      if (!held.isUnwritten && !(senders.has(sender) && this.#isResent(held))) continue;
      held.isUnwritten = this.#unwritten.keeps(id, sender, true);
      held.node = undefined;
    }
  }

  /** Ends these durable messages without delivering them, now or when they reach main. */
  discard(messages: readonly CutMessage[]): void {
    this.durable?.discard(messages);
    for (const { origin, sequence } of messages) {
      const held = this.#named.get(origin as number, sequence);
      if (held !== undefined) this.#end(held.id, held.slot);
    }
  }

  /** Resolves once the server's copy of the journal has everything that is on this node's disk now. */
  copied(): Promise<void> {
    return new Promise((resolve) =>
      this.#unwritten ? this.#unwritten.whenCopied(resolve) : resolve(),
    );
  }

  /** Queues a protocol message for a node, in order. */
  send(node: string, message: NodeMessage): void {
    getOrCreate(this.#queued, node, Array).push(message);
    this.#ports.wanted(node);
  }

  /** A node is gone. Drops its queues and reroutes the messages held for it, except calls that it may have run. */
  onNodeGone(node: string): void {
    this.#queued.delete(node);
    this.#pendingAcks.onNodeGone(node);
    this.#unsent.delete(node);
    this.inbound.early.onNodeGone(node);
    for (const id of [...this.#spilled.calls.keys(), ...Array.from(this.#held, ([id]) => id)])
      this.#withHeld(node, id, this.#onLost);
  }

  readonly #onLost = (held: Held): void => {
    const node = held.node as string;
    if (held.isSentCall) {
      this.#answers.lose(held.slot, nameOf(node));
      this.#end(held.id, held.slot);
      return;
    }
    held.node = undefined;
    // The sector had already moved, and the message was waiting for the lost node's report.
    if (this.#map.hostOf(held.sector).node !== node) this.#route(held);
  };

  /**
   * Calls `handle` with a message once it is in custody. Ignores a node that no longer has the message's sector, because
   * the new host gets the message again.
   */
  #withHeld(node: string, id: number, handle: (held: Held) => void): void {
    const held = this.#held.get(id);
    if (held?.node === node) handle(held);
    else if (this.#spilled.calls.get(id)?.held.node === node)
      this.#spilled.restore(id, this.#withHeld.bind(this, node, id, handle));
  }

  /** Handles DONE from another node. `runs` holds the first and last id of each range. */
  done(node: string, runs: readonly number[]): void {
    const end = ({ id, slot }: Held): void => this.#end(id, slot);
    for (let run = 0; run < runs.length; run += 2) {
      const last = Math.min(runs[run + 1], this.#held.next - 1);
      for (let id = runs[run]; id <= last; id++) this.#withHeld(node, id, end);
    }
  }

  /**
   * Handles messages that another node has returned undelivered (BACK). They are rerouted after a delay, by which time
   * their sector's new host may be known.
   */
  onReturned(node: string, ids: readonly number[]): void {
    const { wheel, nowMs } = this.#thread;
    for (const id of ids)
      this.#withHeld(node, id, (held) => {
        held.isSentCall = false;
        held.isReturned = true;
      });
    const retry = (): void => {
      for (const id of ids)
        this.#withHeld(node, id, (held) => held.isReturned && this.#route(held));
    };
    wheel.schedule(nowMs + 50, { onTimer: retry }, 0);
  }

  /** Handles ANSWER from another node. */
  onAnswer(node: string, id: number, trinary: number, flags: number, bytes: Uint8Array): void {
    // A spilled call may have to wait, and the link reuses its buffers.
    const value = this.#spilled.calls.has(id) ? new Uint8Array(bytes) : bytes;
    this.#withHeld(node, id, ({ slot }) => {
      this.#answers.take(slot, trinary, flags, value);
      this.#end(id, slot);
    });
  }

  answered(ring: FrameMemory, word: number): boolean {
    return this.#answers.give(ring, word);
  }

  finished(receipt: number): void {
    this.#pendingAcks.finish(receipt);
  }

  /** Dead-letters the asks whose deadline has passed. */
  sweep(nowMs: number): void {
    this.inbound.early.dropExpired(nowMs);
    this.deliveries.sweep(nowMs);
    this.#spilled.restoreExpired(nowMs);
    const { words, doubles } = this.#thread.view.custody;
    for (const [id, { slot }] of this.#held) {
      const at = slot + SLOT_FRAME;
      const deadlineMs = Frame.deadlineMs(doubles, at);
      const isAsk = Frame.kind(words, at) === FrameKind.ASK;
      if (isAsk && deadlineMs !== 0 && deadlineMs <= nowMs)
        this.#deadLetter(id, slot, DeadLetterCode.EXPIRED);
    }
  }

  #deadLetter(id: number, slot: number, code: number): void {
    this.#forget(id, slot);
    this.#parts.deadLetterRouter.deadLetter(slot, code);
  }

  /** Finishes a held message that was handed on or completed remotely. */
  #end(id: number, slot: number): void {
    this.#forget(id, slot);
    this.#thread.counters.counts[Count.HANDLED]++;
    this.#parts.hooks.cycle.finish(slot, true);
  }

  /** Drops a duplicate. This node has another copy, which stays open in the journal. */
  #drop(id: number, slot: number): void {
    this.#forget(id, slot);
    Frame.clearFlags(this.#thread.view.custody.words, slot + SLOT_FRAME, PROMISED);
    this.#end(0, slot);
  }

  #forget(id: number, slot: number): void {
    const held = this.#held.take(id);
    if (held === undefined) return;
    if (held.name !== null) {
      this.#named.take(...held.name);
      this.deliveries.advance(held.sector);
    }
    const { words } = this.#thread.view.custody;
    if (held.counted) this.#rows.count(held.row, Frame.length(words, slot + SLOT_FRAME), -1);
    this.departures.ended(this.#held.size);
  }
}
