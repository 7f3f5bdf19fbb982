import { sectorOf } from "../../coordination/topology.ts";
import {
  FRAME_BYTES,
  FRAME_DATA,
  FRAME_LENGTH,
  FRAME_PAYLOAD,
  FRAME_SEQUENCE_F64,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameFlag,
  FrameKind,
} from "../../mailbox/frame.ts";
import { DeadLetterCode } from "../dispatch/dead-letter-code.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import { FramePlacer } from "../dispatch/frame-placer.ts";
import { emptyHeader, type Header } from "../dispatch/header.ts";
import { type DurableArrivals, durableNameAt } from "./durable-arrivals.ts";
import type { LaneQueue } from "./lane-queue.ts";
import { MessageBlock } from "./message-block.ts";
import { nameOf } from "./node-message.ts";
import type { OwedEnds } from "./owed-ends.ts";
import type { SectorMap } from "./sector-map.ts";

interface ArrivalPorts {
  readonly dispatcher: Dispatcher;
  readonly map: SectorMap;
  readonly lanes: LaneQueue;
  /** Undefined without a journal. */
  readonly durable: DurableArrivals | undefined;
  readonly owed: OwedEnds;
  /** Calls back once the server has what is on this node's disk now. */
  readonly whenCopied: (then: () => void) => void;
  /** A message is not for this node. */
  readonly back: (node: string, id: number) => void;
}

/** Blocks that are kept for the next time that messages wait for room. */
const SPARE_BLOCKS = 8;

/** Messages that follow each other in a block and wait for room: from `word` on, up to `behind` or the block's end. */
interface WaitingRun {
  readonly block: MessageBlock;
  word: number | undefined;
  behind: number | undefined;
}

/** Messages of other nodes on their way to the threads of their agents. */
export class MessageArrivals {
  readonly #ports: ArrivalPorts;
  readonly #frames: FramePlacer;
  readonly #header: Header = emptyHeader();
  /** By node that messages have come from: its place, by which traces know it. */
  readonly #places = new Map<string, number>();
  #block = new MessageBlock();
  /** A block that has waited is old: to be rid of it, V8 would look through the whole heap. */
  readonly #spare: MessageBlock[] = [];
  /** The last of those that wait. */
  #run: WaitingRun | undefined;

  constructor(ports: ArrivalPorts) {
    this.#ports = ports;
    this.#frames = new FramePlacer(ports.dispatcher);
  }

  /** By the number under which a trace has the node that a message came from. */
  nodeAt(place: number): string | undefined {
    const found = [...this.#places].findLast(([, other]) => other === place);
    return found && nameOf(found[0]);
  }

  /** The inverse of {@link nodeAt}; 0 for a node that nothing came from. */
  placeOf(node: string): number {
    return [...this.#places].findLast(([key]) => nameOf(key) === node)?.[1] ?? 0;
  }

  /** Takes a block of them; `offsetMs` is the clock of the node less ours. */
  take(node: string, messages: Uint8Array, offsetMs: number): void {
    const { dispatcher, lanes } = this.#ports;
    const block = this.#block;
    block.read(messages);
    const { rows } = dispatcher.view.topology;
    for (let word = block.first; word !== undefined; word = block.next(word)) {
      const fault = block.faultAt(word, rows);
      if (fault !== undefined) {
        dispatcher.ports.log.error({ node, fault }, "messages of a node that make no sense");
        break;
      }
      this.#take(node, block, word, offsetMs);
    }
    if (!lanes.isEmpty) this.#leaveToWaiting(block);
  }

  /** Whoever waits for room reads on in this block: it is used again behind the last of them. */
  #leaveToWaiting(block: MessageBlock): void {
    this.#block = this.#spare.pop() ?? new MessageBlock();
    this.#ports.lanes.place(() => {
      if (this.#spare.length < SPARE_BLOCKS) this.#spare.push(block);
      return true;
    });
  }

