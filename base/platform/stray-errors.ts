/**
 * Unhandled rejections and exceptions of timers and callbacks. In ordinary Node they end the process; here thousands of
 * agents share the thread, so they are reported and the thread continues.
 */
import { describeError } from "../api/actor/error-details.ts";
import { MeshError } from "../api/actor/errors.ts";
import { systemClock } from "./clock.ts";
import { framesOf, isOwnFrame } from "./modules/load-error.ts";

/** Receives a stray error; `skipped` counts those suppressed since the last report. */
export type StrayListener = (thrown: unknown, skipped: number) => void;

/** The rate-limit window, ms. Within it each error is reported once, up to {@link STRAYS_PER_WINDOW} distinct errors. */
export const STRAY_WINDOW_MS = 10_000;
/** See {@link STRAY_WINDOW_MS}. */
export const STRAYS_PER_WINDOW = 50;

/**
 * Matches a stack frame of a `ctx` method. Such an error is the agent's, even if a timer called the method directly.
 */
const CONTEXT_CALL =
  /\n\s+at (?:\w+\.)?(?:tell|ask|emit|delegate|find|ref|spawn|stop|(?:un)?watch|stash|unstashAll|become|once|every|sleep) /;

/** Errors that the runtime has handed to an agent's code. */
const handedOver = new WeakSet<object>();

let listener: StrayListener | undefined;
const reported = new Set<string>();
let windowEndMs = 0;
let skipped = 0;

/** From now on stray errors of this thread go to `hear`, instead of ending the thread. */
export function catchStrayErrors(hear: StrayListener): void {
  if (listener === undefined)
    process.on("uncaughtException", onStray).on("unhandledRejection", onStray);
  listener = hear;
  reported.clear();
  skipped = 0;
}

/** Reports a stray error to this thread's listener, within the rate limit. */
export function reportStrayError(thrown: unknown): void {
  const nowMs = systemClock.nowMs();
  if (nowMs >= windowEndMs) {
    reported.clear();
    windowEndMs = nowMs + STRAY_WINDOW_MS;
  }
  const error = reported.size < STRAYS_PER_WINDOW ? describeError(thrown) : undefined;
  const key = `${error?.message}\n${error?.stack}`;
  if (error === undefined || reported.has(key)) {
    skipped++;
    return;
  }
  reported.add(key);
  listener?.(thrown, skipped);
  skipped = 0;
}

/** Throws an error to an agent's code. If that leaves it unhandled, it is reported, and does not end the thread. */
export function throwToAgent(error: unknown): never {
  if (error instanceof Error) handedOver.add(error);
  throw error;
}

/** Ends this thread with `error`, whatever handlers agent modules have installed. */
export function crashThread(error: unknown): void {
  setImmediate(() => {
    process.removeAllListeners("uncaughtException");
    throw error;
  });
}

function onStray(thrown: unknown): void {
  if (isRuntimeFault(thrown)) crashThread(thrown);
  else reportStrayError(thrown);
}

/** A bug in the runtime may have left a cycle half done, which only a successor can recover from. */
function isRuntimeFault(thrown: unknown): boolean {
  if (handedOver.has(thrown as object)) return false;
  const frames = framesOf(thrown);
  if (frames.length === 0 || thrown instanceof MeshError) return false;
  return frames.every(isOwnFrame) && !CONTEXT_CALL.test(String((thrown as Error).stack));
}
