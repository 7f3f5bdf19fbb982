import type { Hooks } from "../../../../actors/hooks.ts";
import type { DeadLetterRouter } from "../../../../actors/messaging/dead-letter-router.ts";
import type { Gateway } from "../../../../actors/messaging/gateway.ts";
import { DeadLetterCode } from "../../../../actors/sending/dead-letter-code.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { StartTell } from "../../../../actors/thread/control-requests.ts";
import type { CutMessage } from "../../../../base/api/mesh/cut.ts";
import { isFixedRow, sectorOf } from "../../../../base/coordination/topology/topology.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import {
  FrameFlag,
  FrameKind,
  frameFlags,
  frameKind,
  isMarkedTell,
} from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { firstNameAt } from "../../../../mailbox/origin-id.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { broughtSendsAt } from "../../../../mailbox/sent-digests.ts";
import type { UnfinishedMessage } from "../../../../storage/journal/orphaned-journal.ts";
import { outboundTierOf } from "../../../named/admission/call-tiers.ts";
import { ANY_EPOCH, type MessageBlock } from "../transport/message-block.ts";
import { NodeKind, type NodeMessage } from "../transport/node-message.ts";
import { AwaitingJournal } from "./awaiting-journal.ts";
import { CallRepeats } from "./call-repeats.ts";
import { CopyRules } from "./copy-rules.ts";
import { DeliveryReports } from "./delivery-reports.ts";
import { DeliveryWaits } from "./delivery-waits.ts";
import { type Held, isAwaitedCall, isResent, isTransientTell } from "./held-message.ts";
import { HeldMessages } from "./held-messages.ts";
import { type DurableName, durableNameAt, InboundDurable } from "./inbound-durable.ts";
import { InboundMessages } from "./inbound-messages.ts";
import { LaneQueue } from "./lane-queue.ts";
import { LostSenders } from "./lost-senders.ts";
import { messageReturns, PROMISED, type Returned } from "./message-returns.ts";
import { messageWriter, type WriteMessage } from "./message-writer.ts";
import { NodeQueues } from "./node-queues.ts";
import { ObsoleteMessages } from "./obsolete-messages.ts";
import { OutboundOverflow } from "./outbound-overflow.ts";
import { PendingAcks } from "./pending-acks.ts";
import { RemoteReplies, type RemoteRepliesParts } from "./remote-replies.ts";
import type { RemoteRows } from "./remote-rows.ts";
import type { SectorMap } from "./sector-map.ts";
import { restoreSendOrder, type WaitingMessage } from "./send-order.ts";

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
 *
 * This class routes the outbound messages, which `held-messages.ts` keeps until `delivery-reports.ts` ends them.
 */
