import { takesCalls } from "../../../actors/sending/call-targets.ts";
import type { ThreadView } from "../../../actors/thread/memory.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../mailbox/layout.ts";

/** Whether the message in `slot` is from a sector's own timers: it wakes an agent for a due call, or to end an idle stream. */
export function isWakeMessage({ custody, topology }: ThreadView, slot: number): boolean {
  const target = custody.targetOf(slot);
  return (
    Frame.source(custody.words, slot + SLOT_FRAME) === target &&
    custody.kindOf(slot) === FrameKind.TELL &&
    takesCalls(topology, target)
  );
}
