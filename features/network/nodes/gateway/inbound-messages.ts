import type { Hooks } from "../../../../actors/hooks.ts";
import type { DeadLetterRouter } from "../../../../actors/messaging/dead-letter-router.ts";
import { DeadLetterCode } from "../../../../actors/sending/dead-letter-code.ts";
import { FrameRouter } from "../../../../actors/sending/frame-router.ts";
import type { Outbox } from "../../../../actors/sending/outbox.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { getOrCreate, setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { sectorOf } from "../../../../base/coordination/topology/topology.ts";
import { FRAME_BYTES, FrameFlag, FrameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { emptyHeader, type Header } from "../../../../mailbox/header.ts";
import { ANY_EPOCH, MessageBlock } from "../transport/message-block.ts";
import { nameOf } from "../transport/node-message.ts";
import { type EarlyMessage, EarlyMessages } from "./early-messages.ts";
import { isTransientTell } from "./held-message.ts";
import { durableNameAt, type InboundDurable } from "./inbound-durable.ts";
import type { LaneQueue } from "./lane-queue.ts";
import type { PendingAcks } from "./pending-acks.ts";
import type { SectorMap } from "./sector-map.ts";
import type { WaitingMessage } from "./send-order.ts";
import { SlewedOffset } from "./slewed-offset.ts";

interface ArrivalPorts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "inbox" | "journal">;
  readonly outbox: Outbox;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly map: SectorMap;
  readonly lanes: LaneQueue;
  /** Accepts the durable messages among the inbound ones; undefined without a journal. */
  readonly durable: InboundDurable | undefined;
  readonly owed: PendingAcks;
  /** Calls back once the server's copy of the journal has everything that is on this node's disk now. */
  readonly whenCopied: (then: () => void) => void;
  /** Sends a node's acknowledgements without the usual delay. */
  readonly sendAcks: (node: string) => void;
  /** Returns a message that is not for this node to its sender. */
  readonly back: (node: string, id: number) => void;
}

/** Nodes, and earlier lives of nodes, whose clock offsets are kept. */
const MAX_SOURCES = 1024;
/** Maximum blocks pooled for reuse when messages have to wait for capacity. */
const SPARE_BLOCKS = 8;
/** Time for a worker's successor to answer the control requests that were still on its lane, ms. */
const SUCCESSOR_MS = 1_000;

/** Consecutive messages in a block that wait for capacity: from `word` up to `behind` or the end of the block. */
interface WaitingRun {
  readonly block: MessageBlock;
  word: number | undefined;
  behind: number | undefined;
}

/** Delivers messages from other nodes to their agents' threads. */
export class InboundMessages {
  readonly early: EarlyMessages = new EarlyMessages();
  readonly #ports: ArrivalPorts;
  readonly #frames: FrameRouter;
  readonly #header: Header = emptyHeader();
  /** By source node: the number that identifies it in traces. */
  readonly #places = new Map<string, number>();
  /** By source node. */
  readonly #offsets = new Map<string, SlewedOffset>();
  #block = new MessageBlock();
  /** Pooled because a block that has waited is in the old generation, and freeing it needs a full collection. */
  readonly #spare: MessageBlock[] = [];
  /**
   * The most recently queued run of waiting messages. The next message joins it if it directly follows in the block
   * that is being read. Early messages never do, because they come from several nodes.
   */
  #run: WaitingRun | undefined;

  constructor(ports: ArrivalPorts) {
    this.#ports = ports;
    this.#frames = new FrameRouter(ports.thread, ports.hooks);
  }

