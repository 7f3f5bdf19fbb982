import type { JournalFile } from "../../storage/journal/journal-files.ts";
import { type DiskFile, JournalDisk } from "../../testing/simulator/journal-disk.ts";

/** Faults of a journal's disk: it is full; a write fails partway; a sync fails and loses the cached data. */
export const JOURNAL_FAULTS = ["full", "short", "unsynced"] as const;

/** A simulated disk whose writes and syncs can fail. */
export class FaultyDisk extends JournalDisk {
  fault: (typeof JOURNAL_FAULTS)[number] | undefined;
  /** Simulates a power loss in mid-write: nothing is synced or truncated until {@link crash}. */
  isLosingPower = false;
  /** Failed writes and syncs, and bytes lost in crashes. */
  faults = 0;
  torn = 0;
  /** For each file whose sync has failed: the offset after which bytes can no longer be synced. */
  readonly #sound = new Map<DiskFile, number>();

  override create(name: string): JournalFile {
    if (this.fault === "full") throw this.#error("ENOSPC", -28);
    const { append, truncate, close } = super.create(name);
    const file = this.files.get(name) as DiskFile;
    return {
      append: (bytes) => {
        if (this.fault === "full") throw this.#error("ENOSPC", -28);
        if (this.fault !== "short") return append(bytes);
        append(bytes.subarray(0, Math.floor(this.draw() * bytes.length)));
        throw this.#error("EIO", -5);
      },
      sync: () => {
        if (this.isLosingPower) throw this.#error("EIO", -5);
        if (this.fault === "unsynced") {
          this.#sound.set(file, Math.min(this.#soundOf(file), file.synced));
          throw this.#error("EIO", -5);
        }
        file.synced = Math.max(file.synced, Math.min(file.bytes.length, this.#soundOf(file)));
      },
      truncate: (length) => {
        if (!this.isLosingPower) truncate(length);
      },
      close,
    };
  }

  override crash(): void {
    this.fault = undefined;
    this.isLosingPower = false;
    const before = Array.from(this.files.values(), (file) => ({ file, ...file }));
    super.crash();
    for (const { file, bytes, synced } of before) {
      this.torn += bytes.length - file.synced;
      // Data whose sync failed is undefined on a real disk; here it is dropped.
      file.synced = Math.max(synced, Math.min(file.synced, this.#soundOf(file)));
      file.bytes = file.bytes.slice(0, file.synced);
    }
    this.#sound.clear();
  }

  #soundOf(file: DiskFile): number {
    return this.#sound.get(file) ?? Number.POSITIVE_INFINITY;
  }

  #error(code: string, errno: number): Error {
    this.faults++;
    return Object.assign(new Error(`${code}, as simulated`), { code, errno });
  }
}
