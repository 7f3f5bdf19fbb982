import type { Hooks } from "../../../../actors/hooks.ts";
import { FrameRouter } from "../../../../actors/sending/frame-router.ts";
import { FrameFlag, frameFlags, repeatFlagOf } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { emptyHeader, type Header, readHeader } from "../../../../mailbox/header.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { firstNameAt } from "../../../../mailbox/origin-id.ts";
import { broughtSendsAt } from "../../../../mailbox/sent-digests.ts";
import { durableNameAt, type InboundDurable } from "./inbound-durable.ts";
import type { RemoteRepliesParts } from "./remote-replies.ts";

/** Flags of a message whose completion must be reported. */
export const PROMISED: number = FrameFlag.RECEIPT | FrameFlag.DURABLE;
/** Flags that a message keeps when it returns to a local agent. */
const KEPT_FLAGS =
  FrameFlag.VOLATILE | FrameFlag.PROBE | FrameFlag.TASK | FrameFlag.REDELIVERED | PROMISED;

type ReturnParts = RemoteRepliesParts & { readonly hooks: Pick<Hooks, "inbox" | "journal"> };

/**
 * The result of delivering a held message locally: passed to its agent (`home`), a duplicate (`known`), no room yet
 * (`full`), or undecodable (`unreadable`).
 */
export type Returned = "home" | "known" | "full" | "unreadable";

/**
 * Returns a function that delivers the message in a slot of main's custody, as if from main, to an agent that has moved
 * from another node to this one. `durable` is undefined without a journal.
 */
export function messageReturns(
  { thread, hooks, payloadReader, outbox }: ReturnParts,
  durable: InboundDurable | undefined,
): (slot: number) => Returned {
  const header: Header = emptyHeader();
  const frames = new FrameRouter(thread, hooks);

  return function place(slot: number): Returned {
    if (durable?.promise(slot) === false) return "full";
    const { custody } = thread.view;
    const at = slot + SLOT_FRAME;
    const name = durableNameAt(custody, at);
    if (name !== null && durable?.isKnown(name) === true) return "known";
    readHeader(custody.words, custody.doubles, at, header);
    header.priority = Frame.priority(custody.words, at);
    // A durable message keeps its sequence number, which identifies it in the journal.
    if ((header.flags & FrameFlag.DURABLE) === 0) header.sequence = outbox.nextSequence();
    header.flags = header.release = header.payload = 0;
    let length: number;
    try {
      length = frames.encode(header, payloadReader.decodeAt(custody.words, custody.bytes, at));
    } catch {
      return "unreadable";
    }
    const type = Frame.type(custody.words, at);
    header.flags |= (frameFlags(type) & KEPT_FLAGS) | repeatFlagOf(type);
    const sent = broughtSendsAt(custody, at);
    length = frames.name(header, length, firstNameAt(custody, at), sent);
    if (!frames.place(header, length)) return "full";
    if (name !== null) durable?.markDispatched(name, header.target);
    // The agent's thread reports the completion. Main only forwards the message.
    Frame.clearFlags(custody.words, at, PROMISED);
    return "home";
  };
}
