import { hasOpenLaters } from "../../actors/cell/open-laters.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { realPause } from "../../base/platform/scheduler.ts";
import type { MainServices } from "./main-services.ts";

/** Limit on main's cycles after the workers have ended; far more than needed to empty their lanes. */
const LAST_CYCLES = 10_000;
/** Time that the journal gets to take the waiting events at a stop, ms. */
const STORE_MS = 10_000;

/**
 * Waits until no message is in flight and no `later` is open, or the deadline passes. The mesh must be idle twice in a row, because the threads
 * are not sampled atomically. `deferred` counts the messages that are left for the next start.
 */
export async function drain(
  mainServices: MainServices,
  deadlineMs: number,
  deferred: () => number = () => 0,
): Promise<void> {
  const { dispatcher, statusReader, gathers } = mainServices;
  const { outbox, journal } = dispatcher;
  for (let still = 0; still < 2 && systemClock.nowMs() < deadlineMs;) {
    const idle =
      !dispatcher.busy &&
      outbox.waiting === 0 &&
      journal?.isWaiting !== true &&
      !hasOpenLaters(dispatcher.view) &&
      !mainServices.operations.open.isClosing &&
      mainServices.membership?.isBusy !== true &&
      systemClock.nowMs() > gathers.embargoEndMs &&
      statusReader.inFlight() === deferred();
    still = idle ? still + 1 : 0;
    await realPause(2);
  }
}

/**
 * Waits for the listeners that are working, until `deadlineMs` of the mesh clock, and journals the events that are left. Call it
 * after the workers have ended, whose hooks may have emitted.
 */
export async function awaitListeners(
  { dispatcher, events }: MainServices,
  deadlineMs: number,
): Promise<void> {
  const { journal } = dispatcher;
  takeLastFrames(dispatcher);
  events.flush();
  while (events.outbox.isWorking() && systemClock.nowMs() < deadlineMs) await realPause(2);
  events.outbox.storeAll();
  const storedByMs = systemClock.nowMs() + STORE_MS;
  // They may not fit into the journal's ring at once.
  while (journal?.events.isWaiting && !journal.fault && systemClock.nowMs() < storedByMs)
    await realPause(2);
}

function takeLastFrames(dispatcher: MainServices["dispatcher"]): void {
  for (let i = 0; i < LAST_CYCLES && dispatcher.cycle(); i++);
}

/**
 * Call after the workers have ended: processes their last answers and dead letters, then abandons every wait. `isStop` is false
 * for a simulated crash.
 */
export function haltMain(mainServices: MainServices, isStop: boolean): void {
  const { dispatcher, gathers } = mainServices;
  takeLastFrames(dispatcher);
  if (isStop) {
    mainServices.events.flush();
    mainServices.events.outbox.storeAll();
  }
  dispatcher.asks.abandon();
  dispatcher.outbox.receipts.releaseAll();
  gathers.abandon();
  mainServices.operations.agenda.abandon();
  mainServices.operations.delegations.abandon();
  mainServices.events.outbox.halt(isStop);
  mainServices.logLosses();
  const { journal, thread } = dispatcher;
  if (isStop && journal !== undefined)
    mainServices.deadLetterStore.storeAtStop(() => ({
      origin: journal.origin,
      sequence: ++thread.sequence,
    }));
  // The journal must learn of those, and which events have ended.
  if (isStop) dispatcher.commitCycle();
  mainServices.halted = true;
  dispatcher.thread.nudge();
}
