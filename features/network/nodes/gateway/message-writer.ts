import type { PayloadReader } from "../../../../actors/messaging/payload-reader.ts";
import { DeadLetterCode } from "../../../../actors/sending/dead-letter-code.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import {
  FrameFlag,
  frameFlags,
  frameKind,
  framePriority,
  frameType,
  repeatFlagOf,
} from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { bytesOfOwnName } from "../../../../mailbox/origin-id.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { outboundTierOf } from "../../../named/admission/call-tiers.ts";
import type { MessageBlock } from "../transport/message-block.ts";
import { CARRIED, MAX_MESSAGE_BYTES } from "../transport/node-message.ts";

/** Flags of a message without payload bytes. */
const EMPTY = FrameFlag.NOTHING | FrameFlag.NUMBER;

/** Appends a message in main's custody to a block for another node; see {@link messageWriter}. */
export type WriteMessage = (
  block: MessageBlock,
  id: number,
  slot: number,
  epoch: number,
) => number | undefined;

/** Encodes messages in main's custody so that any node can read them. */
export function messageWriter(thread: ThreadContext, payloadReader: PayloadReader): WriteMessage {
  const wire = PayloadCodec.forwarding();

  /**
   * Returns the bytes that follow the payload: digests of the messages that this message's turn has already sent, and
   * the identity (sender, sequence number, time) that the message had when it was first sent.
   */
  function trailAt(memory: FrameMemory, word: number, flags: number): Uint8Array {
    if ((flags & FrameFlag.NAMED) === 0) return bytesOfOwnName(memory, word);
    const { words, bytes } = memory;
    const end = word * 4 + Frame.length(words, word);
    return bytes.subarray(Frame.dataByte(word) + Frame.payload(words, word), end);
  }

  /**
   * Appends the message in a slot to the block, with its inter-node id and its sector's epoch. Returns undefined on
   * success, or the {@link DeadLetterCode} that says why it cannot be sent.
   */
  return function write(block, id, slot, epoch) {
    const { nowMs, view } = thread;
    const { custody } = view;
    const at = slot + SLOT_FRAME;
    const { words, doubles } = custody;
    const type = Frame.type(words, at);
    const deadlineMs = Frame.deadlineMs(doubles, at);
    if (deadlineMs !== 0 && deadlineMs <= nowMs) return DeadLetterCode.EXPIRED;
    const flags = frameFlags(type);
    const isKeyed = (flags & FrameFlag.KEYED) !== 0;
    let payload = 0;
    try {
      if (isKeyed) payload = Frame.payload(words, at);
      else if ((flags & EMPTY) === 0)
        payload = wire.encode(payloadReader.decodeAt(words, custody.bytes, at));
    } catch {
      return DeadLetterCode.UNDECODABLE;
    }
    if (payload > MAX_MESSAGE_BYTES) return DeadLetterCode.UNDECODABLE;
    const trail = trailAt(custody, at, flags);
    const carried = (flags & (CARRIED | FrameFlag.DURABLE)) | repeatFlagOf(type) | FrameFlag.NAMED;
    const word = block.add(id, epoch, frameType(frameKind(type), framePriority(type), carried));
    Frame.setTarget(block.words, word, Frame.target(words, at));
    // A spawned child is known only on its own node, so give the agent that it belongs to as the sender. Without a
    // sender, the child's messages would seem to come from the mesh's owner, and its asks would get no answer.
    Frame.setSource(block.words, word, view.routes.homeOf(Frame.source(words, at)));
    Frame.setOperation(block.doubles, word, Frame.operation(doubles, at));
    Frame.setSequence(block.doubles, word, Frame.sequence(doubles, at));
    Frame.setCreatedMs(block.doubles, word, Frame.createdMs(doubles, at));
    Frame.setDeadlineMs(block.doubles, word, deadlineMs);
    Frame.setRelease(
      block.doubles,
      word,
      Frame.release(doubles, at) || outboundTierOf(view, slot) + 1,
    );
    if (isKeyed) block.addBody(custody, Frame.data(at), payload, trail);
    else block.addBody(wire, 0, payload, trail);
    return undefined;
  };
}
