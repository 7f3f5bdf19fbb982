import { systemClock } from "./clock.ts";

/**
 * Calls `tick` at every multiple of the period on the thread's clock, until the returned function is called. Waking an
 * idle thread costs more than most ticks do, and tickers whose periods divide each other wake it together. `periodMs`
 * is asked again after each tick. Missed ticks are skipped, and so is one that would come within `leastGapMs`; the
 * default covers a timer that fires early. A ticker does not keep the process alive.
 */
export function startTicker(
  periodMs: () => number,
  tick: () => void,
  leastGapMs: number = 2,
): () => void {
  let timer: NodeJS.Timeout | undefined;
  let isStopped = false;
  const schedule = (): void => {
    const period = periodMs();
    const nowMs = systemClock.nowMs();
    const dueMs = (Math.floor((nowMs + leastGapMs) / period) + 1) * period;
    timer = setTimeout(fire, Math.ceil(dueMs - nowMs)).unref();
  };
  const fire = (): void => {
    try {
      tick();
    } finally {
      if (!isStopped) schedule();
    }
  };
  schedule();
  return () => {
    isStopped = true;
    clearTimeout(timer);
  };
}
