import { requestWrite } from "../../actors/thread/journal-memory.ts";
import { FRAME_BYTES } from "../../mailbox/frame.ts";
import {
  ENTRY_BYTES,
  ENTRY_ITEM_BYTES,
  EntryKind,
  entryRoom,
  fillItems,
  HANDED_OVER,
  OF_MARKED,
  writeEntry,
} from "../../mailbox/journal-entry.ts";
import { FULL, type Ring } from "../../mailbox/ring.ts";

/** Maximum messages per DONE entry, and outcomes per OUTCOMES entry. */
const ITEMS_AN_ENTRY = 1024;
/** Cells that a SENT may take, padding included. */
const SENT_CELLS = 2;
/** Cells that are kept for the entry which says that a flush is incomplete. */
const FLUSH_CELLS = 1;

/**
 * Hands out the space of a thread's journal ring. A cycle cannot wait for the writer once its turns have run, so this keeps the
 * ends and outcomes that the cycle still has to write, and counts their space as taken.
 */
export class RingSpace {
  /** The open cycle requests a write. */
  isUrgent = false;
  readonly #ring: Ring;
  readonly #control: Int32Array;
  /** Twice the cells of the largest state: padding may take as much again. */
  readonly #spareCells: number;
  /** Messages handled in the open cycle: origin, sequence, … */
  #handled: number[] = [];
  /** Messages that were handed over to another node in the open cycle. */
  #handedOver: number[] = [];
  /**
   * Operation, agent, outcome, … that are not in the ring yet. A turn runs only while all of them fit, so its outcome
   * commits with it. Those without a turn, such as a whole sector's at T, may have to wait for space. It begins as
   * an array of doubles, because a change of its kind would discard the optimized code of every turn.
   */
  #outcomes: number[] = [0.5].slice(1);
  /** Messages of open turns for which a SENT entry may follow in the open cycle. */
  #expected = 0;
  #expectedOutcomes = 0;

  constructor(ring: Ring, control: Int32Array, maxPayloadBytes: number) {
    this.#ring = ring;
    this.#control = control;
    this.#spareCells = 2 * cellsOf(ENTRY_BYTES + maxPayloadBytes);
  }

  /** True if the ring has space for the end of a durable turn, whatever the size of its state. */
  get hasRoom(): boolean {
    return this.#fits(this.#spareCells);
  }

