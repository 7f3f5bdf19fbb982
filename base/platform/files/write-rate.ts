/** How fast this process wears its disk. */
import type { Clock } from "../../api/actor/ports.ts";
import type { Scheduler } from "../scheduler.ts";

const SAMPLE_MS = 10_000;
/** The samples that are kept: ten minutes. */
const MAX_SAMPLES = 60;
const DAY_MS = 86_400_000;
/** Linux counts a process's writes in blocks of this size. */
const BLOCK_BYTES = 512;

/** The bytes that this process has sent to any disk, in whole pages. 0 where the system does not count them. */
export function storedBytes(): number {
  return process.platform === "linux" ? process.resourceUsage().fsWrite * BLOCK_BYTES : 0;
}

/** The rate of a count of bytes over the last ten minutes. */
export class WriteRate {
  readonly #read: () => { readonly atMs: number; readonly bytes: number };
  #samples: { readonly atMs: number; readonly bytes: number }[];
  #cancel: () => void;

  constructor(clock: Clock, later: Scheduler, bytes: () => number) {
    this.#read = () => ({ atMs: clock.nowMs(), bytes: bytes() });
    this.#samples = [this.#read()];
    let taken = 0;
    const sample = (): void => {
      this.#samples.push(this.#read());
      // A start writes every state once, which says nothing about a day.
      if (++taken === 2 || this.#samples.length > MAX_SAMPLES) this.#samples.shift();
      this.#cancel = later(SAMPLE_MS, sample);
    };
    this.#cancel = later(SAMPLE_MS, sample);
  }

  /** The bytes that a day at this rate writes. In the first 20 s, the rate includes the start. */
  get bytesPerDay(): number {
    const [first] = this.#samples;
    const last = this.#read();
    return Math.round(((last.bytes - first.bytes) * DAY_MS) / Math.max(1, last.atMs - first.atMs));
  }

  /** Ends the sampling. */
  stop(): void {
    this.#cancel();
  }
}
