// A deploy moves a schedule into the past before it has ever run.
import { expect, test } from "vitest";
import { adopt } from "../../operations/agenda/schedule-adoption.ts";

const [MINUTE, DAY] = [60_000, 86_400_000];

/** The schedule was declared at minute 0 for minute 40. A deploy at minute 30 moves it. */
function movedTo(minute: number) {
  const offsetMs = minute * MINUTE;
  const nextMs = (ms) => (Math.floor((ms - offsetMs) / DAY) + 1) * DAY + offsetMs;
  const mark = { schedule: "on", afterMs: 0, promise: { dateMs: 40 * MINUTE, gapMs: DAY } };
  return adopt({ nextMs, maxSteps: 1000 }, mark, [], 30 * MINUTE);
}

test.each([-10, 5, 25])("the old T is a miss if the new one, minute %d, has passed", (minute) => {
  expect(movedTo(minute)).toMatchObject({
    missedMs: 40 * MINUTE,
    promisedMs: DAY + minute * MINUTE,
  });
});

test.each([35, 40, 90])("nothing is missed if the new one, minute %d, is ahead", (minute) => {
  expect(movedTo(minute)).toMatchObject({ missedMs: undefined, promisedMs: minute * MINUTE });
});
