import {
  CUSTODY_CHUNK_BYTES,
  SLOT_AUX,
  SLOT_DEATHS,
  SLOT_HEADER_BYTES,
  SLOT_LANE,
  SLOT_ORDER_F64,
  SLOT_OWNER,
  SLOT_POSITION,
  SLOT_STAMP_F64,
  SlotState,
} from "./layout.ts";
import { CHUNK_WORDS, Slabs, tableBytes } from "./slabs.ts";

/** Longest frame that a slot can hold, bytes. */
export const MAX_CUSTODY_FRAME_BYTES: number = CUSTODY_CHUNK_BYTES - SLOT_HEADER_BYTES;

/** Bytes of shared memory for a custody that holds `capacityBytes` of slots, rounded up to whole chunks. */
export function custodyBytes(capacityBytes: number): number {
  const chunks = Math.max(4, Math.ceil(capacityBytes / CUSTODY_CHUNK_BYTES));
  return tableBytes(chunks) + chunks * CUSTODY_CHUNK_BYTES;
}

/**
 * Shared memory for messages between acceptance and completion. Only its thread writes it; a successor of
 * that thread reads it.
 *
 * **A duty cycle is a transaction.** Whatever a cycle does (ends turns, sends to agents of its own thread,
 * takes checkpoints) it stamps with its number, and one store of that number into the control block commits
 * it all. {@link recover} puts back what a dead thread did in a cycle it did not commit: done messages wait
 * again, messages it sent never were, older checkpoints count. So a turn has its effects once, wherever in
 * it the thread dies. What a cycle frees is reused only after its commit.
 */