export class NodeGateway implements Gateway {
  readonly #thread: ThreadContext;
  readonly #parts: NodeGatewayParts;
  readonly #map: SectorMap;
  readonly #rows: RemoteRows;
  readonly #ports: GatewayPorts;
  readonly #returnHome: (slot: number) => Returned;
  readonly #writeMessage: WriteMessage;
  readonly #answers: RemoteReplies;
  readonly #unwritten: AwaitingJournal | undefined;
  readonly #held: HeldMessages;
  readonly #queues: NodeQueues;
  readonly #copyRules: CopyRules;
  readonly #obsolete: ObsoleteMessages;
  readonly #repeats: CallRepeats;
  /** Set once this node is about to leave: the node that takes the tells for sectors without a host. */
  #successor: string | undefined;
  readonly #pendingAcks: PendingAcks;
  readonly #lanes: LaneQueue;
  readonly deliveries: DeliveryWaits = new DeliveryWaits((id) => this.#isUnconfirmed(id));
  readonly reports: DeliveryReports;
  readonly lostSenders: LostSenders;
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
    this.#queues = new NodeQueues(this.#pendingAcks, (block, node, id) =>
      this.#write(block, node, id),
    );
    this.#lanes = new LaneQueue(thread);
    this.departures = new OutboundOverflow(thread, rows);
    this.#held = new HeldMessages(parts, rows, this.deliveries, this.departures);
    const { journal } = hooks;
    const lanes = this.#lanes;
    const superseded = (name: DurableName): void => {
      const held = this.#held.named(...name);
      if (held !== undefined) this.#held.drop(held.id, held.slot);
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
    this.#copyRules = new CopyRules(parts, this.#unwritten, ports.losses);
    this.#obsolete = new ObsoleteMessages(parts, this.#held, this.#copyRules, this.#pendingAcks);
    const routing = { thread, held: this.#held, route: (held: Held): void => this.#route(held) };
    this.#repeats = new CallRepeats(parts, this.#held, this.#obsolete);
    this.reports = new DeliveryReports({
      ...routing,
      map,
      repeats: this.#repeats,
      answers: this.#answers,
    });
    this.lostSenders = new LostSenders(routing);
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
    return this.#held.size + this.departures.length;
  }

  /** Number of inbound messages that are not finished here. */
  get unfinishedInbound(): number {
    return this.#pendingAcks.size;
  }

  /** Whether every held message is with its sector's node, and every inbound message has been passed to its thread. */
  get isSettled(): boolean {
    if (!this.#lanes.isEmpty || this.departures.length > 0 || !this.inbound.early.isEmpty)
      return false;
    return [...this.#held.inCustody].every(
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
    const obsolete = this.#obsolete;
    if (obsolete.isMadeAgain(slot) || obsolete.isVoid(slot) || obsolete.isAbandonedCall(slot)) {
      this.#held.end(0, slot);
      return true;
    }
    if (obsolete.isOvertakenByEnd(slot)) {
      this.#held.deadLetter(0, slot, DeadLetterCode.OVERTAKEN);
      return true;
    }
    const name = durableNameAt(view.custody, slot + SLOT_FRAME);
    const isTaken =
      name !== null &&
      (this.durable?.left(name) === true || this.#held.named(...name)?.isTaken === true);
    if (name !== null && !this.#winsOverCopy(name, slot, isTaken)) return true;
    this.#repeats.noteAbort(slot);
    const held = this.#held.add(slot, sector, name, isTaken);
    const sender = Frame.source(words, slot + SLOT_FRAME);
    const isOfTurn = this.#copyRules.mustWait(held, sender);
    held.isUnwritten = this.#unwritten?.keeps(held.id, sender, isOfTurn) === true;
    this.#route(held);
    this.departures.begun(this.#held.load);
    return true;
  }

  /** Whether to hold a durable message. Of two copies, keeps the one that records more of its turn's sends. */
  #winsOverCopy(name: DurableName, slot: number, isTaken: boolean): boolean {
    const other = this.#held.named(...name);
    if (other === undefined) {
      const isDisowned = !isTaken && this.durable?.isDisowned(name) === true;
      if (isDisowned) this.#held.end(0, slot);
      return !isDisowned;
    }
    const { custody } = this.#thread.view;
    const sends = (at: number): number => broughtSendsAt(custody, at + SLOT_FRAME).length;
    const isBetter = sends(slot) > sends(other.slot);
    other.isTaken = isTaken;
    if (isBetter) this.#held.drop(other.id, other.slot);
    else this.#held.drop(0, slot);
    return isBetter;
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
    this.#held.end(0, slot);
    return true;
  }

  /** Routes a held message to its sector's node or local thread. It waits if the sector has no host. */
  #route(held: Held): void {
    held.isReturned = false;
    if (held.isUnwritten || this.lostSenders.intercepts(held)) return;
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
      this.#held.end(held.id, held.slot);
      return;
    }
    this.#queues.addHeld(node, held.id);
    held.unsentTo = node;
    this.#ports.wanted(node);
  }

  /**
   * From now on, other nodes take the tells that no journal has, whichever node has their sector. `successor` gets those whose
   * sector has no host. Returns a function that says whether this node still has any of the tells that it has now.
   */
  giveTellsAway(successor: string): () => boolean {
    this.#successor = successor;
    const endId = this.#held.inCustody.next + this.departures.length;
    for (const held of this.#held.inCustody.filter(
      (each) => each.node === undefined || each.isReturned,
    ))
      if (this.#isGivenAway(held) && !this.#map.isHere(held.sector)) this.#route(held);
    return () =>
      this.#held.inCustody.next < endId ||
      this.#held.inCustody.filter((held) => held.id < endId && this.#isGivenAway(held)).length > 0;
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
    const held = [...this.#held.inCustody].filter(([, one]) => one.sector === sector);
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
    for (const held of this.#held.inCustody.filter((each) => each.sector === sector)) {
      const at = held.slot + SLOT_FRAME;
      // The agent's queue depth is counted by its thread if the sector is now local, and otherwise by main.
      if (this.#map.isHere(sector)) held.counted = false;
      else if (!held.counted) held.counted = this.#rows.count(held.row, Frame.length(words, at), 1);
      const isDurable = Frame.has(words, at, FrameFlag.DURABLE);
      const isCall = held.isSentCall || isAwaitedCall(this.#thread.view, held.slot);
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

  /** See {@link HeldMessages.sentCalls}. */
  sentCalls(): Iterable<Held> {
    return this.#held.sentCalls();
  }

  /** See {@link HeldMessages.spillSentCalls}. */
  spillSentCalls(): void {
    this.#held.spillSentCalls();
  }

  /** The messages in custody that match, oldest first. */
  heldWhere(matches: (held: Held) => boolean): Held[] {
    return this.#held.inCustody.filter(matches);
  }

  /** Sets {@link HeldMessages.exemptRows}. */
  exemptRows(rows: ReadonlySet<number>): void {
    this.#held.exemptRows = rows;
  }

  /** The number of a sector's messages that wait for the journal's copy. */
  countUnwritten(sector: number): number {
    return this.#held.inCustody.filter((held) => held.sector === sector && held.isUnwritten).length;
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
    for (const [id, held] of this.#held.inCustody) if (held.sector === sector) ids.push(id);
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
    this.#obsolete.onInterrupted(turns);
  }

  /**
   * Drops the signals of a sector that another node has taken, until {@link onSectorBack}. An agent that has ended only
   * here continues on that node, which reports its real end. Also drops the sector's asks that wait for the journal's copy.
   */
  onSectorLost(sector: number): void {
    this.#obsolete.onSectorLost(sector);
    this.lostSenders.onLost(sector, this.#map.hostOf(sector).epoch);
  }

  /** Whether another node has taken the sector of the agent in a row. */
  isLost(agent: number): boolean {
    return this.#obsolete.isLost(agent);
  }

  /** A sector starts on this node. */
  onSectorBack(sector: number): void {
    this.#obsolete.onSectorBack(sector);
  }

  /** See {@link ObsoleteMessages.dropOwnTells}. */
  dropOwnTells(tells: readonly StartTell[]): void {
    this.#obsolete.dropOwnTells(tells);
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
    if (placed === "unreadable") this.#held.deadLetter(id, slot, DeadLetterCode.UNDECODABLE);
    else this.#held.end(id, slot);
    return true;
  }

  /** See {@link NodeQueues.next}. */
  next(node: string, max: number, bytes: number): NodeMessage[] {
    return this.#queues.next(node, max, bytes);
  }

  /** See {@link HeldMessages.idsOf}. */
  idsOf(asks: readonly number[]): number[] {
    return this.#held.idsOf(asks);
  }

  /** The inverse of `idsOf`: the local numbers of the asks that `node` sent with these ids. */
  asksOf(node: string, ids: readonly number[]): number[] {
    return this.#pendingAcks.numbersOf(node, ids);
  }

  /** See {@link HeldMessages.awaits}. */
  awaits(node: string): boolean {
    return this.#held.awaits(node);
  }

  /** Whether there is anything to send to a node. */
  has(node: string): boolean {
    return this.#queues.has(node);
  }

  /** Appends a held message to the block. Returns false if it is no longer for `node`, or became a dead letter instead. */
  #write(block: MessageBlock, node: string, id: number): boolean {
    const held = this.#held.get(id);
    // The message has finished, or its sector has moved.
    if (held?.node !== node || held.unsentTo !== node) return false;
    const { slot, sector } = held;
    held.unsentTo = undefined;
    held.isSentCall = isAwaitedCall(this.#thread.view, slot) || this.#isServiceTask(held);
    if (held.isSentCall) held.sentTier = outboundTierOf(this.#thread.view, slot);
    const epoch = this.#isGivenAway(held) ? ANY_EPOCH : this.#map.hostOf(sector).epoch;
    const fault = this.#writeMessage(block, id, slot, epoch);
    if (fault !== undefined) {
      this.#held.deadLetter(id, slot, fault);
      return false;
    }
    const type = this.#thread.view.custody.typeOf(slot);
    // Volatile messages are delivered at most once, so nothing tracks them after this.
    if ((frameFlags(type) & FrameFlag.VOLATILE) !== 0 && frameKind(type) !== FrameKind.ASK)
      this.#held.end(id, slot);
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
    for (const [id, held] of [...this.#held.inCustody].reverse()) {
      const { slot, name, isTaken } = held;
      const target = custody.targetOf(slot);
      const priority = Frame.priority(custody.words, slot + SLOT_FRAME);
      const channel = `${custody.sourceOf(slot)} ${target} ${priority}`;
      if (name === null) {
        if (overtaken.has(channel) && isResent(this.#thread.view, held))
          this.#held.deadLetter(id, slot, DeadLetterCode.OVERTAKEN);
      } else if (!isTaken && this.durable?.isDisowned(name) === true) {
        if (isFixedRow(topology, target)) overtaken.add(channel);
        this.#held.end(id, slot);
      }
    }
  }

  /**
   * Called when this node was declared dead. Other nodes may have finished its durable messages, so those are held back
   * until the journal's replication has caught up. Their senders' other messages wait with them, to stay in order.
   */
  withhold(): void {
    if (this.#unwritten === undefined) return;
    const { custody } = this.#thread.view;
    const durable = this.#held.inCustody.filter(({ name }) => name !== null);
    const senders = new Set(durable.map(({ slot }) => custody.sourceOf(slot)));
    this.#unwritten.forgetMessages();
    for (const [id, held] of this.#held.inCustody) {
      const sender = custody.sourceOf(held.slot);
      if (!held.isUnwritten && !(senders.has(sender) && isResent(this.#thread.view, held)))
        continue;
      held.isUnwritten = this.#unwritten.keeps(id, sender, true);
      held.node = undefined;
    }
  }

  /** Ends these durable messages without delivering them, now or when they reach main. */
  discard(messages: readonly CutMessage[]): void {
    this.durable?.discard(messages);
    for (const { origin, sequence } of messages) {
      const held = this.#held.named(origin as number, sequence);
      if (held !== undefined) this.#held.end(held.id, held.slot);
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
    this.#queues.addProtocol(node, message);
    this.#ports.wanted(node);
  }

  /** A node is gone. Drops its queues and reroutes the messages held for it, except calls that could run twice. */
  onNodeGone(node: string): void {
    this.#queues.onNodeGone(node);
    this.inbound.early.onNodeGone(node);
    this.reports.onNodeGone(node);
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
    this.#held.sweep(nowMs);
    this.#repeats.sweep();
  }
}
