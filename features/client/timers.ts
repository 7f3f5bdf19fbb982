/** The device's clock, and timers that are punctual in Node, in hidden browser tabs and in edge runtimes. */
import type { Clock } from "../../base/api/actor/ports.ts";

/** Stops a timer. */
export type Cancel = () => void;

const MAX_DELAY_MS = 2 ** 31 - 1;
/** Timers and a clock may run at rates that differ by this share, so a long wait ends early and is measured again. */
const RATE_ERROR = 0.01;
/** That happens at least this long before the end, ms, so that it does not compete with acts for the CPU. */
const FINAL_WAIT_MS = 100;

const originMs = performance.timeOrigin || 0;

/** Readings of the wall clock that are tried, until one is not disturbed for longer than the time after it, ms. */
const [WALL_READINGS, WALL_READING_MS] = [4, 20];

/** Monotonic ms since the epoch. Setting the system time does not move it, and on most systems it stops during a sleep. */
export const deviceClock: Required<Clock> = {
  nowMs: () => originMs + performance.now(),
  wallOffsetMs() {
    for (let reading = 1; ; reading++) {
      const beforeMs = deviceClock.nowMs();
      const offsetMs = Date.now() - beforeMs;
      if (deviceClock.nowMs() - beforeMs < WALL_READING_MS || reading === WALL_READINGS)
        return offsetMs;
    }
  },
};

/** The client's sources of time and chance, which the simulator replaces. */
export interface Timing {
  readonly clock: Clock;
  readonly after: typeof after;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** Calls a function after the present promise callbacks, where that is faster than `after`. */
  readonly soon?: ((run: () => void) => unknown) | undefined;
}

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
export function at({ clock, after }: Timing, atMs: number, run: () => void): Cancel {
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
