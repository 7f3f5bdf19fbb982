import type { JournalFile, JournalFolder } from "../../storage/journal/journal-files.ts";

/** A file of a simulated disk. */
export interface DiskFile {
  bytes: Uint8Array;
  /** The length of the prefix that is durably on disk. */
  synced: number;
}

/** The simulated disk under a journal. A crash keeps the synced data and a random prefix of the rest. */
export class JournalDisk implements JournalFolder {
  protected readonly files: Map<string, DiskFile> = new Map();
  protected readonly draw: () => number;

  /** `draw` returns random numbers from 0 to 1. */
  constructor(draw: () => number) {
    this.draw = draw;
  }

  list(): readonly string[] {
    return [...this.files.keys()];
  }

  read(name: string): Uint8Array {
    const file = this.files.get(name);
    if (file === undefined) throw new Error(`no file ${name}`);
    return file.bytes.slice();
  }

  part(name: string, offset: number, length: number): Uint8Array | undefined {
    return this.files.get(name)?.bytes.slice(offset, offset + length);
  }

  replace(name: string, bytes: Uint8Array): void {
    const file = this.create(name);
    file.append(bytes);
    file.sync();
  }

  create(name: string): JournalFile {
    const file: DiskFile = { bytes: new Uint8Array(0), synced: 0 };
    this.files.set(name, file);
    return {
      append(bytes) {
        const longer = new Uint8Array(file.bytes.length + bytes.length);
        longer.set(file.bytes);
        longer.set(bytes, file.bytes.length);
        file.bytes = longer;
      },
      sync() {
        file.synced = file.bytes.length;
      },
      truncate(length) {
        file.bytes = file.bytes.slice(0, length);
        file.synced = Math.min(file.synced, length);
      },
      close() {},
    };
  }

  remove(name: string): void {
    this.files.delete(name);
  }

  syncFile(name: string): void {
    const file = this.files.get(name);
    if (file === undefined) throw new Error(`no file ${name}`);
    file.synced = file.bytes.length;
  }

  syncDirectory(): void {}

  /** Simulates a machine crash and reboot. */
  crash(): void {
    for (const file of this.files.values()) {
      file.synced += Math.floor(this.draw() * (file.bytes.length - file.synced + 1));
      file.bytes = file.bytes.slice(0, file.synced);
    }
  }
}
