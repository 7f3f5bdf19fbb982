/** Where log lines go. A destination that cannot be written loses lines, and never ends the thread. */
import { closeSync, openSync, writeSync } from "node:fs";
import { attempt } from "../../coordination/primitives/values.ts";
import { isDiskFull } from "../files/disk-full.ts";

const STDERR = 2;
const NEWLINE = 10;
/** Retry delay for a full pipe, ms. Its reader is only slow, so the line is not dropped. */
const PIPE_WAIT_MS = 10;

/** A log's file, or stderr. */
export interface LogDestination {
  /** Writes one line with its line break, synchronously; false when it could not be written whole. */
  write(line: string): boolean;
  /** Closes the file. A later line opens it only for its own write. */
  close(): void;
}

/** Appends to a file, or to stderr. Throws if it cannot be opened, unless the disk is full: then each write retries. */
export function openLogDestination(path: string | undefined): LogDestination {
  let descriptor: number | undefined;
  let isClosed = false;
  /** Only the start of the last line was written. */
  let isTorn = false;

  function open(): number {
    descriptor ??= path === undefined ? STDERR : openSync(path, "a");
    return descriptor;
  }

  function close(): void {
    isClosed = true;
    const opened = descriptor;
    descriptor = undefined;
    // The descriptor is released even if this fails.
    if (path !== undefined && opened !== undefined) attempt(() => closeSync(opened));
  }

  try {
    open();
  } catch (error) {
    if (!isDiskFull(error)) throw error;
  }

  function write(line: string): boolean {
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
    if (isClosed) close();
    return written === bytes.length;
  }

  return { write, close };
}
