import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { FrameFlag, FrameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { firstNameAt } from "../../../../mailbox/origin-id.ts";
import { MessageBlock } from "../transport/message-block.ts";
import type { WaitingMessage } from "./send-order.ts";

/** A message from `node`, whose clock is `offsetMs` ahead, in the frame at `word`. */
export interface EarlyMessage {
  readonly node: string;
  readonly block: MessageBlock;
  readonly word: number;
  readonly offsetMs: number;
}

interface SectorMessages {
  block: MessageBlock;
  messages: EarlyMessage[];
  /** Number of messages that were dropped, and still take room in `block`. */
  dropped: number;
}

/**
 * Messages that other nodes have sent for a sector that has not started here yet. If they were returned, the messages
 * behind them would overtake them as soon as the sector starts. Their senders still have them, so the senders'
 * custody limits their size.
 */
export class EarlyMessages {
  /** The sectors whose lease this node has, and whose agents are about to start. */
  readonly arriving: Set<number> = new Set();
  readonly #sectors = new Map<number, SectorMessages>();
  /** By sector: one clock offset for each node, because a newer measurement could reorder that node's messages. */
  readonly #offsetsMs = new Map<number, Map<string, number>>();
  /** The sectors that have started, but whose worker still collects their calls, to sort them by time. */
  readonly #collecting = new Set<number>();

  get isEmpty(): boolean {
    return this.#sectors.size === 0;
  }

  /** Copies a message. */
  add(sector: number, { node, block: source, word, offsetMs }: EarlyMessage): void {
    const { block, messages } = getOrCreate(this.#sectors, sector, () => ({
      block: new MessageBlock(),
      messages: [],
      dropped: 0,
    }));
    messages.push({
      node,
      block,
      word: block.addCopy(source, word),
      offsetMs: this.#fixedOffset(sector, node, offsetMs),
    });
  }

  #fixedOffset(sector: number, node: string, offsetMs: number): number {
    const offsetsMs = getOrCreate(this.#offsetsMs, sector, () => new Map<string, number>());
    return getOrCreate(offsetsMs, node, () => offsetMs);
  }

  /** Keeps the clock offsets of a sector's early messages for its later ones, until {@link endCollecting}. */
  beginCollecting(sector: number): void {
    this.#collecting.add(sector);
  }

  endCollecting(sector: number): void {
    if (this.#collecting.delete(sector)) this.#offsetsMs.delete(sector);
  }

  /** The clock offset to apply to a message from `node`, whose offset was last measured as `offsetMs`. */
  offsetFor(sector: number, node: string, offsetMs: number): number {
    return this.#collecting.has(sector) ? this.#fixedOffset(sector, node, offsetMs) : offsetMs;
  }

  /** Removes a sector's messages, and returns them in the order of their arrival. */
  take(sector: number, deliver: (message: EarlyMessage) => void): WaitingMessage[] {
    if (!this.#collecting.has(sector)) this.#offsetsMs.delete(sector);
    const found = this.#sectors.get(sector);
    if (found === undefined) return [];
    this.#sectors.delete(sector);
    return found.messages.map((message) => ({
      createdMs: createdMsOf(message),
      target: Frame.target(message.block.words, message.word),
      isDurable: Frame.has(message.block.words, message.word, FrameFlag.DURABLE),
      originId: () => firstNameAt(message.block, message.word),
      deliver: () => deliver(message),
    }));
  }

  /** Drops a node's messages. The node that takes over its journal sends the durable ones again. */
  onNodeGone(node: string): void {
    this.#drop((message) => message.node === node);
  }

  /** Drops the asks whose deadline has passed, because their senders no longer have them. */
  dropExpired(nowMs: number): void {
    this.#drop(({ block, word, offsetMs }) => {
      const deadlineMs = Frame.deadlineMs(block.doubles, word);
      const isAsk = Frame.kind(block.words, word) === FrameKind.ASK;
      return isAsk && deadlineMs !== 0 && deadlineMs - offsetMs <= nowMs;
    });
  }

  /** Removes the messages that match, and returns them in each sector's order. */
  takeWhere(matches: (message: EarlyMessage) => boolean): EarlyMessage[] {
    const taken = [...this.#sectors.values()].flatMap(({ messages }) => messages.filter(matches));
    this.#drop(matches);
    return taken;
  }

  #drop(matches: (message: EarlyMessage) => boolean): void {
    for (const sector of this.#sectors.values()) {
      const kept = sector.messages.filter((message) => !matches(message));
      sector.dropped += sector.messages.length - kept.length;
      sector.messages = kept;
      if (sector.dropped > kept.length) compact(sector);
    }
  }
}

function createdMsOf({ block, word, offsetMs }: EarlyMessage): number {
  return Frame.createdMs(block.doubles, word) - offsetMs;
}

function compact(sector: SectorMessages): void {
  const block = new MessageBlock();
  sector.messages = sector.messages.map((message) => ({
    ...message,
    block,
    word: block.addCopy(message.block, message.word),
  }));
  sector.block = block;
  sector.dropped = 0;
}
