import { Fifo } from "../../mailbox/fifo.ts";
import { type NamedThread, pause, thawed } from "../thread.ts";
import type { MemoryBudget } from "./memory-budget.ts";

/** Turns that continue before the thread's other work gets its turn. Some of what they add to memory shows only then. */
const BATCH = 64;

/**
 * The turns that have loaded their agent while the worker is short of memory. The loads of a burst end together, and
 * each action may make a large state or begin a run, so they continue only as fast as earlier ones leave memory.
 */
export class FirstTurns {
  readonly #thread: NamedThread;
  readonly #memory: MemoryBudget;
  /** Calls with a waiting caller pass a backlog of one-way calls. */
  readonly #awaited = new Fifo<() => void>();
  readonly #oneWay = new Fifo<() => void>();
  #isDraining = false;

  constructor(thread: NamedThread, memory: MemoryBudget) {
    this.#thread = thread;
    this.#memory = memory;
  }

  /** Calls `resume` later, when the memory budget has no backlog. */
  add(resume: () => void, isOneWay: boolean): void {
    (isOneWay ? this.#oneWay : this.#awaited).push(resume);
    if (!this.#isDraining) void this.#drain();
  }

  async #drain(): Promise<void> {
    this.#isDraining = true;
    while (this.#awaited.length + this.#oneWay.length > 0) {
      await this.#memory.backlog;
      await thawed(this.#thread);
      for (let i = 0; i < BATCH && this.#memory.backlog === undefined; i++)
        (this.#awaited.shift() ?? this.#oneWay.shift())?.();
      await pause(this.#thread, 0);
    }
    this.#isDraining = false;
  }
}
