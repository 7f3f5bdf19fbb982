import type { Hooks } from "../../../actors/hooks.ts";
import { FrameRouter } from "../../../actors/sending/frame-router.ts";
import { FrameFlag, frameFlags } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { emptyHeader, type Header, readHeader } from "../../../mailbox/header.ts";
import { SLOT_FRAME } from "../../../mailbox/layout.ts";
import { firstNameAt } from "../../../mailbox/origin-id.ts";
import type { FrameMemory } from "../../../mailbox/ring.ts";
import { broughtSendsAt } from "../../../mailbox/sent-digests.ts";
import { durableNameAt, type InboundDurable } from "./inbound-durable.ts";
import type { RemoteRepliesParts } from "./remote-replies.ts";

/** Flags of a message whose completion must be reported. */
export const PROMISED: number = FrameFlag.RECEIPT | FrameFlag.DURABLE;
/** Flags that a message keeps when it returns to a local agent. */
const KEPT_FLAGS = FrameFlag.VOLATILE | FrameFlag.PROBE | FrameFlag.REDELIVERED | PROMISED;

type ReturnParts = RemoteRepliesParts & { readonly hooks: Pick<Hooks, "inbox"> };

/** The result of a return: forwarded to its agent, already known, no room yet, or undecodable. */
export type Returned = "home" | "known" | "full" | "unreadable";

/** Delivers messages in main's custody to agents that have moved from another node to this one. */
export class MessageReturns {
  readonly #parts: ReturnParts;
  /** Undefined without a journal. */
  readonly #durable: InboundDurable | undefined;
  readonly #frames: FrameRouter;
  readonly #header: Header = emptyHeader();

  constructor(parts: ReturnParts, durable: InboundDurable | undefined) {
    this.#parts = parts;
    this.#durable = durable;
    this.#frames = new FrameRouter(parts.thread, parts.hooks);
  }

  /** Sends the message in a slot to its agent's thread, as if from main. */
  place(slot: number): Returned {
    if (this.#durable?.promise(slot) === false) return "full";
    const { thread, payloadReader } = this.#parts;
    const { custody } = thread.view;
    const at = slot + SLOT_FRAME;
    const name = durableNameAt(custody, at);
    if (name !== null && this.#durable?.isKnown(name) === true) return "known";
    const header = this.#headerAt(custody, at);
    let length: number;
    try {
      length = this.#frames.encode(
        header,
        payloadReader.decodeAt(custody.words, custody.bytes, at),
      );
    } catch {
      return "unreadable";
    }
    const type = Frame.type(custody.words, at);
    header.flags |= frameFlags(type) & KEPT_FLAGS;
    const sent = broughtSendsAt(custody, at);
    length = this.#frames.name(header, length, firstNameAt(custody, at), sent);
    if (!this.#frames.place(header, length)) return "full";
    if (name !== null) this.#durable?.markDispatched(name, header.target);
    // The agent's thread reports the completion. Main only forwards the message.
    Frame.clearFlags(custody.words, at, PROMISED);
    return "home";
  }

  #headerAt({ words, doubles }: FrameMemory, word: number): Header {
    const header = readHeader(words, doubles, word, this.#header);
    header.priority = Frame.priority(words, word);
    // A durable message keeps its sequence number, which identifies it in the journal.
    if ((header.flags & FrameFlag.DURABLE) === 0)
      header.sequence = this.#parts.outbox.nextSequence();
    header.flags = header.release = header.payload = 0;
    return header;
  }
}
