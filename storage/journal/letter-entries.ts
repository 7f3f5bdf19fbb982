/** Stored dead letters as journal entries: the message's frame, and a DEAD entry that refers to it. */

import type { CutDeadLetter } from "../../api/mesh/cut.ts";
import { DEAD_LETTER_REASONS } from "../../api/mesh/dead-letter-reasons.ts";
import { FRAME_BYTES, FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import { writeHeader } from "../../mailbox/header.ts";
import {
  DEAD_BYTES,
  type DeadMark,
  entryMemory,
  entryRoom,
  writeDead,
} from "../../mailbox/journal-entry.ts";

/** The frame of the letter's message, in a new buffer. */
export function frameOfLetter(letter: CutDeadLetter): Uint8Array {
  const { payload, target, sender, priority, origin, sequence, atMs } = letter;
  const body = payload !== undefined && "bytes" in payload ? payload.bytes : undefined;
  const length = body?.length ?? 0;
  const { words, doubles, bytes } = entryMemory(new ArrayBuffer(entryRoom(FRAME_BYTES + length)));
  const form =
    payload === undefined ? FrameFlag.NOTHING : body === undefined ? FrameFlag.NUMBER : 0;
  writeHeader(words, doubles, 0, FRAME_BYTES + length, {
    kind: FrameKind.TELL,
    priority,
    flags: FrameFlag.DURABLE | form,
    target,
    source: sender,
    operation: origin,
    sequence,
    createdMs: atMs,
    deadlineMs: 0,
    release: payload !== undefined && "number" in payload ? payload.number : 0,
    payload: length,
    hash: 0,
  });
  if (body !== undefined) bytes.set(body, FRAME_BYTES);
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
