import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { inlineNumberAt } from "../../mailbox/header.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { AuthorizedMessage } from "../../mailbox/values/authorized-message.ts";
import type { SharedPayloads } from "../sending/shared-payloads.ts";
import type { ThreadContext } from "../thread/context.ts";

/** Decodes the messages of frames, on a lane or in custody. */
export class PayloadReader {
  readonly #thread: ThreadContext;
  readonly #payloads: SharedPayloads;

  constructor(thread: ThreadContext, payloads: SharedPayloads) {
    this.#thread = thread;
    this.#payloads = payloads;
  }

  /** Decodes the message of a slot in this thread's custody. Throws if the bytes are not valid msgpack. */
  decodeSlot(slot: number): unknown {
    const { custody } = this.#thread.view;
    return this.decodeAt(custody.words, custody.bytes, slot + SLOT_FRAME);
  }

  /** Decodes the message of the frame at `word`, without any capability wrapper. */
  decodeAt(words: Int32Array, bytes: Uint8Array, word: number): unknown {
    return AuthorizedMessage.contentOf(this.decodeWhole(words, bytes, word));
  }

  /** Like {@link decodeAt}, but keeps an {@link AuthorizedMessage} wrapper with its capabilities and token. */
  decodeWhole(words: Int32Array, bytes: Uint8Array, word: number): unknown {
    const flags = Frame.flags(words, word);
    if ((flags & FrameFlag.NOTHING) !== 0) return undefined;
    if ((flags & FrameFlag.NUMBER) !== 0) return inlineNumberAt(words, word);
    if ((flags & FrameFlag.REFERENCE) !== 0) return this.#payloads.messageAt(words, word);
    return this.#thread.codec.decode(words, bytes, Frame.data(word), Frame.payload(words, word));
  }
}
