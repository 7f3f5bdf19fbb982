/** The data of the dashboard's charts: rates from the growth of counters between two readings. */
import { type FeedSample, KEPT_SAMPLES } from "../dashboard/wire.ts";

/** Counters since the start, and the memory in use now. */
export interface LoadReading {
  readonly atMs: number;
  /** By worker; each wraps at 2^32. Unlike handled messages, turns count every agent of an operation. */
  readonly turns: ReadonlyMap<string, number>;
  readonly failures: number;
  readonly deadLetters: number;
  /** User and system time of all threads of the process, ms. */
  readonly cpuMs: number;
  readonly rssBytes: number;
}

/** CPU time and resident memory of this process. */
export function processUsage(): Pick<LoadReading, "cpuMs" | "rssBytes"> {
  const { user, system } = process.cpuUsage();
  return { cpuMs: (user + system) / 1_000, rssBytes: process.memoryUsage.rss() };
}

/** Keeps the newest {@link KEPT_SAMPLES} samples. */
export class LoadSamples {
  /** Oldest first. */
  readonly all: FeedSample[] = [];
  #last: LoadReading | undefined;

  /** Makes `reading` the start of the next sample; the time before it stays a gap. */
  begin(reading: LoadReading): void {
    this.#last = reading;
  }

  /** Adds the sample that ends with `reading`; undefined when it covers no time. */
  add(reading: LoadReading): FeedSample | undefined {
    const last = this.#last;
    this.#last = reading;
    if (last === undefined || reading.atMs <= last.atMs) return undefined;
    const spanMs = reading.atMs - last.atMs;
    // The totals of a mesh drop when one of its nodes leaves.
    const perSecond = (counter: "failures" | "deadLetters" | "cpuMs"): number =>
      (Math.max(0, reading[counter] - last[counter]) * 1_000) / spanMs;
    let turns = 0;
    for (const [worker, now] of reading.turns) {
      // A worker that has just joined brings turns of the time before.
      turns += Math.max(0, (now - (last.turns.get(worker) ?? now)) | 0);
    }
    const sample = {
      atMs: reading.atMs,
      spanMs,
      turnsPerS: (turns * 1_000) / spanMs,
      failuresPerS: perSecond("failures"),
      deadLettersPerS: perSecond("deadLetters"),
      cpuCores: perSecond("cpuMs") / 1_000,
      rssBytes: reading.rssBytes,
    };
    if (this.all.push(sample) > KEPT_SAMPLES) this.all.shift();
    return sample;
  }
}
