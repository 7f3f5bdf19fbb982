// Output for processes that tests kill. It bypasses streams, because a kill would lose their buffered lines.
import { writeSync } from "node:fs";

const STDOUT = 1;
const FULL_PIPE_WAIT_MS = 1;
const neverSet = new Int32Array(new SharedArrayBuffer(4));

/** Writes all of `text` to standard output before it returns. Node makes a pipe non-blocking, so it may be full. */
export function printNow(text) {
  const bytes = Buffer.from(text);
  for (let written = 0; written < bytes.length;) {
    try {
      written += writeSync(STDOUT, bytes, written);
    } catch (error) {
      if (error.code !== "EAGAIN") throw error;
      Atomics.wait(neverSet, 0, 0, FULL_PIPE_WAIT_MS);
    }
  }
}
