import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { FrameFlag, NOBODY } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import { addressIn } from "../thread/addresses.ts";
import type { ThreadContext } from "../thread/context.ts";

const UNDECODABLE = "events of ctx.emit were dropped, because they could not be decoded";

/** The event in the frame at `word`. Undefined if it cannot be decoded, which is logged. */
export function decodeEvent(
  { codec, view, drops }: ThreadContext,
  { words, bytes }: FrameMemory,
  word: number,
): EmittedEvent | undefined {
  try {
    const length = Frame.payload(words, word);
    const event = codec.decode(words, bytes, Frame.data(word), length) as EmittedEvent;
    return Frame.has(words, word, FrameFlag.REDELIVERED) ? { ...event, redelivered: true } : event;
  } catch {
    const source = Frame.source(words, word);
    drops.note(UNDECODABLE, source === NOBODY ? "the journal" : addressIn(view, source));
    return undefined;
  }
}
