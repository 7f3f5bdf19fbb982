import { checkDuration } from "../../actors/cell-timers.ts";
import { wallNowMs } from "../../platform/clock.ts";
import { untilAborted } from "../../platform/until-aborted.ts";
import type { Transaction } from "../transaction.ts";
import type { Operation, Wait } from "./history.ts";
import type { Run } from "./run.ts";

/** A sleep of at least this long is written when it begins, so that a replay sleeps only for the rest, ms. */
const LONG_SLEEP_MS = 1000;

/** `ctx.sleep`. Throws InvalidOptionError. */
export function sleeping(run: Run, delayMs: number): Operation {
  checkDuration("delayMs", delayMs, 0);
  const start = (wait: Wait): Promise<void> => {
    const { entry } = wait;
    const nowMs = wallNowMs(run.transaction.cell.clock);
    const wasCutOff = entry !== undefined && entry.attempts > 0 && entry.endedMs === undefined;
    if (entry !== undefined && !wasCutOff) entry.startedMs = Math.round(nowMs);
    if (delayMs >= LONG_SLEEP_MS) void run.flushSoon();
    const sleptMs = wasCutOff ? Math.max(0, nowMs - entry.startedMs) : 0;
    return sleepFor(run.transaction, Math.max(0, delayMs - sleptMs), wait);
  };
  return { type: "sleep", name: "", start };
}

/** Resolves after `delayMs`. Rejects if `wait` is interrupted, and unless it is in a run, at its caller's deadline. */
export function sleepFor(transaction: Transaction, delayMs: number, wait?: Wait): Promise<void> {
  const { cell, signal, isCleaningUp, waitsUntilMs } = transaction;
  const sleep = cell.timers.sleep(delayMs);
  transaction.waitsUntilMs = Math.max(waitsUntilMs, cell.host.thread.nowMs + delayMs);
  // A cancelled stream must not keep its agent waiting.
  if (signal !== undefined && !isCleaningUp) return untilAborted(sleep, [signal]);
  if (wait === undefined) return sleep;
  return new Promise((resolve, reject) => {
    sleep.then(resolve, reject);
    wait.onAbort((error) => {
      transaction.waitsUntilMs = waitsUntilMs;
      reject(error);
    });
  });
}
