/**
 * Notes that an open turn keeps in custody, for its repeat on a replaced worker. They are in no cut and no journal. Each
 * has a slot with the state RESOURCE, whose frame holds:
 *
 *   type   target             sequence            hash   source    release   payload
 *   NOTE   the message's slot the message's rank  topic  subject   id        bytes
 */
import type { Custody } from "./custody.ts";
import { FRAME_BYTES } from "./frame.ts";
import * as Frame from "./frame-fields.ts";
import { NOTE_TYPE, SLOT_FRAME, SlotState } from "./layout.ts";
import { FULL } from "./ring.ts";

/** A message in custody. Its rank tells it from a later message in the same slot. */
export interface NotedMessage {
  readonly slot: number;
  readonly rank: number;
}

/** What a note says. Its writer defines the three numbers; only `id` may exceed 32 bits. */
export interface TurnNote {
  readonly topic: number;
  readonly subject: number;
  readonly id: number;
  readonly bytes: Uint8Array;
}

/** Stores a note as of `cycle` (0: immediately). Returns its slot, or FULL. */
export function keepNote(
  custody: Custody,
  message: NotedMessage,
  { topic, subject, id, bytes }: TurnNote,
  cycle: number,
): number {
  const slot = custody.allocate(FRAME_BYTES + bytes.length, false);
  if (slot === FULL) return FULL;
  const at = slot + SLOT_FRAME;
  const { words, doubles } = custody;
  Frame.setType(words, at, NOTE_TYPE);
  Frame.setTarget(words, at, message.slot);
  Frame.setSequence(doubles, at, message.rank);
  Frame.setHash(words, at, topic);
  Frame.setSource(words, at, subject);
  Frame.setRelease(doubles, at, id);
  Frame.setPayload(words, at, bytes.length);
  custody.bytes.set(bytes, Frame.dataByte(at));
  custody.describe(slot, 0, -1, 0);
  custody.stamp(slot, SlotState.RESOURCE, cycle);
  return slot;
}

/** Replaces the bytes of the note in `slot` with as many others. */
export function rewriteNote(custody: Custody, slot: number, bytes: Uint8Array): void {
  custody.bytes.set(bytes, Frame.dataByte(slot + SLOT_FRAME));
}

/** A copy of the note in `slot`. */
export function noteIn({ words, doubles, bytes }: Custody, slot: number): TurnNote {
  const at = slot + SLOT_FRAME;
  const from = Frame.dataByte(at);
  return {
    topic: Frame.hash(words, at),
    subject: Frame.source(words, at),
    id: Frame.release(doubles, at),
    bytes: bytes.slice(from, from + Frame.payload(words, at)),
  };
}

/** The message whose turn has written the note in `slot`. */
export function messageOfNote(custody: Custody, slot: number): NotedMessage {
  return { slot: custody.targetOf(slot), rank: custody.sequenceOf(slot) };
}

/** Whether the message still waits or runs. */
export function isUnfinished(custody: Custody, { slot, rank }: NotedMessage): boolean {
  return custody.state(slot) === SlotState.QUEUED && custody.rankOf(slot) === rank;
}
