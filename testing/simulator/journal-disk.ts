import type { JournalFile, JournalFolder } from "../../storage/journal/journal-files.ts";

/** Faults of a journal's disk: it is full; a write fails partway; a sync fails and loses the cached data. */
export const JOURNAL_FAULTS = ["full", "short", "unsynced"] as const;

export type JournalFault = (typeof JOURNAL_FAULTS)[number];

interface File {
  bytes: Uint8Array;
  /** The length of the prefix that is durably on disk. */
  synced: number;
  /** Bytes after this offset can no longer be synced; Infinity when all can. */
  sound: number;
}

/** The simulated disk under a journal. A crash keeps the synced data and a random prefix of the rest. */
export class JournalDisk implements JournalFolder {
  readonly #files = new Map<string, File>();
  readonly #draw: () => number;
  fault: JournalFault | undefined;
  /** Simulates a power loss in mid-write: nothing is synced or truncated until {@link crash}. */
  isLosingPower = false;
  /** Failed writes and syncs, and bytes lost in crashes. */
  faults = 0;
  torn = 0;

  /** `draw` returns random numbers from 0 to 1. */
  constructor(draw: () => number) {
    this.#draw = draw;
  }

  list(): readonly string[] {
    return [...this.#files.keys()];
  }

  read(name: string): Uint8Array {
    return this.#file(name).bytes.slice();
  }

  part(name: string, offset: number, length: number): Uint8Array | undefined {
    return this.#files.get(name)?.bytes.slice(offset, offset + length);
  }

  replace(name: string, bytes: Uint8Array): void {
    const file = this.create(name);
    file.append(bytes);
    file.sync();
  }

  create(name: string): JournalFile {
    if (this.fault === "full") throw this.#error("ENOSPC", -28);
    const file: File = { bytes: new Uint8Array(0), synced: 0, sound: Number.POSITIVE_INFINITY };
    this.#files.set(name, file);
    return {
      append: (bytes) => this.#append(file, bytes),
      sync: () => this.#sync(file),
      truncate: (length) => {
        if (this.isLosingPower) return;
        file.bytes = file.bytes.slice(0, length);
        file.synced = Math.min(file.synced, length);
      },
      close() {},
    };
  }

  remove(name: string): void {
    this.#files.delete(name);
  }

  syncDirectory(): void {}

  /** Simulates a machine crash and reboot. */
  crash(): void {
    this.fault = undefined;
    this.isLosingPower = false;
    for (const file of this.#files.values()) {
      const loose = file.bytes.length - file.synced;
      const kept = Math.floor(this.#draw() * (loose + 1));
      this.torn += loose - kept;
      // Data whose sync failed is undefined on a real disk; here it is dropped.
      const whole = Math.max(file.synced, Math.min(file.synced + kept, file.sound));
      file.bytes = file.bytes.slice(0, whole);
      file.synced = whole;
      file.sound = Number.POSITIVE_INFINITY;
    }
  }

  #append(file: File, bytes: Uint8Array): void {
    const isShort = this.fault === "short";
    if (this.fault === "full") throw this.#error("ENOSPC", -28);
    const count = isShort ? Math.floor(this.#draw() * bytes.length) : bytes.length;
    const longer = new Uint8Array(file.bytes.length + count);
    longer.set(file.bytes);
    longer.set(bytes.subarray(0, count), file.bytes.length);
    file.bytes = longer;
    if (isShort) throw this.#error("EIO", -5);
  }

  #sync(file: File): void {
    if (this.isLosingPower) throw this.#error("EIO", -5);
    if (this.fault === "unsynced") {
      file.sound = Math.min(file.sound, file.synced);
      throw this.#error("EIO", -5);
    }
    file.synced = Math.max(file.synced, Math.min(file.bytes.length, file.sound));
  }

  #error(code: string, errno: number): Error {
    this.faults++;
    return Object.assign(new Error(`${code}, as simulated`), { code, errno });
  }

  #file(name: string): File {
    const file = this.#files.get(name);
    if (file === undefined) throw new Error(`no file ${name}`);
    return file;
  }
}
