import type { NamedThread } from "../thread.ts";

/** The reloads within `WINDOW_MS` from which more rows would save a noticeable share of a worker's time. */
const MIN_RELOADS = 10_000;
const WINDOW_MS = 30_000;

/** Advises a higher `maxActive`, once, if a worker keeps loading the agents that it has just unloaded for their rows. */
export class ReloadAdvice {
  readonly #thread: NamedThread;
  readonly #hasSpareMemory: () => boolean;
  #isSilent: boolean;
  #reloads = 0;
  #sinceMs = 0;

  constructor(thread: NamedThread, hasSpareMemory: () => boolean) {
    this.#thread = thread;
    this.#hasSpareMemory = hasSpareMemory;
    // Names are spread evenly, so the first worker speaks for all.
    this.#isSilent = thread.view.thread !== 1;
  }

  /** Notes the load of an agent that was unloaded recently, and before its `idleMs`. */
  noteReload(): void {
    if (this.#isSilent) return;
    const { context, ports } = this.#thread;
    if (this.#reloads++ === 0) this.#sinceMs = context.nowMs;
    if (this.#reloads < MIN_RELOADS) return;
    this.#reloads = 0;
    if (context.nowMs - this.#sinceMs > WINDOW_MS || !this.#hasSpareMemory()) return;
    this.#isSilent = true;
    ports.log.warn(
      {},
      "more agents are in use than maxActive allows, so the same ones are unloaded and loaded again; " +
        "there is memory to spare, and a higher maxActive would make their calls faster",
    );
  }
}
