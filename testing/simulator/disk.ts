import { type Append, type ConflictLog, promised } from "../../base/api/services/conflict-log.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import { MemoryLog } from "../../supervisors/conflicts/store/memory-log.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** Disk faults: writes fail; writes succeed but report an error; writes are slow. */
export const DISK_FAULTS = ["full", "silent", "slow"] as const;

export type DiskFault = (typeof DISK_FAULTS)[number];

/** A write to a slow disk takes this long, ms. */
const SLOW_MS = 400;

/** The simulated disk under the conflict log. It keeps every write that it has acknowledged. */
export class Disk {
  readonly #time: VirtualTime;
  /** The disk's actual contents. */
  file: MemoryLog = new MemoryLog();
  #fault: DiskFault | undefined;
  #untilMs = 0;

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  /** Makes the disk fail in this way until `untilMs`. */
  injectFault(fault: DiskFault, untilMs: number): void {
    this.#fault = fault;
    this.#untilMs = untilMs;
  }

  /** Ends the current fault. */
  heal(): void {
    this.#fault = undefined;
  }

  /** The log as the mesh sees it, with faults. */
  get log(): ConflictLog {
    return { ...promised(this.file), append: (entries, after) => this.#append(entries, after) };
  }

  async #append(
    entries: readonly Append[],
    after: number | undefined,
  ): ReturnType<ConflictLog["append"]> {
    const fault = this.#time.currentMs < this.#untilMs ? this.#fault : undefined;
    if (fault === "slow") await pauseOn(this.#time.later, SLOW_MS);
    if (fault === "full") throw new Error("ENOSPC: no space left on device, write, as simulated");
    // The previous call succeeded but was reported as failed.
    const hasAlready = after !== undefined && this.file.head().count === after + entries.length;
    if (!hasAlready) this.file.append(entries);
    if (fault === "silent") throw new Error("EIO: i/o error, fdatasync, as simulated");
    return this.file.head();
  }
}
