import {
  FRAME_BYTES,
  FRAME_CREATED_F64,
  FRAME_DATA,
  FRAME_DEADLINE_F64,
  FRAME_LENGTH,
  FRAME_OPERATION_F64,
  FRAME_PAYLOAD,
  FRAME_RELEASE_F64,
  FRAME_SEQUENCE_F64,
  FRAME_SOURCE,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameKind,
  frameFlags,
  frameKind,
} from "../../mailbox/frame.ts";
import { type Header, writeHeader } from "../../mailbox/header.ts";
import { Count, SLOT_FRAME, SlotState } from "../../mailbox/layout.ts";
import { FULL } from "../../mailbox/ring.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { AgentCell } from "../cell.ts";
import type { Hooks } from "../hooks.ts";
import { isDurable } from "./delivery-mode.ts";
import type { WaitingSend } from "./send-backlog.ts";

/** Largest share of a thread's custody for staged sends; the rest is for incoming messages. */
const MOST_OF_CUSTODY = 1 / 4;
/** Largest share of that for {@link isLastWord} frames; ending turns need the rest. */
const MOST_OF_WORDS = 1 / 2;

/**
 * Whether frames of this kind report a turn's outcome: answers, conflicts and receipts. The turn ends with the commit,
 * so they could not be produced again if they were lost.
 */
export function isLastWord(kind: number): boolean {
  return kind === FrameKind.ANSWER || kind === FrameKind.CONFLICT || kind === FrameKind.RECEIPTS;
}

/**
 * Saves a turn's waiting sends in custody. The turn can then commit in the cycle in which it returned, with all its
 * sends, whether or not they have gone out. A replacement worker continues sending them, and a cut includes them. What
 * the turn had already sent is not sent again.
 */
export class StagedSends {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #mostBytes: number;
  /** Bytes staged in custody now. */
  #bytes = 0;

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "journal">) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#mostBytes = thread.view.custody.bytes.length * MOST_OF_CUSTODY;
  }

  /**
   * Stages the waiting sends of an ending turn in the open cycle. Durable ones go to the journal together with the end
   * of the turn. False, with nothing staged, if they do not all fit in custody or in the journal.
   */
  stage(entries: readonly WaitingSend[], cell: AgentCell): boolean {
    const staged: WaitingSend[] = [];
    // Search backwards: they are among the newest entries.
    for (let i = entries.length - 1; i >= 0 && staged.length < cell.sendsLoose; i--) {
      const entry = entries[i];
      if (entry.sender !== cell || entry.slot !== 0) continue;
      if (!this.#allocate(entry)) return this.#unstage(staged);
      staged.push(entry);
    }
    const durable = staged.filter(({ header }) => isDurable(header)).map(({ length }) => length);
    const { journal } = this.#hooks;
    if (durable.length > 0 && (journal?.fault !== undefined || !journal?.hasRoomFor(durable)))
      return this.#unstage(staged);
    for (const entry of staged.toReversed()) this.#write(entry);
    cell.sendsLoose = 0;
    // Count them as sent, so that code that waits until everything sent is accepted waits for them too.
    this.#thread.counters.counts[Count.SENT] += staged.length;
    this.#thread.touch();
    return true;
  }

  /** Stages an {@link isLastWord} frame in the open cycle. If it does not fit, it waits only in this heap. */
  keep(entry: WaitingSend): void {
    if (!this.#allocate(entry, MOST_OF_WORDS)) return;
    this.#write(entry);
    this.#thread.counters.counts[Count.SENT]++;
  }

  #allocate(entry: WaitingSend, share = 1): boolean {
    const bytes = FRAME_BYTES + entry.length;
    const { custody } = this.#thread.view;
    const isOver = this.#bytes + bytes > this.#mostBytes * share;
    const slot = isOver ? FULL : custody.allocate(bytes, true);
    if (slot === FULL) return false;
    entry.slot = slot;
    this.#bytes += bytes;
    return true;
  }

  /** Frees slots that were never stamped, so no other thread has seen them. */
  #unstage(staged: readonly WaitingSend[]): false {
    for (const entry of staged) {
      this.#thread.view.custody.free(entry.slot);
      this.#bytes -= FRAME_BYTES + entry.length;
      entry.slot = 0;
    }
    return false;
  }

  #write({ header, bytes, length, slot }: WaitingSend): void {
    const { view, counters, codec } = this.#thread;
    const { journal } = this.#hooks;
    const { custody } = view;
    if (isDurable(header)) {
      codec.adopt(bytes, length);
      if (journal?.accept(header, codec, length) !== true)
        throw new Error(`no room in the journal's ring: length=${length}`);
    }
    const at = slot + SLOT_FRAME;
    writeHeader(custody.words, custody.doubles, at, FRAME_BYTES + length, header);
    custody.bytes.set(bytes.subarray(0, length), (at + FRAME_DATA) * 4);
    custody.describe(slot, header.target, -1, 0);
    custody.stamp(slot, SlotState.OUTGOING, counters.cycle);
  }

  /** Releases a send that has left the backlog, whether or not it was sent. */
  release(entry: WaitingSend): void {
    const { slot, sender, length } = entry;
    if (slot === 0) {
      if (sender !== undefined) sender.sendsLoose--;
      return;
    }
    this.#bytes -= FRAME_BYTES + length;
    const { view, counters } = this.#thread;
    // Undo the count from staging: a send that went out was counted again.
    counters.counts[Count.SENT]--;
    view.custody.endOutgoing(slot, counters.cycle);
    this.#thread.giveBack(slot);
  }

  /** Takes over a dead thread's staged send. Its asker died with that thread, so there is no wait edge to settle. */
  adopt(slot: number): { readonly header: Header; readonly bytes: Uint8Array } {
    const { words, doubles, bytes } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const double = (field: number): number => doubles[(at >>> 1) + field];
    const type = words[at + FRAME_TYPE];
    const from = (at + FRAME_DATA) * 4;
    // Use the frame's length: a trace context may follow the payload.
    const end = at * 4 + words[at + FRAME_LENGTH];
    this.#bytes += FRAME_BYTES + end - from;
    const header: Header = {
      kind: frameKind(type),
      // The whole byte, because an answer keeps its state there.
      priority: (type >>> 8) & 0xff,
      flags: frameFlags(type),
      target: words[at + FRAME_TARGET],
      source: words[at + FRAME_SOURCE],
      operation: double(FRAME_OPERATION_F64),
      sequence: double(FRAME_SEQUENCE_F64),
      createdMs: double(FRAME_CREATED_F64),
      deadlineMs: double(FRAME_DEADLINE_F64),
      release: double(FRAME_RELEASE_F64),
      payload: words[at + FRAME_PAYLOAD],
      hash: 0,
    };
    return { header, bytes: bytes.slice(from, end) };
  }
}
