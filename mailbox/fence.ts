/** Each thread has its own, so a fence contends with nothing. */
const WORD = new Int32Array(new SharedArrayBuffer(4));

/**
 * Keeps this thread's accesses to shared memory before the call ahead of those after it, as other threads see them.
 * JavaScript has no fence, and no atomic access to a Float64Array.
 *
 * One atomic access is not enough on arm64: earlier plain loads may complete after an atomic load, and later plain stores
 * before an atomic store. But an atomic store waits for all earlier accesses, an atomic load waits for that store, and
 * all later accesses wait for the load.
 */
export function fence(): void {
  Atomics.store(WORD, 0, 0);
  Atomics.load(WORD, 0);
}
