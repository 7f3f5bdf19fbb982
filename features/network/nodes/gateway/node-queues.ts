import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { Fifo } from "../../../../mailbox/fifo.ts";
import { MessageBlock } from "../transport/message-block.ts";
import { NodeKind, type NodeMessage, sizeOf } from "../transport/node-message.ts";
import type { PendingAcks } from "./pending-acks.ts";

/** Maximum id ranges in one DONE message. */
const MAX_RUNS = 2_048;

const newQueue = (): Fifo<number> => new Fifo();

/** Appends the held message `id` for `node` to the block. Returns false if it has appended nothing. */
export type WriteHeld = (block: MessageBlock, node: string, id: number) => boolean;

/** What waits to be sent to each node: protocol messages, acknowledgements and agents' messages, which leave in that order. */
export class NodeQueues {
  readonly #pendingAcks: PendingAcks;
  readonly #write: WriteHeld;
  readonly #block = new MessageBlock();
  /** By node: ids of the messages not yet sent. */
  readonly #unsent = new Map<string, Fifo<number>>();
  /** By node: the other protocol messages to send, in order. */
  readonly #queued = new Map<string, NodeMessage[]>();

  constructor(pendingAcks: PendingAcks, write: WriteHeld) {
    this.#pendingAcks = pendingAcks;
    this.#write = write;
  }

  addProtocol(node: string, message: NodeMessage): void {
    getOrCreate(this.#queued, node, Array).push(message);
  }

  addHeld(node: string, id: number): void {
    getOrCreate(this.#unsent, node, newQueue).push(id);
  }

  /** Whether there is anything to send to a node. */
  has(node: string): boolean {
    const waiting = (this.#queued.get(node)?.length ?? 0) + (this.#unsent.get(node)?.length ?? 0);
    return waiting > 0 || this.#pendingAcks.has(node);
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
    while (unsent && unsent.length > 0 && written < capacity && size + block.length < bytes)
      if (this.#write(block, node, unsent.shift() as number)) written++;
    if (written > 0) out.push([NodeKind.MESSAGES, block.content]);
    return out;
  }

  /** Drops everything that waits for a node. */
  onNodeGone(node: string): void {
    this.#queued.delete(node);
    this.#pendingAcks.onNodeGone(node);
    this.#unsent.delete(node);
  }
}
