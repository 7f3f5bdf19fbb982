import type { ThreadContext } from "../../actors/thread/context.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { InLane } from "../../mailbox/lanes.ts";
import { SLOT_AUX, SLOT_FRAME } from "../../mailbox/layout.ts";
import { OPERATION_FLAGS, OperationFlag } from "../../mailbox/operation-frame.ts";
import { type FrameMemory, FULL } from "../../mailbox/ring.ts";
import { operationBytes } from "./sector-operation.ts";
import { progressWords, SectorProgress } from "./sector-progress.ts";

/** The custody slots of sector parts: each holds the operation's frame, followed by its agents' progress. */
export class OperationSlots {
  readonly #thread: ThreadContext;

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  /** Copies the frame into custody with space for the progress after it; FULL if it does not fit. */
  take(ring: FrameMemory, word: number, end: number, lane: InLane): number {
    const { custody, topology } = this.#thread.view;
    const length = operationBytes(topology.agentsPerSector);
    const aligned = (length + 7) & ~7;
    const slot = custody.allocate(aligned + progressWords(topology.agentsPerSector) * 4, true);
    if (slot === FULL) return FULL;
    const count = (length + 3) >>> 2;
    for (let i = 0; i < count; i++) custody.words[slot + SLOT_FRAME + i] = ring.words[word + i];
    custody.describe(slot, Frame.target(ring.words, word), lane.id, end);
    custody.words[slot + SLOT_AUX] = SLOT_FRAME + (aligned >>> 2);
    Frame.setLength(custody.words, slot + SLOT_FRAME, length);
    const progress = this.#progressOf(slot);
    progress.clear();
    if ((ring.words[word + OPERATION_FLAGS] & OperationFlag.CARRIED) !== 0)
      progress.adopt(ring.words, word + (length >>> 2));
    return slot;
  }

  #progressOf(slot: number): SectorProgress {
    const { custody, topology } = this.#thread.view;
    const at = slot + custody.words[slot + SLOT_AUX];
    return new SectorProgress(custody.words, custody.doubles, at, topology.agentsPerSector);
  }

  /** On a replacement worker: counts the agent as failed, because this operation killed its worker too often. */
  exclude(slot: number, agent: number): void {
    const { topology } = this.#thread.view;
    this.#progressOf(slot).note(agent % topology.agentsPerSector, 0, this.#thread.counters.cycle);
  }

  /** On a replacement worker: discards the progress of an uncommitted cycle. */
  recover(slot: number, committedCycle: number): void {
    this.#progressOf(slot).recover(committedCycle);
  }
}
