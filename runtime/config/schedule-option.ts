/** Checks the option `schedules`. */

import { SCHEDULE_OPTIONS } from "../../actors/thread/call-options.ts";
import { InvalidOptionError } from "../../api/actor/errors.ts";
import { knownOptions, type OptionTable } from "../../api/actor/known-options.ts";
import type { CascadeSchedule } from "../../api/mesh/schedule-api.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { firstCronMs, nextCronMs } from "../../named/schedules/cron.ts";
import type { CheckedSchedule } from "../../operations/agenda/schedules.ts";
import {
  checkStrategy,
  defaultQuorum,
  planGather,
  planOperation,
} from "../../operations/orchestrator/operation-plan.ts";

/** Maximum schedules of a mesh. */
export const MAX_SCHEDULES = 1_000;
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

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null && !Array.isArray(value);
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
    payloadAt: (dateMs) => (typeof payload === "function" ? payload(new Date(dateMs)) : payload),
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
  return (afterMs) => {
    const after = new Date(afterMs);
    const date: unknown = at(after);
    if (date === null) return undefined;
    if (date instanceof Date && date > after) return date.getTime();
    throw new InvalidOptionError(
      `${field}.at`,
      date,
      `a Date after ${after.toISOString()}, or null`,
    );
  };
}
