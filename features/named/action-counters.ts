import type { ThreadContext } from "../../actors/thread/context.ts";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { isRefusal } from "../../base/api/actor/refusal.ts";
import type { UnreadableStates } from "../../base/api/named/named-agents.ts";
import type { Activation } from "./activation.ts";
import type { NamedThread } from "./thread.ts";

/** An action is timed at most once in this time, ms. The calls in between read no clock and allocate nothing. */
const SAMPLE_MS = 10;
/** A device accepts any action name, so the number of its counters and the length of their names are limited. */
const [MAX_DEVICE_ACTIONS, MAX_NAME_LENGTH] = [32, 64];
/** The name under which the actions beyond those limits are counted. */
export const OTHER_ACTIONS = "(other)";

/** Upper bounds of the buckets of durations, ms. */
export const DURATION_BOUNDS_MS: readonly number[] = [1, 5, 25, 100, 500, 2500, 10_000, 60_000];
/** Cap on `excessFailures`, so that this many successful calls make up for any number of earlier failures. */
const MAX_EXCESS_FAILURES = 20;
/** An action that has not failed for this long is no longer failing, ms. */
const FORGET_MS = 86_400_000;

/** What a worker reports of one action. The durations are those of the `timed` calls. */
export interface ActionReport {
  readonly action: string;
  readonly calls: number;
  readonly errors: number;
  readonly refusals: number;
  readonly failedRuns: number;
  readonly timed: number;
  readonly totalMs: number;
  readonly maxMs: number;
  /** For each limit in {@link DURATION_BOUNDS_MS}, the number of timed calls that took at most that long. */
  readonly below: readonly number[];
  /** The number of recent failures minus the calls without a failure since then; 0 if the action is healthy. */
  readonly excessFailures: number;
  readonly lastFailure: ActionFailure | undefined;
}

/** What a worker reports of all its actions. */
export interface WorkerReport {
  /** The worker's incarnation. A successor has a higher one, and counts from zero. */
  readonly epoch: number;
  /** The actions that have been called, by the index of their kind. */
  readonly kinds: readonly (readonly ActionReport[])[];
  /** By the index of their kind. */
  readonly unreadable?: readonly (UnreadableStates | null)[];
}

/** An error of an action, other than a deliberate refusal. `atMs` is in ms of the mesh clock. */
export interface ActionFailure {
  readonly agent: string;
  readonly error: string;
  readonly atMs: number;
}

/** Counts the calls of one action on one worker, and samples their durations. */
export class ActionCounters {
  calls = 0;
  errors = 0;
  failedRuns = 0;
  #refusals = 0;
  #timed = 0;
  #totalMs = 0;
  #maxMs = 0;
  readonly #below = DURATION_BOUNDS_MS.map(() => 0);
  #nextSampleMs = Number.NEGATIVE_INFINITY;
  #lastFailure: ActionFailure | undefined;
  /**
   * The excess of failures at the time of the last failure. Later successes are subtracted on reading, so they cost
   * nothing.
   */
  #excessFailures = 0;
  #otherCalls = 0;

  /** Counts a call. If it is sampled, returns a function to call once at its end. */
  begin(thread: ThreadContext): (() => void) | undefined {
    this.calls++;
    return thread.nowMs < this.#nextSampleMs ? undefined : this.#sample(thread);
  }

  /** Counts an error of a call of `agent`. A refusal is the action's answer, and no sign that it is broken. */
  fail(agent: string, error: unknown, nowMs: number): void {
    this.errors++;
    if (isRefusal(error)) {
      this.#refusals++;
      return;
    }
    this.#excessFailures = Math.min(MAX_EXCESS_FAILURES, this.#excessAt(nowMs) + 1);
    this.#otherCalls = this.#callsWithoutFailure;
    this.#lastFailure = { agent, error: thrownMessage(error, 200), atMs: nowMs };
  }

  get #callsWithoutFailure(): number {
    return this.calls - this.errors + this.#refusals;
  }

  #excessAt(nowMs: number): number {
    if (nowMs - (this.#lastFailure?.atMs ?? nowMs) > FORGET_MS) return 0;
    const since = Math.max(0, this.#callsWithoutFailure - this.#otherCalls);
    return Math.max(0, this.#excessFailures - since);
  }

  #sample({ nowMs, ports: { clock } }: ThreadContext): () => void {
    this.#nextSampleMs = nowMs + SAMPLE_MS;
    const sinceMs = clock.nowMs();
    return () => {
      const ms = clock.nowMs() - sinceMs;
      this.#timed++;
      this.#totalMs += ms;
      this.#maxMs = Math.max(this.#maxMs, ms);
      for (let i = 0; i < DURATION_BOUNDS_MS.length; i++)
        if (ms <= DURATION_BOUNDS_MS[i]) this.#below[i]++;
    };
  }

  report(action: string, nowMs: number): ActionReport {
    const { calls, errors, failedRuns } = this;
    const excessFailures = this.#excessAt(nowMs);
    return {
      action,
      calls,
      errors,
      failedRuns,
      refusals: this.#refusals,
      timed: this.#timed,
      totalMs: this.#totalMs,
      maxMs: this.#maxMs,
      below: this.#below,
      excessFailures,
      lastFailure: excessFailures > 0 ? this.#lastFailure : undefined,
    };
  }
}

/** Counts an error of an agent's action, and keeps it as that agent's last one. */
export function countActionError(
  { context: { nowMs }, view }: NamedThread,
  { kind, name, row }: Activation,
  action: unknown,
  error: unknown,
): void {
  const counters = kind?.counters.get(action as string);
  counters?.fail(name, error, nowMs);
  if (!isRefusal(error)) view.lastErrors.set(row, thrownMessage(error, 200), nowMs);
  // Raise only the failure count. The error goes to the caller, and must not lower the agent's reliability score.
  if (counters !== undefined) view.registry.failed[row]++;
}

/**
 * Counts a finished call to a device, among the counters of its kind. It is not timed. `failure` is set if
 * the error is the device's fault.
 */
export function countDeviceCall(
  all: Map<string, ActionCounters>,
  action: string,
  isFailed: boolean,
  failure?: ActionFailure,
): void {
  let counters = all.get(action);
  if (counters === undefined) {
    const fits = all.size < MAX_DEVICE_ACTIONS && action.length <= MAX_NAME_LENGTH;
    const name = fits ? action : OTHER_ACTIONS;
    counters = all.get(name) ?? new ActionCounters();
    all.set(name, counters);
  }
  counters.calls++;
  if (failure !== undefined) counters.fail(failure.agent, failure.error, failure.atMs);
  else if (isFailed) counters.errors++;
}