  get isHalfFull(): boolean {
    return (
      2 * (this.freeCells() - this.#spareCells) <
      cellsOf(this.#ring.capacityBytes) - this.#spareCells
    );
  }

  /** True if messages with these payload lengths, bytes, would all be accepted. */
  hasRoomFor(lengths: readonly number[]): boolean {
    let cells = this.#spareCells;
    let longest = 0;
    for (const length of lengths) {
      cells += cellsOf(FRAME_BYTES + length) + SENT_CELLS;
      longest = Math.max(longest, length);
    }
    // The ring wraps at most once, and a later claim still allows for its own padding.
    const padding = Math.min(lengths.length, 2) * cellsOf(FRAME_BYTES + longest);
    return this.#fits(cells + padding);
  }

  /** Whether an entry of this length, bytes, fits besides the spare cells. If not, the caller will wait for the writer. */
  hasRoomForEntry(length: number): boolean {
    return this.#fits(this.#spareCells + 2 * cellsOf(length));
  }

  /** Like {@link hasRoomForEntry}, for a message and the SENT entry that may follow it. */
  hasRoomForMessage(length: number): boolean {
    return this.#fits(this.#spareCells + 2 * cellsOf(length) + SENT_CELLS);
  }

  /** Like {@link hasRoomForEntry}, but requests no write if it does not fit. */
  hasRoomForFlush(length: number): boolean {
    return this.freeCells() >= this.#spareCells + 2 * cellsOf(length);
  }

  /** Whether this many cells are free. If not, the caller will wait for the writer. */
  #fits(cells: number): boolean {
    if (this.freeCells() >= cells) return true;
    this.requestWrite();
    this.isUrgent = true;
    return false;
  }

  /** Cells that are free when what the open cycle still has to write is written. */
  freeCells(): number {
    const messages = (this.#handled.length + this.#handedOver.length) / 2;
    const items = messages + this.#outcomes.length / 3 + this.#expectedOutcomes;
    const ends = cellsOf(items * ENTRY_ITEM_BYTES) * 2 + 6 + FLUSH_CELLS;
    return this.#ring.freeCells - ends - this.#expected * SENT_CELLS;
  }

  /** Claims space for an entry of durable work. Returns its first word, or FULL. */
  claim(bytes: number): number {
    this.isUrgent = true;
    return this.#ring.tryClaim(bytes);
  }

  /** Asks the writer for a write, unless the ring is on disk. */
  requestWrite(): void {
    if (this.#ring.tail !== this.#ring.synced) requestWrite(this.#control);
  }

  /** A turn has handled a durable message. */
  addHandled(origin: number, sequence: number): void {
    this.#handled.push(origin, sequence);
  }

  /** Another node has become responsible for a durable message. */
  addHandedOver(origin: number, sequence: number): void {
    this.#handedOver.push(origin, sequence);
  }

  addOutcome(operation: number, agent: number, outcome: number): void {
    this.#outcomes.push(operation, agent, outcome);
  }

  /** Whether outcomes are not in the ring yet. */
  get hasOutcomes(): boolean {
    return this.#outcomes.length > 0;
  }

  /** Reserves space for one more SENT entry in the open cycle. */
  expectSent(): void {
    this.#expected++;
  }

  /** Reserves space for this many outcomes. */
  expectOutcomes(count: number): void {
    this.#expectedOutcomes = count;
  }

  /** Before the commit: writes the ends and outcomes for which space was reserved. */
  writeReserved(): void {
    this.#expected = 0;
    this.writeItems(EntryKind.DONE, this.#handled, 2, false);
    this.writeHandedOver();
    this.writeItems(EntryKind.OUTCOMES, this.#outcomes, 3, false);
    if (this.#outcomes.length > 0) this.#ring.wantRoom();
  }

  writeHandedOver(): void {
    this.writeItems(EntryKind.DONE, this.#handedOver, 2, false, HANDED_OVER);
  }

  /** Writes a list of items; with `mayWait`, those that do not fit stay in the list. */
  writeItems(kind: number, list: number[], stride: number, mayWait: boolean, detail = 0): void {
    if (list.length === 0) return;
    let next = 0;
    let most = ITEMS_AN_ENTRY;
    while (next < list.length) {
      const count = Math.min(most, (list.length - next) / stride);
      const length = ENTRY_BYTES + count * ENTRY_ITEM_BYTES;
      if (mayWait && !this.hasRoomForEntry(length)) break;
      const endsEvents = kind === EntryKind.DONE && detail === OF_MARKED;
      const isDurable = kind !== EntryKind.OUTCOMES && !endsEvents;
      // Outcomes take what is left, apart from the cells that end a flush.
      const isTooLong = !isDurable && this.#ring.freeCells < 2 * cellsOf(length) + FLUSH_CELLS;
      const word = isTooLong ? FULL : isDurable ? this.claim(length) : this.#ring.tryClaim(length);
      if (word === FULL) {
        if (mayWait) break;
        if (kind === EntryKind.OUTCOMES) {
          most = count >> 1;
          if (most > 0) continue;
          break;
        }
        throw new Error(
          `no room in the journal's ring: items=${count} free=${this.#ring.freeCells}`,
        );
      }
      writeEntry(this.#ring.words, word, length, kind, count, detail);
      fillItems(this.#ring, word, list, next, stride);
      next += count * stride;
    }
    list.splice(0, next);
  }
}

/** The cells of the ring that an entry of this length takes, which is in bytes. */
export function cellsOf(length: number): number {
  return (entryRoom(length) + 63) >>> 6;
}
