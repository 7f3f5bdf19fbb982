/** Reads a typed time in the zone of this browser or process, which may not be that of the mesh. */

const TIME_OF_DAY = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/;
const DATE_WITHOUT_ZONE = /^(\d{4}-\d\d-(\d\d))[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)$/;

/**
 * The date of `2030-01-31T18:30` or `2030-01-31 18:30`, or the first `18:30` or `18:30:15` after `nowMs`, in ms since the epoch. Undefined
 * for any other text, and for a day that does not exist. A time that summer time skips is taken by the clock before the change, and
 * one that it repeats is the first of the two.
 */
export function typedTimeMs(text: string, nowMs: number): number | undefined {
  const [, date, day, time] = DATE_WITHOUT_ZONE.exec(text) ?? [];
  if (date !== undefined) {
    const atMs = Date.parse(`${date}T${time}`);
    // Date.parse takes 30 February for a day in March.
    return new Date(date).getUTCDate() === Number(day) && !Number.isNaN(atMs) ? atMs : undefined;
  }
  const match = TIME_OF_DAY.exec(text);
  if (match === null) return undefined;
  const [hours, minutes, seconds] = match.slice(1).map((part) => Number(part ?? 0));
  const now = new Date(nowMs);
  const onDay = (nth: number): number =>
    new Date(now.getFullYear(), now.getMonth(), nth, hours, minutes, seconds).getTime();
  const todayMs = onDay(now.getDate());
  return todayMs > nowMs ? todayMs : onDay(now.getDate() + 1);
}
