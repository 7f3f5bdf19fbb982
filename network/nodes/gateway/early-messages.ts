import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { MessageBlock } from "../transport/message-block.ts";

/** Maximum bytes of early messages for all sectors. Further ones go back to their senders, which resend them. */
const MAX_EARLY_BYTES = 64 * 1024 * 1024;

/** A message from `node`, whose clock is `offsetMs` ahead, in the frame at `word`. */
export interface EarlyMessage {
  readonly node: string;
  readonly block: MessageBlock;
  readonly word: number;
  readonly offsetMs: number;
}

/** A message that has waited for its sector to start. `createdMs` is by this node's clock. */
export interface WaitingMessage {
  readonly createdMs: number;
  deliver(): void;
}

interface SectorMessages {
  readonly block: MessageBlock;
  messages: EarlyMessage[];
  /** One clock offset for each node, because a newer measurement could reorder that node's messages. */
  readonly offsetsMs: Map<string, number>;
}

/**
 * Messages that other nodes have sent for a sector that has not started here yet. If they were returned, the messages
 * behind them would overtake them as soon as the sector starts. Their senders still have them.
 */
export class EarlyMessages {
  /** The sectors whose lease this node has, and whose agents are about to start. */
  readonly arriving: Set<number> = new Set();
  readonly #sectors = new Map<number, SectorMessages>();
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#sectors.size === 0;
  }

  /** Copies a message. Returns false at the limit. */
  add(sector: number, { node, block: source, word, offsetMs }: EarlyMessage): boolean {
    if (this.#bytes >= MAX_EARLY_BYTES) return false;
    const { block, messages, offsetsMs } = getOrCreate(this.#sectors, sector, () => ({
      block: new MessageBlock(),
      messages: [],
      offsetsMs: new Map(),
    }));
    const before = block.length;
    messages.push({
      node,
      block,
      word: block.addCopy(source, word),
      offsetMs: getOrCreate(offsetsMs, node, () => offsetMs),
    });
    this.#bytes += block.length - before;
    return true;
  }

  /** Removes a sector's messages, and returns them in the order of their arrival. */
  take(sector: number, deliver: (message: EarlyMessage) => void): WaitingMessage[] {
    const found = this.#sectors.get(sector);
    if (found === undefined) return [];
    this.#sectors.delete(sector);
    this.#bytes -= found.block.length;
    return found.messages.map((message) => ({
      createdMs: Frame.createdMs(message.block.doubles, message.word) - message.offsetMs,
      deliver: () => deliver(message),
    }));
  }

  /** Drops a node's messages. The node that takes over its journal sends the durable ones again. */
  onNodeGone(node: string): void {
    for (const sector of this.#sectors.values())
      sector.messages = sector.messages.filter((message) => message.node !== node);
  }
}
