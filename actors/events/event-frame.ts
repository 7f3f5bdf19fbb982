/**
 * An event of `ctx.emit` has one form on a lane, in the journal and in the backlog: its EVENT frame. There `operation` is its
 * origin in the journal, or 0 if the journal lacks it, `release` is its agent's sector plus one, and `deadlineMs` is the number
 * of listeners that the app had when it was emitted.
 */
import type { CutEvent } from "../../base/api/mesh/cut.ts";
import { embargoUntil, endOfEmbargo, MAX_AHEAD_MS, NO_EMBARGO } from "../../mailbox/embargo.ts";
import { FRAME_BYTES, FrameFlag, FrameKind, NOBODY } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { writeHeader } from "../../mailbox/header.ts";
import { entryMemory, entryRoom, type MessageName } from "../../mailbox/journal-entry.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";

/** The sector of an event that stays on its node, because its agent does not run there. */
export const NO_SECTOR = -1;

/** The sector that the event at `word` moves with, from 0, or {@link NO_SECTOR}. */
export function sectorOfEvent({ doubles }: FrameMemory, word: number): number {
  return Frame.release(doubles, word) - 1;
}

/** The number of listeners that the app had when the event at `word` was emitted. */
export function listenersOfEvent({ doubles }: FrameMemory, word: number): number {
  return Frame.deadlineMs(doubles, word);
}

/** Writes {@link listenersOfEvent}. */
export function setListenersOfEvent({ doubles }: FrameMemory, word: number, count: number): void {
  Frame.setDeadlineMs(doubles, word, count);
}

/** The `release` of an event of this sector. */
export function sectorField(sector: number): number {
  return sector + 1;
}

/** The bytes of the frame at `word`, as a view. */
export function bytesOfFrame({ words, bytes }: FrameMemory, word: number): Uint8Array {
  return bytes.subarray(4 * word, 4 * word + Frame.length(words, word));
}

/** The event at `word`, with a copy of its bytes. `nowMs` is a time of the clock that the frame has. */
export function cutEventAt(memory: FrameMemory, word: number, nowMs: number): CutEvent {
  const { words, doubles, bytes } = memory;
  const from = Frame.dataByte(word);
  const createdMs = Frame.createdMs(doubles, word);
  const embargo = Frame.hash(words, word);
  return {
    bytes: bytes.slice(from, from + Frame.payload(words, word)),
    sector: sectorOfEvent(memory, word),
    ageMs: nowMs - createdMs,
    heldMs: embargo === NO_EMBARGO ? 0 : Math.max(0, endOfEmbargo(embargo, createdMs) - nowMs),
    listeners: listenersOfEvent(memory, word),
  };
}

/** The frame of a repeated event, at word 0 of a new buffer. `nowMs` is a time of the mesh clock. */
export function frameOfEvent(event: CutEvent & MessageName, nowMs: number): FrameMemory {
  const { bytes, sector, ageMs, heldMs, listeners, origin, sequence } = event;
  const length = FRAME_BYTES + bytes.length;
  const memory = entryMemory(new ArrayBuffer(entryRoom(length)));
  const isHeld = heldMs > 0;
  writeHeader(memory.words, memory.doubles, 0, length, {
    kind: FrameKind.EVENT,
    priority: 1,
    flags: FrameFlag.REDELIVERED | (isHeld ? FrameFlag.OF_ACT : 0),
    target: 0,
    source: NOBODY,
    operation: origin,
    sequence,
    // An embargo is read relative to this time.
    createdMs: isHeld ? nowMs : nowMs - ageMs,
    deadlineMs: listeners,
    release: sectorField(sector),
    payload: bytes.length,
    hash: isHeld ? embargoUntil(nowMs + Math.min(heldMs, MAX_AHEAD_MS)) : NO_EMBARGO,
  });
  memory.bytes.set(bytes, FRAME_BYTES);
  return memory;
}
