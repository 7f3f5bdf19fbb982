import { FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { Hooks } from "../hooks.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { Gateway } from "./gateway.ts";

/** Receipts per frame; a commit may have several frames. */
const RECEIPTS_PER_FRAME = 128;

/** Batches the acknowledgements that main waits for. They are sent in the commit that finishes their messages. */
export class AckBatcher {
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  readonly #numbers = new Float64Array(RECEIPTS_PER_FRAME);
  readonly #words = new Int32Array(this.#numbers.buffer);
  #count = 0;

  constructor(thread: ThreadContext, outbox: Outbox) {
    this.#thread = thread;
    this.#outbox = outbox;
  }

  add(receipt: number): void {
    if (this.#count === RECEIPTS_PER_FRAME) this.write();
    this.#numbers[this.#count++] = receipt;
  }

  /** Called in each commit, before it is prepared. */
  write(): void {
    if (this.#count === 0) return;
    const { view } = this.#thread;
    const { orchestrator } = view.topology;
    this.#outbox.posts.postWords(FrameKind.RECEIPTS, orchestrator, 0, this.#words, this.#count * 2);
    this.#count = 0;
  }
}

/** Passes the receipts in the frame at `word` to main's gateway. */
export function readReceipts({ words, doubles }: FrameMemory, word: number, to: Gateway): void {
  const from = Frame.data(word) / 2;
  const end = from + Frame.payload(words, word) / 8;
  for (let at = from; at < end; at++) to.finished(doubles[at]);
}

/**
 * Acknowledges a finished message to main, if it has a receipt. This happens in the cycle that finishes the message, so
 * the two commit together.
 */
export function acknowledge(
  thread: ThreadContext,
  hooks: Pick<Hooks, "gateway">,
  ackBatcher: AckBatcher,
  slot: number,
): void {
  const { view } = thread;
  const { gateway } = hooks;
  const { words, doubles } = view.custody;
  const at = slot + SLOT_FRAME;
  if (!Frame.has(words, at, FrameFlag.RECEIPT)) return;
  const receipt = Frame.operation(doubles, at);
  if (gateway !== undefined) gateway.finished(receipt);
  else ackBatcher.add(receipt);
}
