/** Checks the option `schedules`. */

import { SCHEDULE_OPTIONS } from "../../actors/thread/call-options.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { knownOptions, type OptionTable } from "../../base/api/actor/known-options.ts";
import type { CascadeSchedule } from "../../base/api/mesh/schedule-api.ts";
import { attempt, defined } from "../../base/coordination/primitives/values.ts";
import { isThenable } from "../../base/platform/promises.ts";
import { firstCronMs, nextCronMs } from "../../features/named/schedules/cron.ts";
import type { CheckedSchedule } from "../../operations/agenda/occurrences.ts";
import {
  checkStrategy,
  defaultQuorum,
  planGather,
  planOperation,
} from "../../operations/orchestrator/operation-plan.ts";

/** Maximum schedules of a mesh. */
export const MAX_SCHEDULES = 1_000;
/** See `Times.maxSteps`. An `at` may count from the last time, so a leap can shift its times. */
const MAX_CRON_STEPS = 2_000;
const MAX_AT_STEPS = 200_000;
const NAME = /^[\p{L}\p{N}_-]{1,64}$/u;

/** The schedules of a mesh that starts at `nowMs`, ms since the epoch. Throws InvalidOptionError. */
export function readSchedules(schedules: unknown, nowMs: number): CheckedSchedule[] {
  if (schedules === undefined) return [];
  if (!isObject(schedules) || Object.keys(schedules).length > MAX_SCHEDULES) {
    const expected = `at most ${MAX_SCHEDULES} schedules by name, such as { dim: { cron: "0 0 * * *", payload: "dim" } }`;
    throw new InvalidOptionError("schedules", schedules, expected);
  }
  return Object.entries(schedules).map(([name, schedule]) => {
    if (!NAME.test(name))
      throw new InvalidOptionError(
        "schedules",
        name,
        "a name of at most 64 letters, digits, - and _",
      );
    if (!isObject(schedule) || !("payload" in schedule))
      throw new InvalidOptionError(
        `schedules.${name}`,
        schedule,
        "an object with payload, and with cron or at",
      );
    return readSchedule(
      name,
      knownOptions(
        `schedules.${name}`,
        schedule as CascadeSchedule,
        SCHEDULE_OPTIONS as OptionTable,
      ),
      nowMs,
    );
  });
}

/** The entries of a Map or a promise are not its properties. */
function isObject(value: unknown): value is object {
  return (
    typeof value === "object" && value !== null && !(Symbol.iterator in value) && !isThenable(value)
  );
}

function readSchedule(name: string, schedule: CascadeSchedule, nowMs: number): CheckedSchedule {
  const { payload, verb, readyBy, hold, aheadMs, priority, payloadWeight, idempotent } = schedule;
  const { requiresCapabilities, correlationId, causationId, trinaryExpectation } = schedule;
  const { select, quorum, quorumOf, maxConflictRate, maxTransitRate, answers, oneTruth } = schedule;
  const { strategy = "wave", catchUp = true, windowMs } = schedule;
  const operation = {
    payload: undefined,
    ...defined({ verb, readyBy, hold, aheadMs, priority, payloadWeight, idempotent }),
    ...defined({ requiresCapabilities, correlationId, causationId, trinaryExpectation }),
  };
  const options = {
    catchUp,
    ...defined({ select, quorum, quorumOf, maxConflictRate, maxTransitRate, answers, oneTruth }),
  };
  checkStrategy(strategy);
  planOperation(operation, 0);
  planGather({ ...options, ...defined({ windowMs }) }, defaultQuorum(strategy));
  return {
    name,
    nextMs: readTimes(`schedules.${name}`, schedule, nowMs),
    maxSteps: schedule.cron === undefined ? MAX_AT_STEPS : MAX_CRON_STEPS,
    payload,
    call: { operation, options, strategy },
    windowMs,
  };
}

function readTimes(
  field: string,
  { at, cron, timeZone }: CascadeSchedule,
  nowMs: number,
): CheckedSchedule["nextMs"] {
  if (cron !== undefined && at === undefined) {
    const times = { expression: cron, timeZone: timeZone ?? "UTC" };
    firstCronMs(times, nowMs, { expression: `${field}.cron`, timeZone: `${field}.timeZone` });
    return (afterMs) => nextCronMs(times, afterMs);
  }
  if (typeof at !== "function" || cron !== undefined)
    throw new InvalidOptionError(
      `${field}.at`,
      at,
      "either cron, or a function that returns the first Date after a Date",
    );
  if (timeZone !== undefined)
    throw new InvalidOptionError(`${field}.timeZone`, timeZone, "no value without cron");
  // A throw of `at` is an incident, because what it reads may be missing only for now.
  const first = attempt(() => at(new Date(nowMs)));
  checkedDate(field, first, nowMs);
  return (afterMs) => checkedDate(field, at(new Date(afterMs)), afterMs);
}

/** What `at` has returned for `afterMs`, in ms since the epoch. Throws InvalidOptionError. */
function checkedDate(field: string, date: unknown, afterMs: number): number | undefined {
  if (date === null || date === undefined) return undefined;
  if (date instanceof Date && date.getTime() > afterMs) return date.getTime();
  if (isThenable(date)) date.then(undefined, () => {});
  const expected = `a function that returns a Date after ${new Date(afterMs).toISOString()}, or null, and is not async`;
  throw new InvalidOptionError(`${field}.at`, date, expected);
}