  /** The name of the source node with this number in a trace. */
  nodeAt(place: number): string | undefined {
    const found = [...this.#places].findLast(([, other]) => other === place);
    return found && nameOf(found[0]);
  }

  /** The inverse of {@link nodeAt}; 0 for a node that has sent nothing. */
  placeOf(node: string): number {
    return [...this.#places].findLast(([key]) => nameOf(key) === node)?.[1] ?? 0;
  }

  /**
   * Call when a worker has been replaced. Control requests are not in custody, so those that the dead worker had read get no
   * answer. They are reported as finished, or both nodes would keep them for ever, and neither could stop gracefully.
   */
  onWorkerBack(worker: number): void {
    const { owed, thread } = this.#ports;
    const open = owed.numbersWhere(
      (each) => each.kind === FrameKind.CONTROL && each.thread === worker,
    );
    if (open.length === 0) return;
    const onTimer = (): void => {
      for (const number of open) owed.finish(number);
    };
    thread.wheel.schedule(thread.refreshClock() + SUCCESSOR_MS, { onTimer }, 0);
  }

  /**
   * Takes charge of the tells from a node that is about to leave, by reporting them as finished. If their agents move, they
   * then follow from here instead of going back to that node.
   */
  adoptTells(node: string): void {
    const isTell = ({ node: from, block, word }: EarlyMessage): boolean =>
      from === node && isTransientTell(Frame.type(block.words, word));
    for (const { block, word, offsetMs } of this.early.takeWhere(isTell))
      this.#placeInOrder(node, block, word, offsetMs);
    this.adoptPlacedTells(node);
  }

  /** Like {@link adoptTells}, but the tells for sectors that have yet to arrive stay their sender's. */
  adoptPlacedTells(node: string): void {
    const { owed } = this.#ports;
    const tells = owed.numbersWhere((each) => each.node === node && each.kind === FrameKind.TELL);
    for (const number of tells) owed.finish(number);
  }

  /** Accepts a block of messages. `offsetMs` is the sender's clock minus ours. */
  take(node: string, messages: Uint8Array, offsetMs: number): void {
    const { thread, lanes } = this.#ports;
    const block = this.#block;
    block.read(messages);
    const { rows } = thread.view.topology;
    const slewed = this.#offsets.get(node) ?? new SlewedOffset();
    if (!this.#offsets.has(node)) setNewest(this.#offsets, node, slewed, MAX_SOURCES);
    for (let word = block.first; word !== undefined; word = block.next(word)) {
      const fault = block.faultAt(word, rows);
      if (fault !== undefined) {
        thread.ports.log.error({ node, fault }, "received malformed messages from a node");
        break;
      }
      this.#take(node, block, word, slewed.next(offsetMs, Frame.createdMs(block.doubles, word)));
    }
    if (!lanes.isEmpty) this.#releaseAfterWaiting(block);
  }

  /** Waiting messages still read from this block, so it returns to the pool only after the last of them. */
  #releaseAfterWaiting(block: MessageBlock): void {
    this.#block = this.#spare.pop() ?? new MessageBlock();
    this.#ports.lanes.place(() => {
      if (this.#spare.length < SPARE_BLOCKS) this.#spare.push(block);
      return true;
    });
  }

  #take(node: string, block: MessageBlock, word: number, measuredOffsetMs: number): void {
    const { thread, map, durable, back } = this.#ports;
    if (Frame.payload(block.words, word) > thread.plan.maxPayloadBytes) {
      this.#takeLong(node, block, word, measuredOffsetMs);
      return;
    }
    const sector = sectorOf(thread.view.topology, Frame.target(block.words, word));
    const offsetMs = this.early.offsetFor(sector, node, measuredOffsetMs);
    // A higher epoch means that the sector has moved, and this node has not heard yet.
    const epoch = block.epochAt(word);
    const isOurs =
      sector >= 0 &&
      (epoch === ANY_EPOCH || (map.isHere(sector) && epoch <= map.hostOf(sector).epoch));
    if (!isOurs && this.#isEarly(sector, block, word)) {
      this.early.add(sector, { node, block, word, offsetMs });
      return;
    }
    const name = durableNameAt(block, word);
    const id = block.idAt(word);
    if (!isOurs || (name !== null && durable?.isFailing === true)) back(node, id);
    else if (name !== null && durable !== undefined)
      this.#acceptDurable(durable, node, block, word, offsetMs);
    else this.#placeInOrder(node, block, word, offsetMs);
  }

  #placeInOrder(node: string, block: MessageBlock, word: number, offsetMs: number): void {
    if (!this.#ports.lanes.isEmpty || !this.#place(node, block, word, offsetMs))
      this.#placeLater(node, block, word, offsetMs);
  }

