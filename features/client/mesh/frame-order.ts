import type { AnswerFrame, EventFrame } from "../../../base/api/protocol/client-frames.ts";
import type { Timing } from "../timers.ts";

type Frame = AnswerFrame | EventFrame;

/**
 * Hands frames to the application in their order. A result reaches it through promises and an event directly, so an
 * event that arrives with an earlier result waits until the promises have run.
 */
export class FrameOrder {
  readonly #soon: (run: () => void) => unknown;
  readonly #handle: (frame: Frame) => void;
  #held: Frame[] = [];
  #next = 0;
  #hasAnswered = false;

  constructor({ soon, after }: Timing, handle: (frame: Frame) => void) {
    this.#soon = soon ?? ((run) => queueMicrotask(() => after(0, run)));
    this.#handle = handle;
  }

  push(frame: Frame): void {
    if (this.#held.length > 0) this.#held.push(frame);
    else if (!this.#tryHandle(frame)) {
      this.#held.push(frame);
      this.#soon(() => this.#resume());
    }
  }

  /** Hands over what waits, because its connection has ended. */
  flush(): void {
    const frames = this.#held.slice(this.#next);
    this.#held = [];
    this.#next = 0;
    for (const frame of frames) this.#handle(frame);
  }

  #resume(): void {
    const held = this.#held;
    while (this.#next < held.length) {
      if (this.#tryHandle(held[this.#next++])) continue;
      this.#next--;
      this.#soon(() => this.#resume());
      return;
    }
    this.flush();
  }

  #tryHandle(frame: Frame): boolean {
    if (frame[0] === "event" && this.#hasAnswered) return false;
    if (frame[0] !== "event" && !this.#hasAnswered) {
      this.#hasAnswered = true;
      queueMicrotask(() => {
        this.#hasAnswered = false;
      });
    }
    this.#handle(frame);
    return true;
  }
}
