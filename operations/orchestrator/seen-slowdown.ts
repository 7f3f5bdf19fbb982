/**
 * Learns how slow the workers are from the operations that they have missed. The cause may be one that the system does not
 * report: a quota outside the process's view, swapping, or the agents' other work.
 */

import type { ThreadContext } from "../../actors/thread/context.ts";
import { knownSlowdownOf, slowdownOf, workerTimeMs } from "../../actors/thread/worker-time.ts";
import { HOLD_MARGIN } from "../../base/coordination/planning/worker-speed.ts";
import { CONTROL_SEEN_SLOWDOWN_F64 } from "../../mailbox/layout.ts";
import { ROW_READY_ERROR } from "../../mailbox/operation-frame.ts";
import type { Gather } from "./gather.ts";
import { errorsOf } from "./gather-outcome.ts";

/** An operation with less work than this says nothing about speed: one stall makes it miss, ms. */
const MIN_WORK_MS = 10;
/** Limit on the seen slowdown, as a multiple of the known one. More is a hang. */
const MAX_FACTOR = 32;
/** The seen slowdown falls to this share after each operation that was on time. One step too far still fits the margin. */
const FALL = 0.8;
/** An operation was on time if this share of its agents was READY by T. */
const ON_TIME_SHARE = 0.9;

/** Call when the workers have done only `doneShare` (0 to 1) of `agents` by the end of their operation. */
export function learnFromMiss(
  { plan, view, nowMs }: ThreadContext,
  gather: Gather,
  agents: Int32Array,
  doneShare: number,
): void {
  const workMs = workerTimeMs(plan, view, agents);
  if (workMs < MIN_WORK_MS) return;
  const { createdMs, arrivalMs, deadlineMs } = gather.plan;
  const firstSendMs = Math.max(createdMs, arrivalMs - HOLD_MARGIN * workMs);
  const neededMs = (Math.min(deadlineMs, nowMs) - firstSendMs) / doneShare;
  view.controlDoubles[CONTROL_SEEN_SLOWDOWN_F64] = Math.min(
    MAX_FACTOR * knownSlowdownOf(plan, view),
    slowdownOf(plan, view) * Math.max(1, neededMs / workMs),
  );
}

/** Call when an operation has reached its quorum. */
export function learnFromSuccess(
  { plan, view }: ThreadContext,
  gather: Gather,
  agents: Int32Array,
): void {
  const { controlDoubles } = view;
  if (controlDoubles[CONTROL_SEEN_SLOWDOWN_F64] <= 1) return;
  if (workerTimeMs(plan, view, agents) < MIN_WORK_MS) return;
  const onTime = errorsOf([gather], ROW_READY_ERROR).filter((lateMs) => lateMs <= 0).length;
  if (onTime >= ON_TIME_SHARE * gather.addressed) controlDoubles[CONTROL_SEEN_SLOWDOWN_F64] *= FALL;
}
