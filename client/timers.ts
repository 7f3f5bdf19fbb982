/** The device's clock, and timers that are punctual in Node, in hidden browser tabs and in edge runtimes. */
import type { Clock } from "../api/actor/ports.ts";

/** Stops a timer. */
export type Cancel = () => void;

const MAX_DELAY_MS = 2 ** 31 - 1;
/** Timers and a clock may run at rates that differ by this share, so a long wait ends early and is measured again. */
const RATE_ERROR = 0.01;
/** That happens at least this long before the end, ms, so that it does not compete with acts for the CPU. */
const FINAL_WAIT_MS = 100;

const originMs = performance.timeOrigin || 0;

/** Monotonic ms since the epoch. Setting the system time does not move it. */
export const deviceClock: Clock = { nowMs: () => originMs + performance.now() };

interface TimerWorker {
  postMessage(timer: [id: number, delayMs?: number]): void;
  onmessage: (event: { data: number }) => void;
}

const WORKER_SOURCE = `const timers = new Map();
onmessage = ({ data: [id, ms] }) => {
  clearTimeout(timers.get(id));
  timers.delete(id);
  if (ms !== undefined) timers.set(id, setTimeout(() => postMessage(id), ms));
};`;

const workerTimers = new Map<number, () => void>();
let lastId = 0;
let worker: TimerWorker | null | undefined;

/** Browsers delay the timers of a hidden tab by up to a minute, but not those of its workers. Null outside a page. */
function startWorker(): TimerWorker | null {
  const page = globalThis as { document?: unknown; Worker?: new (url: string) => TimerWorker };
  if (!page.document || !page.Worker) return null;
  try {
    const source = new Blob([WORKER_SOURCE], { type: "text/javascript" });
    const started = new page.Worker(URL.createObjectURL(source));
    started.onmessage = ({ data }) => workerTimers.get(data)?.();
    return started;
  } catch {
    // The page's Content-Security-Policy forbids it.
    return null;
  }
}

/** Calls `run` once, after about `delayMs`. */
export function after(delayMs: number, run: () => void): Cancel {
  if (worker === undefined) worker = startWorker();
  const id = ++lastId;
  const ms = Math.min(delayMs, MAX_DELAY_MS);
  const cancel = (): void => {
    clearTimeout(timer);
    if (workerTimers.delete(id)) worker?.postMessage([id]);
  };
  const fire = (): void => {
    cancel();
    run();
  };
  // Both are set and the first wins, because a worker can fail to start without throwing.
  const timer = setTimeout(fire, ms);
  if (worker !== null) {
    workerTimers.set(id, fire);
    worker.postMessage([id, ms]);
  }
  return cancel;
}

/**
 * Calls `run` once, within about 1 ms after `clock` has reached `atMs` and never before. It does not busy-wait: that
 * would take the CPU from the other clients of the machine, whose T is the same.
 */
export function at(clock: Clock, atMs: number, run: () => void): Cancel {
  const wait = (): Cancel => {
    const leftMs = Math.max(0, atMs - clock.nowMs());
    const isFinal = leftMs <= 2 * FINAL_WAIT_MS;
    return after(Math.ceil(isFinal ? leftMs : leftMs * (1 - RATE_ERROR) - FINAL_WAIT_MS), check);
  };
  const check = (): void => {
    if (clock.nowMs() < atMs) cancel = wait();
    else run();
  };
  let cancel = wait();
  return () => cancel();
}
