import type { AskOptions, SendOptions, TellOptions } from "../../base/api/actor/context.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { checkType } from "../../base/api/actor/known-options.ts";
import { MAX_DATE_MS } from "../../base/coordination/planning/arrival-time.ts";

const PRIORITIES: readonly unknown[] = [0, 1, 2, 3];

/** Throws InvalidOptionError, naming the field, for an invalid priority or time. */
export function checkSendOptions(options: AskOptions | SendOptions | undefined): void {
  if (options === undefined) return;
  if (typeof options !== "object" || options === null)
    throw new InvalidOptionError("options", options, "an object");
  const { priority } = options;
  if (priority !== undefined && !PRIORITIES.includes(priority))
    throw new InvalidOptionError("priority", priority, "a whole number from 0 to 3");
  checkTime("ttlMs", options.ttlMs);
  const { timeoutMs, signal } = options as AskOptions;
  checkTime("timeoutMs", timeoutMs);
  if (signal !== undefined) checkType("signal", signal, "signal");
}

/** Like {@link checkSendOptions}, and also checks `durable` and `volatile`, which only a `tell` has. */
export function checkTellOptions(options: TellOptions | undefined): void {
  if (options === undefined) return;
  checkSendOptions(options);
  const { durable, volatile } = options;
  checkBoolean("durable", durable);
  checkBoolean("volatile", volatile);
  if (durable === true && volatile === true)
    throw new InvalidOptionError("volatile", volatile, "either durable or volatile, not both");
}

/** Like {@link checkSendOptions}, and also throws for options that only a `tell` may have. */
export function checkAskOptions(options: AskOptions | undefined): void {
  if (options === undefined) return;
  checkSendOptions(options);
  const { durable, volatile } = options as TellOptions;
  checkAbsent("durable", durable);
  checkAbsent("volatile", volatile);
}

function checkAbsent(field: string, value: unknown): void {
  if (value !== undefined)
    throw new InvalidOptionError(field, value, "no value: this option applies to tell, not to ask");
}

function checkBoolean(field: string, value: boolean | undefined): void {
  if (value === undefined || typeof value === "boolean") return;
  throw new InvalidOptionError(field, value, "true or false");
}

function checkTime(field: string, value: number | undefined): void {
  if (value === undefined || (typeof value === "number" && value >= 0 && isTime(value))) return;
  throw new InvalidOptionError(field, value, "ms from 0 up, or Infinity");
}

function isTime(ms: number): boolean {
  return ms <= MAX_DATE_MS || ms === Number.POSITIVE_INFINITY;
}

/** The deadline `ms` from now, ms of the mesh clock; 0 for never, as in frames. */
export function deadlineAfter(nowMs: number, ms: number | undefined): number {
  return ms === undefined || ms === Number.POSITIVE_INFINITY ? 0 : nowMs + ms;
}
