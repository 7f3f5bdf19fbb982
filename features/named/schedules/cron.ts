import { createRequire } from "node:module";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";

/** When a cron call runs. */
export interface CronTimes {
  readonly expression: string;
  readonly timeZone: string;
}

/** Maximum characters of a cron expression, which is stored with its agent. */
const MAX_EXPRESSION = 1000;
const EXPECTED = `a cron expression, such as "0 9 * * MON-FRI", of at most ${MAX_EXPRESSION} characters`;
/** The names of the inputs in error messages. */
const FIELDS = { expression: "schedule.cron: expression", timeZone: "schedule.cron: timeZone" };
const require = createRequire(import.meta.url);

/** The first matching time after `afterMs`, ms since the epoch; undefined if there is none. */
export function nextCronMs(
  { expression, timeZone }: CronTimes,
  afterMs: number,
): number | undefined {
  // Loaded on first use: every worker would otherwise pay for it at its start.
  const { Cron, CronPattern } = require("croner") as typeof import("croner");
  const listed = withListedTimes(expression, new CronPattern(expression));
  return new Cron(listed, { timezone: timeZone, fixedTimeRule: "no-wildcard" })
    .nextRun(new Date(afterMs))
    ?.getTime();
}

/**
 * When daylight saving time changes, the library treats an expression with a wildcard or step in its time as an interval,
 * and any other as times of the day. Only one that matches every hour is an interval, so this spells the others out.
 */
function withListedTimes(
  expression: string,
  { second, minute, hour }: Record<"second" | "minute" | "hour", readonly number[]>,
): string {
  const fields = expression.trim().split(/\s+/);
  // A name, such as `@daily`.
  if (fields.length === 1) return expression;
  const listOf = (matches: readonly number[]): string =>
    matches.flatMap((isMatch, value) => (isMatch ? value : [])).join();
  const days = fields.slice(fields.length === 5 ? 2 : 3);
  const hours = hour.every(Boolean) ? "*" : listOf(hour);
  return [listOf(second), listOf(minute), hours, ...days].join(" ");
}

/** Like {@link nextCronMs}, for a user's input. Throws InvalidOptionError, also if no time matches. */
export function firstCronMs(
  times: CronTimes,
  afterMs: number,
  fields: Record<keyof CronTimes, string> = FIELDS,
): number {
  const { expression, timeZone } = times;
  if (typeof timeZone !== "string" || !attempt(() => new Intl.DateTimeFormat("en", { timeZone })))
    throw new InvalidOptionError(
      fields.timeZone,
      timeZone,
      'an IANA name, such as "Europe/Berlin"',
    );
  const invalid = (expected: string): Error =>
    new InvalidOptionError(fields.expression, expression, expected);
  // Reject colons, because the library would parse such text as a date instead of a cron expression.
  if (
    typeof expression !== "string" ||
    expression.length > MAX_EXPRESSION ||
    expression.includes(":")
  )
    throw invalid(EXPECTED);
  let firstMs: number | undefined;
  try {
    firstMs = nextCronMs(times, afterMs);
  } catch (error) {
    throw invalid(`${EXPECTED} (${thrownMessage(error, 200).replace(/^CronPattern: /, "")})`);
  }
  if (firstMs === undefined) throw invalid("one that matches a future date");
  return firstMs;
}
