import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";

/**
 * The tag, plus 1, of the spawned child that the frame at `word` is for; 0 when it has none. A message restored from a
 * cut has none, and may have a number in the same field.
 */
export function childStampAt(words: Int32Array, doubles: Float64Array, word: number): number {
  if (Frame.has(words, word, FrameFlag.NUMBER)) return 0;
  return Frame.release(doubles, word);
}
