/** A schedule's last result in words, for `operations` and `health`. */
import type { ScheduleOutcome, ScheduleStatus } from "../../base/api/mesh/open-operations-api.ts";
import { formatDay, formatNumber, present, shortened } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";

/** Maximum characters of the reason for a miss, which may be a user's error. `operations --json` has all of it. */
const MAX_REASON = 120;

/** `T SUCCESS, 6 of 6 READY`, or `T missed: REASON`. Control characters are escaped. */
export function describeOutcome({ arrivalMs, result, miss }: ScheduleOutcome): string {
  const counts =
    result &&
    `${result.status}, ${formatNumber(result.ready)} of ${formatNumber(result.selected)} READY`;
  if (miss === undefined) return present([formatDay(arrivalMs), counts]).join(" ");
  const reason = shortened(escapeControls(miss), MAX_REASON);
  return `${formatDay(arrivalMs)} missed${counts ? ` (${counts})` : ""}: ${reason}`;
}

/** The column LAST of `operations`. */
export function describeLast({ last, silentUntilMs }: ScheduleStatus, style: Style): string {
  const outcome = last === undefined ? "none yet" : describeOutcome(last);
  return present([
    silentUntilMs !== undefined && style.red(`silent until ${formatDay(silentUntilMs)}`),
    last?.miss === undefined ? outcome : style.yellow(outcome),
  ]).join("; ");
}
