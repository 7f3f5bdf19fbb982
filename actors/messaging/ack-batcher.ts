import { FRAME_DATA, FRAME_PAYLOAD, FrameKind } from "../../mailbox/frame.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import type { Gateway } from "./gateway.ts";

/** Receipts per frame; a commit may have several frames. */
const RECEIPTS_PER_FRAME = 128;

/** Batches the acknowledgements that main waits for. They are sent in the commit that finishes their messages. */
export class AckBatcher {
  readonly #dispatcher: Dispatcher;
  readonly #numbers = new Float64Array(RECEIPTS_PER_FRAME);
  readonly #words = new Int32Array(this.#numbers.buffer);
  #count = 0;

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
  }

  add(receipt: number): void {
    if (this.#count === RECEIPTS_PER_FRAME) this.write();
    this.#numbers[this.#count++] = receipt;
  }

  /** Called in each commit, before it is prepared. */
  write(): void {
    if (this.#count === 0) return;
    const { outbox, view } = this.#dispatcher;
    const { orchestrator } = view.topology;
    outbox.postWords(FrameKind.RECEIPTS, orchestrator, 0, this.#words, this.#count * 2);
    this.#count = 0;
  }
}

/** Passes the receipts in the frame at `word` to main's gateway. */
export function readReceipts({ words, doubles }: FrameMemory, word: number, to: Gateway): void {
  const from = (word + FRAME_DATA) / 2;
  const end = from + words[word + FRAME_PAYLOAD] / 8;
  for (let at = from; at < end; at++) to.finished(doubles[at]);
}