  /** Whether the message is for an agent that is about to start here, and its sender keeps it meanwhile. */
  #isEarly(sector: number, block: MessageBlock, word: number): boolean {
    const { map } = this.#ports;
    const kind = Frame.kind(block.words, word);
    const isKept =
      kind === FrameKind.ASK ||
      (kind === FrameKind.TELL && !Frame.has(block.words, word, FrameFlag.VOLATILE));
    if (!isKept || sector < 0 || map.isHere(sector)) return false;
    return this.early.arriving.has(sector) || block.epochAt(word) > map.hostOf(sector).epoch;
  }

  /** Removes the early messages of a sector. Delivering one handles it as if it had just arrived. */
  takeEarly(sector: number): WaitingMessage[] {
    return this.early.take(sector, ({ node, block, word, offsetMs }) =>
      this.#take(node, block, word, offsetMs),
    );
  }

  #acceptDurable(
    durable: InboundDurable,
    node: string,
    block: MessageBlock,
    word: number,
    offsetMs: number,
  ): void {
    const { owed, whenCopied, sendAcks } = this.#ports;
    const number = owed.add(node, block.idAt(word), false);
    const acknowledge = (): void => {
      owed.finish(number);
      // A caller may be waiting; see `delivery-waits.ts`. The journal's batches already group these acknowledgements.
      sendAcks(node);
    };
    durable.take(block, word, offsetMs, () => whenCopied(acknowledge));
  }

  /** Queues a message until its lane has room. The queue is bounded: senders limit their unacknowledged messages. */
  #placeLater(node: string, block: MessageBlock, word: number, offsetMs: number): void {
    const last = this.#run;
    if (last?.block === block && last.behind === word && block === this.#block) {
      last.behind = block.next(word);
      return;
    }
    const run: WaitingRun = { block, word, behind: block.next(word) };
    this.#run = run;
    this.#ports.lanes.place(() => {
      if (!this.#placeRun(node, run, offsetMs)) return false;
      if (this.#run === run) this.#run = undefined;
      return true;
    });
  }

  /** Returns false if part of the run is still waiting. */
  #placeRun(node: string, run: WaitingRun, offsetMs: number): boolean {
    for (; run.word !== undefined && run.word !== run.behind; run.word = run.block.next(run.word))
      if (!this.#place(node, run.block, run.word, offsetMs)) return false;
    return true;
  }

  /**
   * Accepts a message that is too long for a lane or custody as it arrived. Between nodes, objects are encoded with
   * their keys spelled out. Re-encoded with shapes (ids that stand for lists of keys), as its sender had it, the
   * message fits unless this node's shape table is full. In that case it becomes a dead letter here.
   */
  #takeLong(node: string, block: MessageBlock, word: number, offsetMs: number): void {
    const { thread, deadLetterRouter, owed } = this.#ports;
    const { codec, plan } = thread;
    const body = block.bodyAt(word);
    const keyed = Frame.payload(block.words, word);
    const length = codec.encode(codec.decodeBytes(body.subarray(0, keyed)));
    if (length > plan.maxPayloadBytes) {
      this.#read(block, word, offsetMs);
      this.#header.payload = length;
      deadLetterRouter.deadLetterUnsent(this.#header, length, DeadLetterCode.UNDECODABLE);
      owed.finish(owed.add(node, block.idAt(word), false));
      return;
    }
    const short = new MessageBlock();
    const to = short.add(block.idAt(word), block.epochAt(word), Frame.type(block.words, word));
    short.words.set(block.words.subarray(word, Frame.data(word)), to);
    short.addBody(codec, 0, length, body.subarray(keyed));
    this.#take(node, short, to, offsetMs);
  }

  #place(node: string, block: MessageBlock, word: number, offsetMs: number): boolean {
    const { owed, thread } = this.#ports;
    const isTell = this.#read(block, word, offsetMs);
    block.frame = word;
    const length = Frame.length(block.words, word) - FRAME_BYTES;
    if (!this.#frames.place(this.#header, length, block)) return false;
    const { kind, flags, target } = this.#header;
    const isOfTurn = kind === FrameKind.ASK && (flags & FrameFlag.PROBE) === 0;
    owed.add(node, block.idAt(word), !isTell, isOfTurn, kind, thread.view.placement[target]);
    if (kind === FrameKind.TELL || kind === FrameKind.ASK)
      this.#trace(node, Frame.sequence(block.doubles, word));
    return true;
  }

  /** Fills the header for the agent's thread. Returns true if the message needs no answer. */
  #read(block: MessageBlock, word: number, offsetMs: number): boolean {
    const { outbox, owed } = this.#ports;
    const header = this.#header;
    block.describe(word, offsetMs, header);
    const isTell = header.kind === FrameKind.TELL || header.kind === FrameKind.SIGNAL;
    if (isTell) header.flags |= FrameFlag.RECEIPT;
    header.operation = owed.next;
    header.sequence = outbox.nextSequence();
    return isTell;
  }

  /** Records the message's source node and remote id as its cause in the local trace. */
  #trace(node: string, cause: number): void {
    const place = getOrCreate(this.#places, node, () => -1 - this.#places.size);
    const { thread } = this.#ports;
    const { sequence, source, target, createdMs } = this.#header;
    const lamport = ++thread.lamport;
    thread.view.traces.note(sequence, source, target, lamport, createdMs, cause, source, place);
  }
}
