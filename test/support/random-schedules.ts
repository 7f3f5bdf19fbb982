// Schedules for the random operations, around a change of summer time. The expected occurrences are written out, so they do not
// depend on the mesh's reading of a cron expression.
import type { SeededRandom } from "../../testing/simulator/random.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
/** No run lasts this long, ms. */
const HORIZON_MS = 12 * HOUR;

/** An occurrence that has to run. `word` is what its agents have in their names. */
export interface Occurrence {
  readonly id: string;
  readonly schedule: string;
  readonly arrivalMs: number;
  readonly windowMs: number;
  readonly word: string;
}

/** When Oslo's clocks change, and the T of 02:05 in that night, in minutes after the change. */
const NIGHTS = [
  // 02:00 becomes 03:00, so the occurrence runs at the change.
  { changeMs: Date.parse("2030-03-31T01:00:00Z"), nightlyMinutes: 0 },
  // 03:00 becomes 02:00, and only the first 02:05 runs.
  { changeMs: Date.parse("2030-10-27T01:00:00Z"), nightlyMinutes: -55 },
];

/** The ledger's key of an occurrence. It is above the keys of calls. */
export function keyOfOccurrence(schedule: string, arrivalMs: number): number {
  return arrivalMs + Number(schedule === "nightly");
}

/** Half of the runs have no schedule. `payloadOf` makes the payload from a key. */
export function drawSchedules(chance: SeededRandom, payloadOf: (key: number) => unknown) {
  const { changeMs, nightlyMinutes } = chance.pick(NIGHTS);
  const startMs = changeMs - chance.pick([2, 8, 58]) * MINUTE;
  if (chance.happens(0.5)) return { startMs, schedules: {}, occurrences: [] };
  const windowMs = chance.pick([3 * MINUTE, 10 * MINUTE]);
  const schedule = (name: string, cron: string, options: object) => ({
    cron,
    timeZone: "Europe/Oslo",
    payload: (at: Date) => payloadOf(keyOfOccurrence(name, at.getTime())),
    ...options,
  });
  const schedules = {
    // The window ends at the next occurrence, unless it is shorter.
    often: schedule("often", "3-59/10 * * * *", {
      select: "charger",
      ...(windowMs < 10 * MINUTE && { windowMs }),
    }),
    nightly: schedule("nightly", "5 2 * * *", {
      select: "feeder-1/charger",
      windowMs: 20 * MINUTE,
    }),
  };
  const occurrences = [
    occurrenceOf("nightly", changeMs + nightlyMinutes * MINUTE, 20 * MINUTE, "feeder-1/charger"),
  ];
  for (let ms = changeMs - 57 * MINUTE; ms < startMs + HORIZON_MS; ms += 10 * MINUTE)
    occurrences.push(occurrenceOf("often", ms, windowMs, "charger"));
  occurrences.sort((a, b) => a.arrivalMs - b.arrivalMs);
  return {
    startMs,
    schedules,
    occurrences: occurrences.filter(({ arrivalMs }) => arrivalMs > startMs),
  };
}

function occurrenceOf(
  schedule: string,
  arrivalMs: number,
  windowMs: number,
  word: string,
): Occurrence {
  return {
    id: `${schedule}@${new Date(arrivalMs).toISOString()}`,
    schedule,
    arrivalMs,
    windowMs,
    word,
  };
}
