import { InvalidOptionError } from "./errors.ts";

/** The end of 1970, ms since the epoch. Any date of this millennium in seconds is a smaller number. */
const MIN_DATE_MS = 365 * 86_400_000;

/**
 * Throws InvalidOptionError for a date in 1970, which comes from seconds or from a delay, and would be due at once. It
 * accepts 0, which means "at once" in any unit, and any date while the clock is in 1970 itself, as a test's may be.
 * `asDelay` says how to give a delay instead.
 */
export function checkDateUnit(
  field: string,
  dateMs: number,
  nowMs: number,
  asDelay: string = `write "in ${dateMs}ms"`,
): void {
  if (!(dateMs > 0 && dateMs < MIN_DATE_MS) || nowMs < MIN_DATE_MS) return;
  throw new InvalidOptionError(field, dateMs, {
    problem: `${dateMs} is a date in 1970, because a date counts ms since the epoch; multiply seconds by 1000, or for a delay, ${asDelay}`,
  });
}
