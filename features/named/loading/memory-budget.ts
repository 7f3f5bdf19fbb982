import { shrinkHeap } from "../../../base/platform/heap.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import type { Activation } from "../activation.ts";

/** What the runtime keeps for an active agent besides its state, bytes. */
const AGENT_BYTES = 4 * 1024;
/** Additional memory of an agent that has a table of clients' results, to answer resends, bytes. */
const TICKETS_BYTES = 4 * 1024;
/**
 * A state is assumed to need this many times its encoded size: once as bytes, and once as objects or as an earlier
 * record that awaits garbage collection.
 */
const COPIES = 2;
/**
 * Share of the budget that is freed in addition to the excess. The agents are measured again only after growing by that
 * much.
 */
const SPARE_SHARE = 1 / 8;
/**
 * Force a garbage collection once unloaded states reach this share of the budget. Records are outside the heap, where
 * V8 would let over 100 MiB of garbage accumulate.
 */
const GARBAGE_SHARE = 1 / 4;
/** Runs that may wait for the journal or their suspension before no further agent is loaded. Each takes about 25 KiB. */
const MAX_WRITING_RUNS = 512;

/**
 * The size of an agent's state, bytes. A patched record has only the changes, so the tracked state's size counts too.
 */
const stateBytesOf = ({ record, tracked }: Activation): number =>
  Math.max(record?.length ?? 0, tracked?.size ?? 0);

/** The memory that an active agent is assumed to take, bytes. */
const weightOf = (activation: Activation): number =>
  AGENT_BYTES + (activation.tickets ? TICKETS_BYTES : 0) + COPIES * stateBytesOf(activation);

const totalWeight = (activations: readonly Activation[]): number =>
  activations.reduce((sum, activation) => sum + weightOf(activation), 0);

/**
 * Limits the memory of one worker's active agents. Only growth is reported to the budget. When the reported growth may
 * have used up the budget, all agents are measured ("weighed") again. So no running total can drift, and a call that
 * keeps its state's size costs nothing.
 */
export class MemoryBudget {
  readonly maxBytes: number;
  readonly #onSpent: () => void;
  /** Growth that may happen before the agents are weighed again, bytes. */
  #roomBytes: number;
  /** Total size of the states that were chosen for unloading since the last forced garbage collection, bytes. */
  #garbageBytes = 0;
  /** Memory of the commits that are waiting for the disk or the store, bytes. */
  #committingBytes = 0;
  #writingRuns = 0;
  #isExceeded = false;
  /**
   * True if too many agents are waiting to be saved before they unload, or if the agents have grown well past the
   * budget since they were last weighed.
   */
  #isUnloadingBehind = false;
  #backlog: Deferred<void> | undefined;

  /**
   * `onSpent` is called when the budget may be used up, and again at each further growth until {@link surplusOf} is
   * called.
   */
  constructor(maxBytes: number, onSpent: () => void) {
    this.maxBytes = maxBytes;
    this.#roomBytes = maxBytes;
    this.#onSpent = onSpent;
  }

  /**
   * Notes that an agent has been activated. The caller may be a client, so the memory for its results is counted too.
   */
  noteAgent(): void {
    this.#spend(AGENT_BYTES + TICKETS_BYTES);
  }

  /** Notes that an encoded state has grown by `bytes`, which may be negative. */
  noteGrowth(bytes: number): void {
    if (bytes > 0) this.#spend(COPIES * bytes);
  }

  /** Notes that the commit of a record of `bytes` has begun to wait, or with negative `bytes` that it has ended. */
  noteWaitingCommit(bytes: number): void {
    this.#committingBytes += COPIES * bytes;
    this.#updateBacklog();
  }

  /** Notes that a run has begun to wait for the journal or its suspension, or with −1 that it has stopped. */
  noteWritingRun(change: 1 | -1): void {
    this.#writingRuns += change;
    this.#updateBacklog();
  }

  /** The runs that {@link noteWritingRun} counts. */
  get writingRuns(): number {
    return this.#writingRuns;
  }

  #spend(bytes: number): void {
    this.#roomBytes -= bytes;
    if (this.#roomBytes >= 0) return;
    // Stop loading agents now if the excess is large, because one cycle can run thousands of turns before the next
    // weighing.
    this.#isUnloadingBehind ||= -this.#roomBytes > this.maxBytes * SPARE_SHARE;
    this.#updateBacklog();
    this.#onSpent();
  }

  /**
   * Weighs the agents, and returns those to unload: the least recently used ones for which `mayLeave` is true. Call
   * this again while {@link isExceeded} is true.
   */
  surplusOf(
    activations: Iterable<Activation>,
    mayLeave: (activation: Activation) => boolean,
  ): Activation[] {
    const all = [...activations];
    const staying = all.filter(({ isLeaving }) => !isLeaving);
    const spareBytes = this.maxBytes * SPARE_SHARE;
    const goalBytes = this.maxBytes - spareBytes;
    let bytes = totalWeight(staying);
    this.#isUnloadingBehind = totalWeight(all) - bytes > spareBytes;
    this.#updateBacklog();
    const idle = bytes > goalBytes ? staying.filter(mayLeave) : [];
    const surplus: Activation[] = [];
    for (const activation of idle.sort((a, b) => a.usedMs - b.usedMs)) {
      if (bytes <= goalBytes) break;
      surplus.push(activation);
      bytes -= weightOf(activation);
      this.#garbageBytes += stateBytesOf(activation);
    }
    if (this.#garbageBytes > this.maxBytes * GARBAGE_SHARE) {
      this.#garbageBytes = 0;
      void shrinkHeap();
    }
    this.#roomBytes = Math.max(spareBytes, this.maxBytes - bytes);
    this.#isExceeded = bytes > this.maxBytes;
    return surplus;
  }

  /** Whether twice as many agents like these would fit. It weighs them all. */
  hasRoomForTwice(activations: Iterable<Activation>): boolean {
    return 2 * totalWeight([...activations]) <= this.maxBytes;
  }

  /**
   * Whether the budget is still exceeded, by agents that could not be unloaded at the last weighing, or by a {@link
   * backlog}.
   */
  get isExceeded(): boolean {
    return this.#isExceeded || this.#backlog !== undefined;
  }

  /**
   * A promise while unloading or the disk is too far behind, and otherwise undefined. It resolves when they have caught
   * up, and no agent should be loaded until then. Running actions never cause a backlog, because they may be waiting
   * for an agent that is not loaded yet.
   */
  get backlog(): Promise<void> | undefined {
    return this.#backlog?.promise;
  }

  #updateBacklog(): void {
    const isDiskBehind =
      this.#committingBytes > this.maxBytes * SPARE_SHARE || this.#writingRuns > MAX_WRITING_RUNS;
    if (this.#isUnloadingBehind || isDiskBehind) {
      this.#backlog ??= new Deferred();
      return;
    }
    this.#backlog?.resolve();
    this.#backlog = undefined;
  }
}
