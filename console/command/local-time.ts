/** Times of day in the time zone of this process. A command line is parsed in its user's process, so that is the user's zone. */

const TIME_OF_DAY = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/;
const MINUTE_MS = 60_000;

/**
 * The first date after `nowMs` with a time such as `18:30` or `18:30:15`, in ISO 8601; undefined for any other text. A time that
 * summer time skips is taken by the clock before the change, and one that it repeats is the first of the two.
 */
export function nextLocalTime(text: string, nowMs: number): string | undefined {
  const [, hours, minutes, seconds = "0"] = TIME_OF_DAY.exec(text) ?? [];
  if (hours === undefined) return undefined;
  const now = new Date(nowMs);
  const onDay = (day: number): number =>
    new Date(
      now.getFullYear(),
      now.getMonth(),
      day,
      Number(hours),
      Number(minutes),
      Number(seconds),
    ).getTime();
  const todayMs = onDay(now.getDate());
  return localDateOf(todayMs > nowMs ? todayMs : onDay(now.getDate() + 1));
}

/** A date to the second, with the local offset: `2030-01-31T18:30:00+01:00`. */
export function localDateOf(atMs: number): string {
  const offsetMs = -new Date(atMs).getTimezoneOffset() * MINUTE_MS;
  const local = new Date(atMs + offsetMs).toISOString().replace(/\.\d+Z$/, "");
  const offset = new Date(Math.abs(offsetMs)).toISOString().slice(11, 16);
  return `${local}${offsetMs < 0 ? "-" : "+"}${offset}`;
}
