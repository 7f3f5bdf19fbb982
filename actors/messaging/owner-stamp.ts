/** Children and members take rows that others have had. So a message for one carries a stamp, which says whom it is for. */
import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { ThreadView } from "../thread/memory.ts";

/**
 * The tag of the spawned child that the frame at `word` is for, or the member's ref, plus 1. It is 0 for a frame without one. A
 * child's message that was restored from a cut has none, and may have a number in the same field.
 */
export function ownerStampAt(words: Int32Array, doubles: Float64Array, word: number): number {
  if (Frame.has(words, word, FrameFlag.NUMBER)) return 0;
  return Frame.release(doubles, word);
}

/** Whether the message in `slot` was sent to a child or a member that has ended. Another may have its row by now. */
export function isForFormerOwner(view: ThreadView, slot: number, agent: number): boolean {
  const { spawnBase, tree } = view.topology;
  const members = tree?.members;
  if (agent < spawnBase && members === undefined) return false;
  const stamp = ownerStampAt(view.custody.words, view.custody.doubles, slot + SLOT_FRAME);
  if (agent < spawnBase) return members?.isForFormer(agent, stamp) === true;
  return stamp !== 0 && stamp - 1 !== view.registry.childTag[agent];
}
