/**
 * The mesh's own requests at one URL. A server that handles one request at a time answers no probe while it works on one of
 * them. Members with the same URL are one server, and share this object.
 */
export class Workload {
  /** How many requests the server has answered. */
  answers = 0;
  #open = 0;
  /** Without this, a steady flow of requests would hide a server that hangs. */
  #hasTimedOut = false;

  /** Whether the silence of a probe is explained by work. `answersBefore` is {@link answers} at the probe's start. */
  explainsSilence(answersBefore: number): boolean {
    return !this.#hasTimedOut && (this.#open > 0 || this.answers > answersBefore);
  }

  noteSent(): void {
    this.#open++;
  }

  /** Call it once for each {@link noteSent}. */
  noteEnded(isAnswered: boolean): void {
    this.#open--;
    this.#hasTimedOut = !isAnswered;
    if (isAnswered) this.answers++;
  }

  noteProbeAnswered(): void {
    this.#hasTimedOut = false;
  }
}
