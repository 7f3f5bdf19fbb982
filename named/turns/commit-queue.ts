import { Fifo } from "../../mailbox/fifo.ts";
import type { NamedThread } from "../thread.ts";

/**
 * The commits that wait for the disk, in order, so that small ones do not keep a large one out. The journal drains
 * without any turn, so this wait cannot be part of a deadlock.
 */
export class CommitQueue {
  readonly #thread: NamedThread;
  #attempts = new Fifo<() => boolean>();

  constructor(thread: NamedThread) {
    this.#thread = thread;
  }

  /** Calls `attempt` now, and then when it is first in line, until it returns true. */
  add(attempt: () => boolean): void {
    if (attempt()) return;
    this.#attempts.push(attempt);
    if (this.#attempts.length === 1) this.#thread.later(1, () => this.#poll());
  }

  #poll(): void {
    const attempts = this.#attempts;
    while (attempts.at(0)?.() === true) attempts.shift();
    // Callers learn of a failing disk at once, wherever they are in the line.
    if (this.#thread.journal?.fault !== undefined) {
      this.#attempts = new Fifo();
      for (const attempt of attempts.toArray()) if (!attempt()) this.#attempts.push(attempt);
    }
    if (this.#attempts.length > 0) this.#thread.later(1, () => this.#poll());
  }
}
