/** Recurring cascades, which a mesh declares with the option `schedules`. */

import type { AgentSelection, CascadeOptions, Operation } from "./operation-api.ts";

/**
 * A recurring cascade, with a cascade's options. Each occurrence is an operation with the id `NAME@DATE`. None runs from before the
 * schedule was first declared, or before a backup was restored.
 */
export interface CascadeSchedule
  extends Omit<Operation, "id" | "at" | "payload" | "ttlMs">,
    Omit<
      CascadeOptions<AgentSelection>,
      "signal" | "onProgress" | "timeoutMs" | "peopleTimeoutMs"
    > {
  /**
   * Returns the first T after a date. If it returns null or throws, it is asked again each hour, and a throw is an incident. It cannot
   * be async. Give either this or `cron`.
   */
  readonly at?: (after: Date) => Date | null;
  /** A cron expression, such as "0 18 * * MON-FRI". With six fields, the first is the second. */
  readonly cron?: string;
  /** The IANA time zone of `cron`. Default "UTC". */
  readonly timeZone?: string;
  /** The message, or a function that makes it from T when the occurrence begins. If that throws or rejects, the occurrence is a miss. */
  readonly payload: SchedulePayload | ((at: Date) => unknown);
  /** An occurrence's window ends at the next occurrence that is not cancelled, or this long after its T if that is earlier, ms. */
  readonly windowMs?: number;
  /** Whether skipped agents act when they are available again within the window. Default true. */
  readonly catchUp?: boolean;
}

/** Any value. Unlike `unknown`, it lets TypeScript infer the parameter of a function in its place. */
type SchedulePayload = NonNullable<unknown> | null | undefined;
