import { FRAME_RELEASE_F64, FRAME_TYPE, FrameFlag, frameFlags } from "../../mailbox/frame.ts";

/**
 * The tag, plus 1, of the spawned child that the frame at `word` is for; 0 when it has none. A message restored from a
 * cut has none, and may have a number in the same field.
 */
export function childStampAt(words: Int32Array, doubles: Float64Array, word: number): number {
  if ((frameFlags(words[word + FRAME_TYPE]) & FrameFlag.NUMBER) !== 0) return 0;
  return doubles[(word >>> 1) + FRAME_RELEASE_F64];
}
