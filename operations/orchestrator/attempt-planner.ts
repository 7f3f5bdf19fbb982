import { deviceTrafficMs } from "../../base/coordination/planning/device-traffic.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { aheadFlags, OperationFlag } from "../../mailbox/operation-frame.ts";
import { questionOf } from "./forecasts.ts";
import type { GatherPlan } from "./gather.ts";
import type { Attempt } from "./operation-attempt.ts";
import { factsOf, flagsOf } from "./operation-plan.ts";
import { type TimeLimits, timesAt } from "./operation-times.ts";
import type { TurnPorts } from "./priority-phases.ts";
import { countSkips, type Skip } from "./skips.ts";

/** Share of the sectors that must confirm before a wave proceeds. */
const SECTOR_THRESHOLD = 0.98;

/** Dependencies of {@link AttemptPlanner}. */
export interface PlannerPorts extends TurnPorts {
  /** Bits of these capabilities, low and high word. */
  readonly capabilityBits: (names: readonly string[]) => readonly [low: number, high: number];
}

/** Turns an attempt of an operation into what its sectors are told: T, the deadlines, the message's id and the flags. */
export class AttemptPlanner {
  readonly #ports: PlannerPorts;
  readonly #tag: string;
  readonly #startedMs: number;

  constructor(ports: PlannerPorts) {
    this.#ports = ports;
    this.#startedMs = ports.thread.ports.clock.nowMs();
    this.#tag = Math.floor(ports.random.next() * 2 ** 32).toString(36);
  }

  /** The plan of `attempt`, which has the number `operation`, begins at `nowMs` and goes to this many `sectors`. */
  plan(
    attempt: Attempt,
    operation: number,
    nowMs: number,
    sectors: number,
    leftOut: Skip[],
  ): GatherPlan {
    const { plan, settings } = attempt;
    const offsetMs = wallOffsetMs(this.#ports.thread.ports.clock);
    const arrivalMs = this.#arrivalMs(attempt, nowMs, offsetMs);
    const reportsMs = settings.isWindowChosen
      ? 0
      : deviceTrafficMs(this.#ports.thread.view, attempt.agents);
    const hasTimeout = arrivalMs === 0 || settings.isTimeoutChosen;
    const limits: TimeLimits = {
      afterMs: settings.windowMs + reportsMs,
      closeByMs: hasTimeout ? nowMs + settings.timeoutMs : Number.POSITIVE_INFINITY,
      expiresMs: attempt.turn?.expiresMs ?? nowMs + plan.ttlMs,
    };
    const { closeMs, deadlineMs } = timesAt(arrivalMs, limits);
    const isDate = plan.at.kind === "time" && plan.at.wallOffsetMs !== undefined;
    const recordedId =
      settings.entry?.gathers.length === 0 && attempt.kind === settings.entry.asked.kind
        ? settings.recorded?.messageId
        : undefined;
    const messageId =
      attempt.root?.messageId ??
      recordedId ??
      `${Math.floor(nowMs).toString(36)}-${this.#tag}-${operation}`;
    const ttlMs = deadlineMs - nowMs;
    const strategy = attempt.kind === "scatter-gather" ? attempt.kind : "broadcast";
    const context = this.#ports.spans.telemetry?.activeBytes();
    const [requiresLow, requiresHigh] = this.#ports.capabilityBits(plan.requiresCapabilities);
    const isRoutedAtSend = this.isRoutedAtSend(attempt);
    return {
      payload: plan.payload,
      facts: factsOf(plan, messageId, strategy, ttlMs, context),
      root: attempt.root?.operation,
      createdMs: nowMs,
      arrivalMs,
      closeMs,
      deadlineMs,
      ...(isDate && { dated: { ...limits, wallOffsetMs: offsetMs } }),
      ...(settings.isTimeoutChosen && { closeByMs: limits.closeByMs }),
      readyBy: plan.readyBy,
      priority: plan.priority,
      flags:
        flagsOf(plan, settings, attempt.isWave || attempt.wasWave === true, attempt.agents.length) |
        aheadFlags(Math.floor(Math.max(0, Math.min(plan.aheadMs ?? 0, arrivalMs - nowMs)))) |
        (isRoutedAtSend ? OperationFlag.ROUTED_AT_SEND : 0) |
        (attempt.isOverdue === true ? OperationFlag.OVERDUE : 0) |
        (this.#mayRepeat(attempt, arrivalMs) ? OperationFlag.MAY_REPEAT : 0),
      // A share of the sectors that have agents in the operation.
      threshold: attempt.isWave ? Math.ceil(SECTOR_THRESHOLD * sectors) : 0,
      requiresLow,
      requiresHigh,
      ...(settings.call && { call: settings.call }),
      ...defined({ earlier: attempt.earlier, firstDueMs: attempt.firstDueMs }),
      ...(leftOut.length > 0 && { leftOut: countSkips(leftOut) }),
    };
  }

  /** Acts do not wait for the operation's record, so a crash may have lost a call of the same plan whose acts were due. */
  #mayRepeat({ mayRepeat, plan, dueMs = 0 }: Attempt, arrivalMs: number): boolean {
    const { request, aheadMs = 0 } = plan;
    const isPlan = request?.id !== undefined && request.dateMs !== undefined;
    return mayRepeat === true || (isPlan && (arrivalMs || dueMs) - aheadMs <= this.#startedMs);
  }

  #arrivalMs(attempt: Attempt, nowMs: number, offsetMs: number): number {
    const { plan } = attempt;
    if (plan.at.kind === "now") return 0;
    if (plan.at.kind === "earliest-quorum") return this.#earliestMs(attempt, nowMs);
    // The wall clock may have stepped since the date was read, as during an earlier phase.
    const atMs = plan.at.atMs + ((plan.at.wallOffsetMs ?? offsetMs) - offsetMs);
    // 0 would mean that there is no T.
    return Math.max(atMs, plan.at.orLater === true ? this.#earliestMs(attempt, nowMs) : 1);
  }

  #earliestMs({ plan, settings, agents, isWave }: Attempt, nowMs: number): number {
    const { forecasts, thread, gathers } = this.#ports;
    const question = questionOf(plan, settings, agents, nowMs);
    const earliestMs = forecasts.earliestQuorumMs(question);
    thread.hiddenClasses.keep("question", Object.assign(question, { payload: undefined }));
    // No message has left yet. For thousands of agents and code that is not compiled, choosing takes a while.
    return earliestMs + (thread.refreshClock() - nowMs) + (isWave ? gathers.roundTripMs : 0);
  }

  /** The time from a call to the earliest T, if no timeout or time to live limited it, ms. */
  neededMs({ plan, settings, agents: routable, shut }: Attempt): number {
    const agents = routable.length > 0 ? routable : shut;
    const { forecasts, thread } = this.#ports;
    const nowMs = thread.ports.clock.nowMs();
    const unlimited = { ttlMs: Number.POSITIVE_INFINITY, timeoutMs: undefined };
    const question = { ...questionOf(plan, settings, agents, nowMs), ...unlimited };
    return forecasts.earliestQuorumMs(question) - nowMs;
  }

  /** Whether the sectors apply the routes. A T that the mesh chooses is so near that those at the call stay valid. */
  isRoutedAtSend({ plan, earlier, isOverdue }: Attempt): boolean {
    return plan.at.kind === "time" || earlier !== undefined || isOverdue === true;
  }
}
