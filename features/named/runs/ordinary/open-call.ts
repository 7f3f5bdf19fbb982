import type { Scheduler } from "../../../../base/platform/scheduler.ts";

/** A recall is repeated at this interval, ms, because it is lost if its agent's worker is replaced or its agent moves. */
const RECALL_AGAIN_MS = 1000;

/** Stops a call of an ordinary action. Its caller still waits for the answer, so that it knows whether the call had an effect. */
export class OpenCall {
  /** Whether the action's cancellation has stopped it, and so will reject its `await`. */
  isInterrupted = false;
  isStopped = false;
  #recall: (() => void) | undefined;
  #copies: number;
  #cancelTimer: (() => void) | undefined;
  readonly #later: Scheduler;

  /** `earlierCopies` is the number of times that earlier attempts may have sent the call. */
  constructor(earlierCopies: number, later: Scheduler) {
    this.#later = later;
    this.#copies = earlierCopies;
  }

  /** Whether another copy may have been sent before the latest. */
  get isRepeated(): boolean {
    return this.#copies > 1;
  }

  /** Notes a copy of the call. One without `recall` is left to arrive. */
  onSent(recall: (() => void) | undefined): void {
    this.#copies++;
    this.onResumed(recall);
  }

  /** Notes how to recall the copy that the action now waits for. */
  onResumed(recall: (() => void) | undefined): void {
    this.#recall = recall;
    if (this.isStopped) this.#recall?.();
  }

  stop(): void {
    if (!this.isStopped) this.#keepRecalling();
    this.isStopped = true;
  }

  /** Call this when the call has ended. */
  close(): void {
    this.#cancelTimer?.();
  }

  #keepRecalling(): void {
    this.#cancelTimer = this.#later(RECALL_AGAIN_MS, () => this.#keepRecalling());
    this.#recall?.();
  }

  interrupt(): void {
    this.isInterrupted = true;
    this.stop();
  }
}
