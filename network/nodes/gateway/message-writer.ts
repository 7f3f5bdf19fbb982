import { DeadLetterCode } from "../../../actors/messaging/dead-letter-code.ts";
import type { PayloadReader } from "../../../actors/messaging/payload-reader.ts";
import type { ThreadContext } from "../../../actors/thread/context.ts";
import {
  FRAME_CREATED_F64,
  FRAME_DATA,
  FRAME_DEADLINE_F64,
  FRAME_LENGTH,
  FRAME_OPERATION_F64,
  FRAME_PAYLOAD,
  FRAME_RELEASE_F64,
  FRAME_SEQUENCE_F64,
  FRAME_SOURCE,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameFlag,
  frameFlags,
  frameKind,
  framePriority,
  frameType,
} from "../../../mailbox/frame.ts";
import { SLOT_FRAME } from "../../../mailbox/layout.ts";
import { bytesOfOwnName } from "../../../mailbox/origin-id.ts";
import { PayloadCodec } from "../../../mailbox/payload.ts";
import type { FrameMemory } from "../../../mailbox/ring.ts";
import type { MessageBlock } from "../transport/message-block.ts";
import { CARRIED, MAX_MESSAGE_BYTES } from "../transport/node-message.ts";

/** Flags of a message without payload bytes. */
const EMPTY = FrameFlag.NOTHING | FrameFlag.NUMBER;

/** Encodes messages in main's custody so that any node can read them. */
export class MessageWriter {
  readonly #thread: ThreadContext;
  readonly #payloadReader: PayloadReader;
  readonly #wire = PayloadCodec.forwarding();

  constructor(thread: ThreadContext, payloadReader: PayloadReader) {
    this.#thread = thread;
    this.#payloadReader = payloadReader;
  }

  /**
   * Appends the message in a slot to the block, with its inter-node id and its sector's epoch. Returns undefined on
   * success, or the {@link DeadLetterCode} that says why it cannot be sent.
   */
  write(block: MessageBlock, id: number, slot: number, epoch: number): number | undefined {
    const { nowMs, view } = this.#thread;
    const { custody } = view;
    const at = slot + SLOT_FRAME;
    const { words, doubles } = custody;
    const type = words[at + FRAME_TYPE];
    const deadlineMs = doubles[(at >>> 1) + FRAME_DEADLINE_F64];
    if (deadlineMs !== 0 && deadlineMs <= nowMs) return DeadLetterCode.EXPIRED;
    const flags = frameFlags(type);
    const isKeyed = (flags & FrameFlag.KEYED) !== 0;
    let payload = 0;
    try {
      if (isKeyed) payload = words[at + FRAME_PAYLOAD];
      else if ((flags & EMPTY) === 0)
        payload = this.#wire.encode(this.#payloadReader.decodeAt(words, custody.bytes, at));
    } catch {
      return DeadLetterCode.UNDECODABLE;
    }
    if (payload > MAX_MESSAGE_BYTES) return DeadLetterCode.UNDECODABLE;
    const trail = this.#trailAt(custody, at, flags);
    const carried = (flags & (CARRIED | FrameFlag.DURABLE)) | FrameFlag.NAMED;
    const word = block.add(id, epoch, frameType(frameKind(type), framePriority(type), carried));
    const to = word >>> 1;
    const from = at >>> 1;
    block.words[word + FRAME_TARGET] = words[at + FRAME_TARGET];
    // Children are known only on their own node, so name the agent that they belong to. Without a sender, their
    // messages would pass for the mesh owner's, and their asks would get no answer.
    block.words[word + FRAME_SOURCE] = view.routes.homeOf(words[at + FRAME_SOURCE]);
    block.doubles[to + FRAME_OPERATION_F64] = doubles[from + FRAME_OPERATION_F64];
    block.doubles[to + FRAME_SEQUENCE_F64] = doubles[from + FRAME_SEQUENCE_F64];
    block.doubles[to + FRAME_CREATED_F64] = doubles[from + FRAME_CREATED_F64];
    block.doubles[to + FRAME_DEADLINE_F64] = deadlineMs;
    block.doubles[to + FRAME_RELEASE_F64] = doubles[from + FRAME_RELEASE_F64];
    if (isKeyed) block.addBody(custody, at + FRAME_DATA, payload, trail);
    else block.addBody(this.#wire, 0, payload, trail);
    return undefined;
  }

  /** The bytes after the payload: the digests of the turn's sends, and the message's first name. */
  #trailAt(memory: FrameMemory, word: number, flags: number): Uint8Array {
    if ((flags & FrameFlag.NAMED) === 0) return bytesOfOwnName(memory, word);
    const { words, bytes } = memory;
    const end = word * 4 + words[word + FRAME_LENGTH];
    return bytes.subarray((word + FRAME_DATA) * 4 + words[word + FRAME_PAYLOAD], end);
  }
}