export class Custody {
  readonly words: Int32Array;
  readonly doubles: Float64Array;
  readonly bytes: Uint8Array;
  readonly #slabs: Slabs;
  #rank = 1;

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory);
    this.doubles = new Float64Array(memory);
    this.bytes = new Uint8Array(memory);
    this.#slabs = new Slabs(this);
  }

  /**
   * A free slot for a frame of `frameBytes`: its word, or FULL. Its stamp is still FREE: the caller writes
   * the frame and then stamps it. `urgent` may use the reserve.
   */
  allocate(frameBytes: number, urgent: boolean): number {
    if (frameBytes > MAX_CUSTODY_FRAME_BYTES) {
      throw new RangeError(
        `no slot is as long as this frame: frameBytes=${frameBytes}, at most ${MAX_CUSTODY_FRAME_BYTES}`,
      );
    }
    return this.#slabs.take(frameBytes + SLOT_HEADER_BYTES, urgent);
  }

  /** Gives a slot back. Only after the cycle that ended its use was committed. */
  free(slot: number): void {
    this.doubles[(slot >>> 1) + SLOT_STAMP_F64] = SlotState.FREE;
    this.#slabs.free(slot);
  }

  /** How much of the memory a slot takes. */
  wordsOf(slot: number): number {
    return this.#slabs.wordsOf(slot);
  }

  /** Whether messages, with `more` to come, take less than this share of what agents' `states` leave; in words. */
  hasShareLeft(share: number, states: number, more: number): boolean {
    const { usedWords, chunks } = this.#slabs;
    return usedWords - states + more < share * (chunks * CHUNK_WORDS - states);
  }

  /** One store: the slot has `state` as soon as `cycle` is committed; at once when `cycle` is 0. */
  stamp(slot: number, state: number, cycle: number): void {
    const at = (slot >>> 1) + SLOT_STAMP_F64;
    const sentInThisCycle =
      state === SlotState.DONE && this.doubles[at] === cycle * 8 + SlotState.QUEUED;
    // Sent and done in one cycle: committed or not, a successor must not see it. Were it to wait again,
    // it would be there twice, for its sender's turn is run again too.
    this.doubles[at] = sentInThisCycle ? SlotState.DONE : cycle * 8 + state;
  }

  /** In `cycle` an outgoing message went, or was given up; of one that was put here in it a successor sees nothing. */
  endOutgoing(slot: number, cycle: number): void {
    const at = (slot >>> 1) + SLOT_STAMP_F64;
    const isNew = this.doubles[at] === cycle * 8 + SlotState.OUTGOING;
    this.doubles[at] = (isNew ? 0 : cycle * 8) + SlotState.GONE;
  }

  /** Fills in the header of a new message or checkpoint: where it came from and its rank. */
  describe(slot: number, owner: number, lane: number, position: number): void {
    const words = this.words;
    words[slot + SLOT_DEATHS] = 0;
    words[slot + SLOT_LANE] = lane;
    words[slot + SLOT_POSITION] = position;
    words[slot + SLOT_OWNER] = owner;
    words[slot + SLOT_AUX] = 0;
    this.doubles[(slot >>> 1) + SLOT_ORDER_F64] = this.#rank++;
  }

  /** Rank that the next message gets. */
  get nextRank(): number {
    return this.#rank;
  }

  /** Continues the ranks of a predecessor. */
  set nextRank(rank: number) {
    this.#rank = Math.max(this.#rank, rank);
  }

  state(slot: number): number {
    return this.doubles[(slot >>> 1) + SLOT_STAMP_F64] % 8;
  }

  /** Bytes of slots in use, rounded up to whole chunks. */
  get usedBytes(): number {
    return this.#slabs.usedChunks * CUSTODY_CHUNK_BYTES;
  }

  /**
   * Takes over from a dead thread whose last committed cycle is given: frees what is not in use and reports
   * what survives, messages in their order of acceptance.
   */
  recover(committedCycle: number): RecoveredSlots {
    const found = nothingFound();
    this.#slabs.inherit();
    this.#slabs.forEach((slot) => {
      if (!this.#recoverSlot(slot, committedCycle, found)) this.free(slot);
    });
    this.#sort(found);
    const { messages } = found;
    if (messages.length > 0) this.nextRank = this.rankOf(messages[messages.length - 1]) + 1;
    return found;
  }

  /**
   * What {@link recover} would report, with nothing changed: for another thread, while the owner stands still
   * between two cycles. Of a payload that somebody still refers to too.
   */
  survey(committedCycle: number): RecoveredSlots {
    const found = nothingFound();
    this.#slabs.forEach((slot) => {
      const state = this.#survivesAs(slot, committedCycle);
      if (state === SlotState.QUEUED) found.messages.push(slot);
      else if (state === SlotState.PAYLOAD) found.payloads.push(slot);
      else if (state === SlotState.BELONGING) found.belongings.push(slot);
      else if (state === SlotState.OUTGOING) found.outgoing.push(slot);
      else if (state === SlotState.CHECKPOINT) this.#keepNewest(slot, found.checkpoints);
    });
    this.#sort(found);
    return found;
  }

  #sort({ messages, belongings, outgoing }: FoundSlots): void {
    outgoing.sort((a, b) => this.rankOf(a) - this.rankOf(b));
    messages.sort((a, b) => this.rankOf(a) - this.rankOf(b));
    belongings.sort((a, b) => this.rankOf(a) - this.rankOf(b));
  }

  /** False when the slot is free, or was never committed. */
  #recoverSlot(slot: number, committed: number, found: FoundSlots): boolean {
    switch (this.#survivesAs(slot, committed)) {
      case SlotState.QUEUED:
        if (this.state(slot) === SlotState.DONE) this.stamp(slot, SlotState.QUEUED, 0);
        found.messages.push(slot);
        return true;
      case SlotState.PAYLOAD:
        found.payloads.push(slot);
        return true;
      case SlotState.BELONGING:
        found.belongings.push(slot);
        return true;
      case SlotState.OUTGOING:
        if (this.state(slot) === SlotState.GONE) this.stamp(slot, SlotState.OUTGOING, 0);
        found.outgoing.push(slot);
        return true;
      case SlotState.CHECKPOINT: {
        const older = this.#keepNewest(slot, found.checkpoints);
        if (older === slot) return false;
        if (older !== undefined) this.free(older);
        return true;
      }
      default:
        return false;
    }
  }

  /** What a slot is as of the last committed cycle; FREE when it is nothing. */
  #survivesAs(slot: number, committed: number): number {
    const stamp = this.doubles[(slot >>> 1) + SLOT_STAMP_F64];
    const state = stamp % 8;
    const happened = Math.floor(stamp / 8) <= committed;
    if (state === SlotState.DONE) return happened ? SlotState.FREE : SlotState.QUEUED;
    if (state === SlotState.GONE) return happened ? SlotState.FREE : SlotState.OUTGOING;
    if (!happened) return SlotState.FREE;
    if (state === SlotState.PAYLOAD && Atomics.load(this.words, slot + SLOT_AUX) <= 0)
      return SlotState.FREE;
    return state;
  }

  /** Notes a checkpoint, or the one that stands for its owner: returns which of the two no longer counts. */
  #keepNewest(slot: number, checkpoints: Map<number, number>): number | undefined {
    const owner = this.words[slot + SLOT_OWNER];
    const rival = checkpoints.get(owner);
    if (rival !== undefined && this.#isNewer(rival, slot)) return slot;
    checkpoints.set(owner, slot);
    return rival;
  }

  /** Of two of one cycle, the one described last. */
  #isNewer(slot: number, other: number): boolean {
    const stamp = this.doubles[(slot >>> 1) + SLOT_STAMP_F64];
    const otherStamp = this.doubles[(other >>> 1) + SLOT_STAMP_F64];
    return stamp > otherStamp || (stamp === otherStamp && this.rankOf(slot) > this.rankOf(other));
  }

  /** Rank of a message in the order of acceptance. */
  rankOf(slot: number): number {
    return this.doubles[(slot >>> 1) + SLOT_ORDER_F64];
  }
}

/** What a successor finds. */
export interface RecoveredSlots {
  /** Messages to be delivered again, oldest first. */
  readonly messages: readonly number[];
  /** Payloads that others still refer to. */
  readonly payloads: readonly number[];
  /** The newest committed checkpoint by agent. */
  readonly checkpoints: ReadonlyMap<number, number>;
  /** What agents had besides when their mesh stood still, in the order in which it was kept. */
  readonly belongings: readonly number[];
  /** Messages that wait for room on their way out, oldest first. */
  readonly outgoing: readonly number[];
}

interface FoundSlots extends RecoveredSlots {
  readonly messages: number[];
  readonly payloads: number[];
  readonly checkpoints: Map<number, number>;
  readonly belongings: number[];
  readonly outgoing: number[];
}

function nothingFound(): FoundSlots {
  return { messages: [], payloads: [], checkpoints: new Map(), belongings: [], outgoing: [] };
}
