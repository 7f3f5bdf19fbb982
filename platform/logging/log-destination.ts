/** Where log lines go. A destination that cannot be written loses lines, and never ends the thread. */
import { openSync, writeSync } from "node:fs";
import { isDiskFull } from "../files/disk-full.ts";

const STDERR = 2;
const NEWLINE = 10;
/** Retry delay for a full pipe, ms. Its reader is only slow, so the line is not dropped. */
const PIPE_WAIT_MS = 10;

/** A file that is appended to, or stderr. Writes are synchronous. */
export class LogDestination {
  readonly #path: string | undefined;
  #descriptor: number | undefined;
  /** Only the start of the last line was written. */
  #isTorn = false;

  /** Throws when the file cannot be opened, unless the disk is full, in which case each write retries. */
  constructor(path: string | undefined) {
    this.#path = path;
    try {
      this.#open();
    } catch (error) {
      if (!isDiskFull(error)) throw error;
    }
  }

  /** Writes one line with its line break; false when it could not be written whole. */
  write(line: string): boolean {
    const bytes = Buffer.from(this.#isTorn ? `\n${line}` : line);
    let written = 0;
    while (written < bytes.length) {
      try {
        written += writeSync(this.#open(), bytes, written);
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code !== "EAGAIN" && code !== "EBUSY") break;
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PIPE_WAIT_MS);
      }
    }
    if (written > 0) this.#isTorn = bytes[written - 1] !== NEWLINE;
    return written === bytes.length;
  }

  #open(): number {
    this.#descriptor ??= this.#path === undefined ? STDERR : openSync(this.#path, "a");
    return this.#descriptor;
  }
}
