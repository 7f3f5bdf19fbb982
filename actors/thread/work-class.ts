import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { WorkClass } from "../../mailbox/run-queue.ts";
import type { ThreadView } from "./memory.ts";

/** The class of a message in custody that is for one agent. What a background turn awaits is background too. */
export function workClassOf({ custody, registry }: ThreadView, slot: number): WorkClass {
  const { words } = custody;
  const at = slot + SLOT_FRAME;
  const isAwaited =
    Frame.kind(words, at) === FrameKind.ASK &&
    registry.turnClass[Frame.source(words, at)] !== WorkClass.BACKGROUND;
  return isAwaited ? WorkClass.FOREGROUND : WorkClass.BACKGROUND;
}
