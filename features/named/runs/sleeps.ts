import { checkDuration, MAX_DELAY_MS } from "../../../actors/cell/cell-timers.ts";
import { checkDateUnit } from "../../../base/api/actor/date-check.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { untilAborted } from "../../../base/platform/until-aborted.ts";
import type { Transaction } from "../transaction.ts";
import type { Operation, Wait } from "./operation.ts";
import type { Run } from "./run.ts";
import { LONG_SLEEP_MS } from "./stored/records.ts";
import { labelOf } from "./wait-labels.ts";

/**
 * The length of a sleep that begins at `nowMs` (since the epoch), ms. It is 0 for a past date or a negative delay.
 * Throws InvalidOptionError.
 */
export function delayOf(time: number | Date, nowMs: number): number {
  if (time instanceof Date ? Number.isNaN(time.getTime()) : typeof time !== "number")
    throw new InvalidOptionError("sleep: time", String(time), "a valid Date, or a delay in ms");
  if (typeof time === "number" && Number.isFinite(time) && time > MAX_DELAY_MS)
    throw new InvalidOptionError(
      "sleep: time",
      time,
      "a delay in ms; for a date, pass new Date(ms)",
    );
  if (time instanceof Date) checkDateUnit("sleep: time", time.getTime(), nowMs, "pass a number");
  const givenMs = time instanceof Date ? time.getTime() - nowMs : time;
  return checkDuration("delayMs", Number.isFinite(givenMs) && givenMs < 0 ? 0 : givenMs, 0);
}

/** `ctx.sleep`, for a delay in ms or until a date. Throws InvalidOptionError. */
export function sleeping(run: Run, given: number | Date): Operation {
  const time = given instanceof Date ? new Date(given) : given;
  const isLongWait = delayOf(time, run.wallMs()) >= LONG_SLEEP_MS;
  const start = (wait: Wait): Promise<void> => {
    const { entry } = wait;
    const nowMs = run.wallMs();
    const delayMs = delayOf(time, nowMs);
    if (entry === undefined) return idleFor(run, wait, delayMs);
    // This also replaces the label of a model, or of the action's own code.
    if (run.isRun && entry.parent < 0) run.transaction.cell.waitsFor(labelOf(entry) as string);
    const wasCutOff = entry.attempts > 0 && entry.endedMs === undefined;
    if (!wasCutOff) {
      entry.startedMs = nowMs;
      entry.dueMs = nowMs + delayMs;
      return idleFor(run, wait, delayMs);
    }
    // A stored sleep may have only its start, without `dueMs`. The inner `max` keeps a clock that was set back
    // from lengthening the sleep.
    const dueMs = entry.dueMs ?? entry.startedMs + delayMs;
    return idleFor(run, wait, Math.max(0, dueMs - Math.max(nowMs, entry.startedMs)));
  };
  return { type: "sleep", name: "", isLongWait, start };
}

/** Like {@link sleepFor}, until a time in ms since the epoch. The run may be suspended meanwhile. */
export function idleUntil(run: Run, wait: Wait, untilMs: number): Promise<void> {
  return idleFor(run, wait, Math.max(0, untilMs - run.wallMs()));
}

function idleFor(run: Run, wait: Wait, delayMs: number): Promise<void> {
  const sleep = sleepFor(run.transaction, delayMs, wait);
  const untilMs = run.wallMs() + delayMs;
  wait.idleUntilMs = untilMs;
  run.onIdle(wait, delayMs);
  const end = (): void => {
    if (wait.idleUntilMs === untilMs) wait.idleUntilMs = undefined;
  };
  sleep.then(end, end);
  return sleep;
}

/**
 * Resolves after `delayMs`. Rejects if `wait` is interrupted. Outside a run, it also rejects at the caller's deadline.
 */
export function sleepFor(transaction: Transaction, delayMs: number, wait?: Wait): Promise<void> {
  const { cell, signal, isCleaningUp, waits } = transaction;
  const earlierUntilMs = waits.untilMs;
  const sleep = cell.timers.sleep(delayMs);
  waits.extendTo(cell.host.thread.nowMs + delayMs);
  // A cancelled stream must not keep its agent waiting.
  if (signal !== undefined && !isCleaningUp) return untilAborted(sleep, [signal]);
  if (wait === undefined) return sleep;
  return new Promise((resolve, reject) => {
    sleep.then(resolve, reject);
    wait.onAbort((error) => {
      waits.untilMs = earlierUntilMs;
      reject(error);
    });
  });
}
