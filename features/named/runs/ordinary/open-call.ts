/** Stops a call of an ordinary action. Its caller still waits for the answer, so that it knows whether the call had an effect. */
export class OpenCall {
  /** Whether the action's cancellation has stopped it, and so will reject its `await`. */
  isInterrupted = false;
  isStopped = false;
  #recall: (() => void) | undefined;
  #copies: number;

  /** `earlierCopies` is the number of times that earlier attempts may have sent the call. */
  constructor(earlierCopies: number) {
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
    if (!this.isStopped) this.#recall?.();
    this.isStopped = true;
  }

  interrupt(): void {
    this.isInterrupted = true;
    this.stop();
  }
}
