import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { Header } from "../../mailbox/header.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import { AuthorizedMessage } from "../../mailbox/values/authorized-message.ts";
import type { PayloadCodec } from "../../mailbox/values/payload.ts";

/** Longest payload of a packed frame, bytes. */
const MAX_BYTES = 8192;
/** An entry is the agent, the answer's length in bytes or one of these, and then the answer in whole words. */
const NOTHING = -1;
const NUMBER = -2;
const HEAD_WORDS = 2;

// An entry need not be aligned for a double.
const double = new Float64Array(1);
const halves = new Int32Array(double.buffer);

/** Small READY answers to one operation, which share a RESPONSE frame. That frame's source is the orchestrator. */
export class PackedResponses {
  readonly words: Int32Array;
  readonly bytes: Uint8Array;
  /** Words in use. */
  length = 0;
  operation = 0;
  /** Half of the space, words: an entry takes at most that, and the frame is sent when it has that much. */
  readonly #half: number;

  constructor(maxPayloadBytes: number) {
    this.#half = Math.min(MAX_BYTES, maxPayloadBytes) >>> 3;
    this.words = new Int32Array(2 * this.#half);
    this.bytes = new Uint8Array(this.words.buffer);
  }

  /** It must be sent before the next {@link add}. */
  get isFull(): boolean {
    return this.length >= this.#half;
  }

  /** Adds the answer that is prepared in `header` and the codec's scratch buffer; false if it is too long. */
  add({ source, operation, flags, release, payload }: Header, codec: PayloadCodec): boolean {
    const isNumber = flags === FrameFlag.NUMBER;
    const count = HEAD_WORDS + (isNumber ? 2 : (payload + 3) >>> 2);
    if (count > this.#half) return false;
    const { words, length: at } = this;
    words[at] = source;
    words[at + 1] = isNumber ? NUMBER : flags === FrameFlag.NOTHING ? NOTHING : payload;
    if (isNumber) {
      double[0] = release;
      words[at + HEAD_WORDS] = halves[0];
      words[at + HEAD_WORDS + 1] = halves[1];
    } else if (payload > 0) codec.copyTo(this, at + HEAD_WORDS, payload);
    this.operation = operation;
    this.length += count;
    return true;
  }
}

/** Decodes each answer of the packed frame at `word`. */
export function readResponses(
  { words, bytes }: FrameMemory,
  word: number,
  codec: PayloadCodec,
  onAnswer: (agent: number, value: unknown) => void,
): void {
  const end = Frame.data(word) + Frame.payload(words, word) / 4;
  for (let at = Frame.data(word); at < end;) {
    const agent = words[at];
    const length = words[at + 1];
    at += HEAD_WORDS;
    if (length === NOTHING) onAnswer(agent, undefined);
    else if (length === NUMBER) {
      halves[0] = words[at++];
      halves[1] = words[at++];
      onAnswer(agent, double[0]);
    } else {
      onAnswer(agent, AuthorizedMessage.contentOf(codec.decode(words, bytes, at, length)));
      at += (length + 3) >>> 2;
    }
  }
}
