import type { Headquarters } from "./headquarters.ts";
import { systemClock } from "./machine/clock.ts";

/** Main's cycles after the shards have ended: far more than their lanes can hold. */
const LAST_CYCLES = 10_000;

/** Waits until nothing is in flight, or the deadline. Twice in a row, for the threads are not read at one moment. */
export async function drain(headquarters: Headquarters, deadlineMs: number): Promise<void> {
  const { dispatcher, statusReader } = headquarters;
  const { outbox, journal } = dispatcher;
  for (let still = 0; still < 2 && systemClock.nowMs() < deadlineMs; ) {
    const idle =
      !dispatcher.busy &&
      outbox.waiting === 0 &&
      journal?.isWaiting !== true &&
      statusReader.inFlight() === 0;
    still = idle ? still + 1 : 0;
    await new Promise((resolveSoon) => setTimeout(resolveSoon, 2));
  }
}

/** When the shards have ended: main takes what they said last, answers and dead letters, and waits for nothing more. */
export function haltMain(headquarters: Headquarters): void {
  const { dispatcher, gathers } = headquarters;
  for (let i = 0; i < LAST_CYCLES && dispatcher.cycle(); i++);
  dispatcher.asks.abandon();
  gathers.abandon();
  headquarters.halted = true;
  dispatcher.nudge();
}
