import { ftruncateSync, openSync, readSync, rmSync, writeSync } from "node:fs";
import type { OverflowFile } from "../../../mailbox/overflow-space.ts";

/**
 * Creates a file without a name and returns its descriptor, which every thread of the process can use. The system frees
 * its space when it is closed, also after a crash. Throws the file system's errors.
 */
export function createScratchFile(path: string, flags = "w+"): number {
  const descriptor = openSync(path, flags, 0o600);
  rmSync(path);
  return descriptor;
}

/** Positional access to an open file. Synchronous, because a turn waits for it and it is served from the page cache. */
export function scratchFile(descriptor: number): OverflowFile {
  return {
    write(bytes, length, position) {
      for (let done = 0; done < length;)
        done += writeSync(descriptor, bytes, done, length - done, position + done);
    },
    read(bytes, length, position) {
      for (let done = 0; done < length;) {
        const read = readSync(descriptor, bytes, done, length - done, position + done);
        if (read === 0) throw new Error(`the file ends before byte ${position + length}`);
        done += read;
      }
    },
    truncate: (bytes) => ftruncateSync(descriptor, bytes),
  };
}
