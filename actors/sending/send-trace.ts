import { NOBODY } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { ThreadContext } from "../thread/context.ts";

/**
 * Records the thread's latest send in the causal trace, with its cause: the message in `slot` (0: none) whose turn
 * sends it.
 */
export function traceSend(
  thread: ThreadContext,
  source: number,
  target: number,
  slot: number,
): void {
  const { custody, placement, traces } = thread.view;
  const at = slot + SLOT_FRAME;
  const causedBy = slot === 0 ? NOBODY : Frame.source(custody.words, at);
  const cause = slot === 0 ? 0 : Frame.sequence(custody.doubles, at);
  const causedOn = causedBy < 0 ? 0 : placement[causedBy];
  const { sequence, nowMs } = thread;
  traces.note(sequence, source, target, ++thread.lamport, nowMs, cause, causedBy, causedOn);
}
