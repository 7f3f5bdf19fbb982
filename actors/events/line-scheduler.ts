import type { Scheduler } from "../../base/platform/scheduler.ts";
import { Fifo } from "../../mailbox/fifo.ts";
import type { ListenerLine } from "./listener-line.ts";

/** Waiting events that are passed before the event loop gets a turn. A long backlog must not block the main thread. */
const EVENTS_A_SLICE = 1000;
/** Polling interval while events may not leave, ms. */
const POLL_MS = 20;

/** Advances the lines that can continue, a slice at a time. */
export class LineScheduler {
  /** Whether no event may reach a listener now. Several nodes set it. */
  mustWait: () => boolean = () => false;
  readonly #later: Scheduler;
  readonly #ready = new Fifo<ListenerLine>();
  #leftInSlice = EVENTS_A_SLICE;
  #isScheduled = false;

  constructor(later: Scheduler) {
    this.#later = later;
  }

  /** Whether a line may pass a waiting event now. If not, it is advanced later. */
  admits(line: ListenerLine): boolean {
    if (this.#leftInSlice === 0 || this.mustWait()) {
      this.add(line);
      return false;
    }
    this.#leftInSlice--;
    return true;
  }

  /** Advances a line, but not within the running call. */
  add(line: ListenerLine): void {
    this.#ready.push(line);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#ready.length === 0) return;
    this.#isScheduled = true;
    if (this.mustWait()) this.#later(POLL_MS, this.#beginSlice);
    else if (this.#leftInSlice === 0) this.#later(0, this.#beginSlice);
    else queueMicrotask(this.#run);
  }

  readonly #beginSlice = (): void => {
    this.#leftInSlice = EVENTS_A_SLICE;
    this.#run();
  };

  readonly #run = (): void => {
    while (this.#leftInSlice > 0 && this.#ready.length > 0 && !this.mustWait())
      this.#ready.shift()?.advance();
    this.#isScheduled = false;
    this.#schedule();
  };
}
