/** Stored dead letters as journal entries: the message's frame, and a DEAD entry that refers to it. */

import type { CutDeadLetter, CutMessage } from "../../base/api/mesh/cut.ts";
import { DEAD_LETTER_REASONS } from "../../base/api/mesh/dead-letter-reasons.ts";
import { FRAME_BYTES, FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import { writeHeader } from "../../mailbox/header.ts";
import {
  DEAD_BYTES,
  type DeadMark,
  entryMemory,
  entryRoom,
  writeDead,
} from "../../mailbox/journal-entry.ts";
import { bytesOfFirstName, FIRST_NAME_BYTES } from "../../mailbox/origin-id.ts";

/** The frame of the letter's message, in a new buffer. */
export function frameOfLetter(letter: CutDeadLetter): Uint8Array {
  return frameOfMessage({ ...letter, createdMs: letter.atMs }, 0);
}

/** What the frame of a durable message has. */
type Framed = Omit<CutDeadLetter, "reason" | "atMs"> & Pick<CutMessage, "createdMs" | "firstName">;

/** The ACCEPT entry of a durable message, in a new buffer. `deadlineMs` is a time of the mesh clock, or 0 for none. */
export function frameOfMessage(message: Framed, deadlineMs: number): Uint8Array {
  const { payload, target, sender, priority, origin, sequence, createdMs, firstName } = message;
  const body = payload !== undefined && "bytes" in payload ? payload.bytes : undefined;
  const length = body?.length ?? 0;
  const whole = FRAME_BYTES + length + (firstName === undefined ? 0 : FIRST_NAME_BYTES);
  const { words, doubles, bytes } = entryMemory(new ArrayBuffer(entryRoom(whole)));
  const form =
    payload === undefined ? FrameFlag.NOTHING : body === undefined ? FrameFlag.NUMBER : 0;
  writeHeader(words, doubles, 0, whole, {
    kind: FrameKind.TELL,
    priority,
    flags: FrameFlag.DURABLE | form | (firstName === undefined ? 0 : FrameFlag.NAMED),
    target,
    source: sender,
    operation: origin,
    sequence,
    createdMs,
    deadlineMs,
    release: payload !== undefined && "number" in payload ? payload.number : (message.stamp ?? 0),
    payload: length,
    hash: 0,
  });
  if (body !== undefined) bytes.set(body, FRAME_BYTES);
  if (firstName !== undefined) bytes.set(bytesOfFirstName(firstName), FRAME_BYTES + length);
  return bytes;
}

/** The contents of the letter's DEAD entry. */
export function markOfLetter({ origin, sequence, reason, atMs }: CutDeadLetter): DeadMark {
  return { origin, sequence, code: DEAD_LETTER_REASONS.indexOf(reason), atMs };
}

/** Both entries of a letter, for a journal that does not have it yet. */
export function entriesOfLetter(letter: CutDeadLetter): Uint8Array[] {
  const dead = entryMemory(new ArrayBuffer(DEAD_BYTES));
  writeDead(dead, 0, markOfLetter(letter));
  return [frameOfLetter(letter), dead.bytes];
}
