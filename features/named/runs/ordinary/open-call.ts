import type { Recall } from "../../../../actors/messaging/aborts.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";

/** A recall is repeated at this interval, ms, because it is lost if its agent's worker is replaced or its agent moves. */
const RECALL_AGAIN_MS = 1000;

/** Stops a call of an ordinary action. Its caller still waits for the answer, so that it knows whether the call had an effect. */
export class OpenCall {
  /** Whether the action's cancellation has stopped it, and so will reject its `await`. */
  isInterrupted = false;
  isStopped = false;
  /** Whether {@link withdraw} was called. */
  isWithdrawn = false;
  /** The error for the action if the call, once stopped or withdrawn, ends without an effect. */
  reason: unknown;
  #recall: Recall | undefined;
  #copies: number;
  #cancelTimer: (() => void) | undefined;
  readonly #later: Scheduler;

  /** `earlierCopies` is the number of times that earlier attempts may have sent the call. */
  constructor(earlierCopies: number, later: Scheduler) {
    this.#later = later;
    this.#copies = earlierCopies;
  }

  /** Whether any copy may have been sent. */
  get wasSent(): boolean {
    return this.#copies > 0;
  }

  /** Whether another copy may have been sent before the latest. */
  get isRepeated(): boolean {
    return this.#copies > 1;
  }

  /** Notes a copy of the call. One without `recall` is left to arrive. */
  onSent(recall: Recall | undefined): void {
    this.#copies++;
    this.onResumed(recall);
  }

  /** Notes how to recall the copy that the action now waits for. */
  onResumed(recall: Recall | undefined): void {
    this.#recall = recall;
    if (this.isStopped) this.#recall?.("recall");
  }

  /** Takes the call back if it has not begun. */
  withdraw(reason: unknown): void {
    if (this.isStopped) return;
    this.isWithdrawn = true;
    this.reason = reason;
    this.#recall?.("withdrawal");
  }

  /** Takes the call back, or cancels it if it has begun. */
  stop(reason?: unknown): void {
    if (this.isStopped) return;
    this.isStopped = true;
    this.reason = reason;
    this.#keepRecalling();
  }

  /** Call this when the call has ended. */
  close(): void {
    this.#cancelTimer?.();
  }

  #keepRecalling(): void {
    this.#cancelTimer = this.#later(RECALL_AGAIN_MS, () => this.#keepRecalling());
    this.#recall?.("recall");
  }

  interrupt(): void {
    this.isInterrupted = true;
    this.stop();
  }
}
