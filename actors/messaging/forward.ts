import { FRAME_BYTES, FrameFlag, framePriority } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import { bytesOfFirstName, firstNameAt } from "../../mailbox/origin-id.ts";
import { FULL } from "../../mailbox/ring.ts";
import { bytesOfSends } from "../../mailbox/sent-digests.ts";
import type { Hooks } from "../hooks.ts";
import type { SendDeduplicator } from "../sending/send-deduplicator.ts";
import type { ThreadContext } from "../thread/context.ts";

const TRACED = FrameFlag.TRACED << 16;

const NAMED = FrameFlag.NAMED << 16;

/**
 * Forwards a message in custody to the thread that now hosts its target, and releases it here. False if the lane is
 * full.
 */
export function sendOn(
  thread: ThreadContext,
  hooks: Pick<Hooks, "cycle">,
  deduplicator: SendDeduplicator,
  slot: number,
): boolean {
  const { view, counters } = thread;
  const { words, bytes } = view.custody;
  const at = slot + SLOT_FRAME;
  const type = Frame.type(words, at);
  const threadId = view.placement[Frame.target(words, at)];
  const lane = (framePriority(type) === 3 ? view.lanes.urgentTo : view.lanes.bulkTo)[threadId];
  const trail = trailOf(thread, deduplicator, slot);
  const own =
    trail === undefined ? Frame.length(words, at) : FRAME_BYTES + Frame.payload(words, at);
  const length = own + (trail?.length ?? 0);
  const word = lane?.tryClaim(length) ?? FULL;
  if (lane === undefined || word === FULL) return false;
  const { draft } = lane;
  draft.bytes.set(bytes.subarray(at * 4, at * 4 + own), word * 4);
  if (trail !== undefined) {
    draft.bytes.set(trail, word * 4 + own);
    Frame.setLength(draft.words, word, length);
    Frame.setType(draft.words, word, (type & ~TRACED) | NAMED);
  }
  thread.dirty = true;
  counters.counts[Count.SENT]++;
  counters.counts[Count.HANDLED]++;
  // The next holder acknowledges the message and finishes it in the journal.
  Frame.clearFlags(words, at, FrameFlag.RECEIPT | FrameFlag.DURABLE);
  hooks.cycle.finish(slot, true);
  return true;
}

/** The trailer for a message whose turn was open here and had made durable sends: their digests and the origin id. */
function trailOf(
  thread: ThreadContext,
  deduplicator: SendDeduplicator,
  slot: number,
): Uint8Array | undefined {
  const { view, plan } = thread;
  const sent = deduplicator.sentDigestsOf(slot);
  if (sent.length === 0) return undefined;
  const { custody } = view;
  const room = plan.maxPayloadBytes - Frame.payload(custody.words, slot + SLOT_FRAME);
  const name = firstNameAt(custody, slot + SLOT_FRAME);
  return Buffer.concat([bytesOfSends(sent, room), bytesOfFirstName(name)]);
}
