/**
 * Keeps threads out of `libsql` while the process exits. Node ends its threads at `process.exit()`, and `libsql` aborts
 * the whole process if that happens to one of its calls.
 */
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";

const KEY = "mesh-30k exit gate";
/** The shared words: 1 once the process exits, and the calls in progress. */
const [IS_CLOSED, CALLS] = [0, 1];
/** The longest wait of an exit for a call, and of a call for an exit that then does not happen, ms. */
const WAIT_MS = 10_000;
const POLL_MS = 1;

/** The gate of the thread that has started this one. */
const inherited = getEnvironmentData(KEY) as Int32Array | undefined;

/** Makes this thread's exit wait for the gated calls of the threads that it starts from now on. */
export function installExitGate(): void {
  if (getEnvironmentData(KEY) !== undefined) return;
  const words = new Int32Array(new SharedArrayBuffer(8));
  setEnvironmentData(KEY, words);
  process.on("exit", () => {
    Atomics.store(words, IS_CLOSED, 1);
    for (
      let waitedMs = 0;
      Atomics.load(words, CALLS) > 0 && waitedMs < WAIT_MS;
      waitedMs += POLL_MS
    )
      Atomics.wait(words, IS_CLOSED, 1, POLL_MS);
  });
}

/** Runs `call`, unless the process is exiting: then this thread sleeps until Node ends it. */
export function gated<Result>(call: () => Result): Result {
  const words = inherited;
  if (words === undefined) return call();
  // Counted before the look, so that the exit either sees this call or is seen by it.
  Atomics.add(words, CALLS, 1);
  if (Atomics.load(words, IS_CLOSED) === 1) {
    Atomics.sub(words, CALLS, 1);
    Atomics.wait(words, IS_CLOSED, 1, WAIT_MS);
    Atomics.store(words, IS_CLOSED, 0);
    return gated(call);
  }
  try {
    return call();
  } finally {
    Atomics.sub(words, CALLS, 1);
  }
}
