/** Where log lines go. A destination that cannot be written loses lines, and never ends the thread. */
import { openSync, writeSync } from "node:fs";
import { isDiskFull } from "../files/disk-full.ts";

const STDERR = 2;
const NEWLINE = 10;
/** Retry delay for a full pipe, ms. Its reader is only slow, so the line is not dropped. */
const PIPE_WAIT_MS = 10;

/** Writes one line with its line break, synchronously; false when it could not be written whole. */
export type WriteLine = (line: string) => boolean;

/** Appends to a file, or to stderr. Throws if it cannot be opened, unless the disk is full: then each write retries. */
export function openLogDestination(path: string | undefined): WriteLine {
  let descriptor: number | undefined;
  /** Only the start of the last line was written. */
  let isTorn = false;

  function open(): number {
    descriptor ??= path === undefined ? STDERR : openSync(path, "a");
    return descriptor;
  }

  try {
    open();
  } catch (error) {
    if (!isDiskFull(error)) throw error;
  }
  return function write(line: string): boolean {
    const bytes = Buffer.from(isTorn ? `\n${line}` : line);
    let written = 0;
    while (written < bytes.length) {
      try {
        written += writeSync(open(), bytes, written);
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code !== "EAGAIN" && code !== "EBUSY") break;
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PIPE_WAIT_MS);
      }
    }
    if (written > 0) isTorn = bytes[written - 1] !== NEWLINE;
    return written === bytes.length;
  };
}
