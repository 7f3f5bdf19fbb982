import { FRAME_BYTES, FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { type Header, readHeader, writeHeader } from "../../mailbox/header.ts";
import { Count, SLOT_FRAME, SlotState } from "../../mailbox/layout.ts";
import { FULL } from "../../mailbox/ring.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { WaitingSend } from "./send-backlog.ts";

/** Largest share of a thread's custody for staged replies. */
const MAX_OF_CUSTODY = 1 / 8;

/**
 * Whether frames of this kind report a turn's outcome: answers, events, conflicts and receipts. The turn ends with the commit,
 * so they could not be produced again if they were lost.
 */
export function isLastWord(kind: number): boolean {
  const { ANSWER, EVENT, CONFLICT, RECEIPTS } = FrameKind;
  return kind === ANSWER || kind === EVENT || kind === CONFLICT || kind === RECEIPTS;
}

/**
 * Keeps replies that wait for their lane or the disk in custody, so that they commit with their turn and a replacement
 * worker sends them.
 */
export class StagedReplies {
  readonly #thread: ThreadContext;
  readonly #mostBytes: number;
  /** Bytes staged in custody now. */
  #bytes = 0;

  constructor(thread: ThreadContext) {
    this.#thread = thread;
    this.#mostBytes = thread.view.custody.bytes.length * MAX_OF_CUSTODY;
  }

  /** Stages an {@link isLastWord} frame in the open cycle. If it does not fit, it waits only in this heap. */
  keep(entry: WaitingSend, mostBytes: number = this.#mostBytes): void {
    const { view, counters } = this.#thread;
    const { custody } = view;
    const { header, length } = entry;
    const bytes = FRAME_BYTES + length;
    const slot = this.#bytes + bytes > mostBytes ? FULL : custody.allocate(bytes, true);
    if (slot === FULL) return;
    entry.slot = slot;
    this.#bytes += bytes;
    const at = slot + SLOT_FRAME;
    writeHeader(custody.words, custody.doubles, at, bytes, header);
    // A number is in the header.
    if (length > 0) custody.bytes.set(entry.bytes.subarray(0, length), Frame.dataByte(at));
    custody.describe(slot, header.target, -1, 0);
    custody.stamp(slot, SlotState.OUTGOING, counters.cycle);
    // Counted as sent, so that code that waits until everything sent is accepted waits for it too.
    counters.counts[Count.SENT]++;
  }

  /** Releases a frame that has been sent. */
  release({ slot, length }: WaitingSend): void {
    if (slot === 0) return;
    this.#bytes -= FRAME_BYTES + length;
    const { view, counters } = this.#thread;
    counters.counts[Count.SENT]--;
    view.custody.endOutgoing(slot, counters.cycle);
    this.#thread.giveBack(slot);
  }

  /** Takes over a dead thread's staged reply. */
  adopt(slot: number): { readonly header: Header; readonly bytes: Uint8Array } {
    const { words, doubles, bytes } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const from = Frame.dataByte(at);
    // Use the frame's length: a trace context may follow the payload.
    const end = at * 4 + Frame.length(words, at);
    this.#bytes += FRAME_BYTES + end - from;
    const header = readHeader(words, doubles, at);
    if (header.kind !== FrameKind.EVENT) header.hash = 0;
    return { header, bytes: bytes.slice(from, end) };
  }
}
