import { shrinkHeap } from "../../platform/heap.ts";
import { Deferred } from "../../platform/promises.ts";
import type { Activation } from "../activation.ts";

/** What the runtime keeps for an active agent besides its state, bytes. */
const AGENT_BYTES = 4 * 1024;
/** The same for the results that it keeps once a client has called it. */
const TICKETS_BYTES = 4 * 1024;
/** A state takes its encoded bytes, and about as many again as objects or as an earlier record that awaits collection. */
const COPIES = 2;
/** Share of the budget that is freed beyond the need, so that agents are weighed only after that much growth. */
const SPARE_SHARE = 1 / 8;
/** Records are outside the heap, and V8 lets over 100 MiB of unused ones gather. They are collected at this share of the budget. */
const GARBAGE_SHARE = 1 / 4;

/** A patched record lacks the state that its patches are for. */
const stateBytesOf = ({ record, tracked }: Activation): number =>
  Math.max(record?.length ?? 0, tracked?.size ?? 0);

/** The memory that an active agent is assumed to take, bytes. */
const weightOf = (activation: Activation): number =>
  AGENT_BYTES + (activation.tickets ? TICKETS_BYTES : 0) + COPIES * stateBytesOf(activation);

const totalWeight = (activations: readonly Activation[]): number =>
  activations.reduce((sum, activation) => sum + weightOf(activation), 0);

/**
 * Limits the memory of one worker's active agents. Only growth is reported to it, and when that may have used up the
 * budget, the agents are weighed. So no count can drift, and a call that keeps its state's size costs nothing.
 */
export class MemoryBudget {
  readonly #maxBytes: number;
  readonly #onSpent: () => void;
  /** Growth that may happen before the agents are weighed again, bytes. */
  #roomBytes: number;
  /** The states of the agents that were surplus since the last collection, bytes. */
  #garbageBytes = 0;
  /** What the commits take that wait for the disk or the store, bytes. */
  #committingBytes = 0;
  #isExceeded = false;
  /** The store is behind the agents that are leaving, or the agents have outgrown the budget since they were weighed. */
  #isUnloadingBehind = false;
  #backlog: Deferred<void> | undefined;

  /** `onSpent` is called at each growth until {@link surplusOf} has been called. */
  constructor(maxBytes: number, onSpent: () => void) {
    this.#maxBytes = maxBytes;
    this.#roomBytes = maxBytes;
    this.#onSpent = onSpent;
  }

  /** Notes that an agent has been activated. A client may be its caller. */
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

  #spend(bytes: number): void {
    this.#roomBytes -= bytes;
    if (this.#roomBytes >= 0) return;
    // One cycle can run thousands of turns before the agents are weighed.
    this.#isUnloadingBehind ||= -this.#roomBytes > this.#maxBytes * SPARE_SHARE;
    this.#updateBacklog();
    this.#onSpent();
  }

  /**
   * Weighs the agents. Returns those to unload, least recently used first, among those that `mayLeave`. Call it again
   * while {@link isExceeded}.
   */
  surplusOf(
    activations: Iterable<Activation>,
    mayLeave: (activation: Activation) => boolean,
  ): Activation[] {
    const all = [...activations];
    const staying = all.filter(({ isLeaving }) => !isLeaving);
    const spareBytes = this.#maxBytes * SPARE_SHARE;
    const goalBytes = this.#maxBytes - spareBytes;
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
    if (this.#garbageBytes > this.#maxBytes * GARBAGE_SHARE) {
      this.#garbageBytes = 0;
      void shrinkHeap();
    }
    this.#roomBytes = Math.max(spareBytes, this.#maxBytes - bytes);
    this.#isExceeded = bytes > this.#maxBytes;
    return surplus;
  }

  /** Whether busy agents, or those that wait for the store, took too much at the last weighing. */
  get isExceeded(): boolean {
    return this.#isExceeded || this.#backlog !== undefined;
  }

  /**
   * Defined while unloading or the disk is too far behind, and resolves when it has caught up. No agent should be loaded
   * until then. Running actions never cause this, because they may be waiting for an agent that is not loaded.
   */
  get backlog(): Promise<void> | undefined {
    return this.#backlog?.promise;
  }

  #updateBacklog(): void {
    if (this.#isUnloadingBehind || this.#committingBytes > this.#maxBytes * SPARE_SHARE) {
      this.#backlog ??= new Deferred();
      return;
    }
    this.#backlog?.resolve();
    this.#backlog = undefined;
  }
}