  #take(node: string, block: MessageBlock, word: number, offsetMs: number): void {
    const { dispatcher, map, lanes, durable, owed, back } = this.#ports;
    if (block.words[word + FRAME_PAYLOAD] > dispatcher.plan.maxPayloadBytes) {
      this.#takeLong(node, block, word, offsetMs);
      return;
    }
    const sector = sectorOf(dispatcher.view.topology, block.words[word + FRAME_TARGET]);
    // A higher epoch says that the sector is another's by now: this node will hear of it.
    const isOurs =
      sector >= 0 && map.isHere(sector) && block.epochAt(word) <= map.hostOf(sector).epoch;
    const name = durableNameAt(block, word);
    const id = block.idAt(word);
    if (!isOurs || (name !== null && durable?.isFailing === true)) back(node, id);
    else if (name !== null && durable !== undefined)
      this.#promise(durable, owed.add(node, id, false), block, word, offsetMs);
    else if (!lanes.isEmpty || !this.#place(node, block, word, offsetMs))
      this.#placeLater(node, block, word, offsetMs);
  }

  #promise(
    durable: DurableArrivals,
    number: number,
    block: MessageBlock,
    word: number,
    offsetMs: number,
  ): void {
    const { owed, whenCopied } = this.#ports;
    durable.take(block, word, offsetMs, () => whenCopied(() => owed.finish(number)));
  }

  /** No more wait than other nodes hold until they hear of its end. */
  #placeLater(node: string, block: MessageBlock, word: number, offsetMs: number): void {
    const last = this.#run;
    if (last?.block === block && last.behind === word) {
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

  /** False while some of it are left. */
  #placeRun(node: string, run: WaitingRun, offsetMs: number): boolean {
    for (; run.word !== undefined && run.word !== run.behind; run.word = run.block.next(run.word))
      if (!this.#place(node, run.block, run.word, offsetMs)) return false;
    return true;
  }

  /**
   * With its keys a message may be longer than any lane or custody takes. As its sender had it, by shapes, it is not:
   * unless the table of this node is full of others. Then it is a dead letter here.
   */
  #takeLong(node: string, block: MessageBlock, word: number, offsetMs: number): void {
    const { dispatcher, owed } = this.#ports;
    const { codec, plan, burials } = dispatcher;
    const body = block.bodyAt(word);
    const keyed = block.words[word + FRAME_PAYLOAD];
    const length = codec.encode(codec.decodeBytes(body.subarray(0, keyed)));
    if (length > plan.maxPayloadBytes) {
      this.#read(block, word, offsetMs);
      this.#header.payload = length;
      burials.buryUnsent(this.#header, length, DeadLetterCode.UNDECODABLE);
      owed.finish(owed.add(node, block.idAt(word), false));
      return;
    }
    const short = new MessageBlock();
    const to = short.add(block.idAt(word), block.epochAt(word), block.words[word + FRAME_TYPE]);
    short.words.set(block.words.subarray(word, word + FRAME_DATA), to);
    short.addBody(codec, 0, length, body.subarray(keyed));
    this.#take(node, short, to, offsetMs);
  }

  #place(node: string, block: MessageBlock, word: number, offsetMs: number): boolean {
    const { owed } = this.#ports;
    const isTell = this.#read(block, word, offsetMs);
    block.frame = word;
    const length = block.words[word + FRAME_LENGTH] - FRAME_BYTES;
    if (!this.#frames.place(this.#header, length, block)) return false;
    owed.add(node, block.idAt(word), !isTell);
    const { kind } = this.#header;
    if (kind === FrameKind.TELL || kind === FrameKind.ASK)
      this.#trace(node, block.doubles[(word >>> 1) + FRAME_SEQUENCE_F64]);
    return true;
  }

  /** Fills the header as the agent's thread is to have it; true for a message that nobody has to answer. */
  #read(block: MessageBlock, word: number, offsetMs: number): boolean {
    const { dispatcher, owed } = this.#ports;
    const header = this.#header;
    block.describe(word, offsetMs, header);
    const isTell = header.kind === FrameKind.TELL || header.kind === FrameKind.SIGNAL;
    if (isTell) header.flags |= FrameFlag.RECEIPT;
    header.operation = owed.next;
    header.sequence = dispatcher.outbox.nextSequence();
    return isTell;
  }

  /** Remembers where the message has come from, which is what brought it about here. */
  #trace(node: string, cause: number): void {
    let place = this.#places.get(node);
    if (place === undefined) {
      place = -1 - this.#places.size;
      this.#places.set(node, place);
    }
    const { dispatcher } = this.#ports;
    const { sequence, source, target, createdMs } = this.#header;
    const lamport = ++dispatcher.lamport;
    dispatcher.view.traces.note(sequence, source, target, lamport, createdMs, cause, source, place);
  }
}
