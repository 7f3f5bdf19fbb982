/**
 * Restart policy, in Erlang/OTP's terms: whether, when and how often a failed child is restarted. The functions are
 * pure: time and randomness are arguments, and the decision is returned.
 *
 * Unlike in OTP, intensity is counted per child. A supervisor here has thirty unrelated children, and one in a crash
 * loop must not take down its twenty-nine siblings.
 */
import type { Random } from "../base/api/actor/ports.ts";
import type {
  Backoff,
  ExceededAction,
  RestartStrategy,
  RestartType,
  Supervision,
  SupervisionOptions,
} from "../base/api/mesh/supervision.ts";
import { ArgumentError } from "../base/coordination/primitives/check.ts";
import { backOffMs } from "../base/platform/back-off.ts";

/** How a child ended: it finished, it was told to stop, or it failed (threw, was killed, lost its thread). */
export type ExitReason = "normal" | "shutdown" | "failed";

/** Allows five restarts a minute, the first immediately, then quarantines only the failing child. */
export const DEFAULT_SUPERVISION: Supervision = Object.freeze({
  strategy: "one-for-one",
  intensity: Object.freeze({ maxRestarts: 5, withinMs: 60_000 }),
  backoff: Object.freeze({ firstMs: 100, factor: 2, maxMs: 10_000, jitter: 0.5 }),
  whenExceeded: "quarantine",
});

/** Every {@link RestartType}. */
export const RESTART_TYPES: readonly RestartType[] = ["permanent", "transient", "temporary"];
const STRATEGIES: readonly RestartStrategy[] = ["one-for-one", "one-for-all", "rest-for-one"];
const EXCEEDED_ACTIONS: readonly ExceededAction[] = ["quarantine", "escalate"];

/** Applies defaults and validates. Throws a RangeError that names the field under `path`, the value and what was expected. */
export function completeSupervision(
  options: SupervisionOptions = {},
  path = "supervision",
): Supervision {
  const expect = (field: string, value: unknown, isValid: boolean, expected: string): void => {
    if (isValid) return;
    const shown = typeof value === "string" ? JSON.stringify(value) : String(value);
    throw new ArgumentError(`${path}.${field}`, expected, value, shown);
  };
  const fallback = DEFAULT_SUPERVISION;
  const intensity = { ...fallback.intensity, ...options.intensity };
  const backoff = { ...fallback.backoff, ...options.backoff };
  const strategy = options.strategy ?? fallback.strategy;
  const whenExceeded = options.whenExceeded ?? fallback.whenExceeded;
  const { maxRestarts, withinMs } = intensity;
  const { firstMs, factor, maxMs, jitter } = backoff;
  expect("strategy", strategy, STRATEGIES.includes(strategy), `one of ${STRATEGIES.join(", ")}`);
  const isAction = EXCEEDED_ACTIONS.includes(whenExceeded);
  expect("whenExceeded", whenExceeded, isAction, `one of ${EXCEEDED_ACTIONS.join(", ")}`);
  const isCount = Number.isInteger(maxRestarts) && maxRestarts >= 0 && maxRestarts <= 1_000;
  expect("intensity.maxRestarts", maxRestarts, isCount, "a whole number from 0 to 1000");
  expect("intensity.withinMs", withinMs, withinMs > 0 && withinMs < Infinity, "ms above 0");
  expect("backoff.firstMs", firstMs, firstMs >= 0 && firstMs < Infinity, "ms from 0 up");
  expect("backoff.factor", factor, factor >= 1 && factor < Infinity, "a number from 1 up");
  const isLonger = maxMs >= firstMs && maxMs < Infinity;
  expect("backoff.maxMs", maxMs, isLonger, `ms from ${firstMs} (firstMs) up`);
  expect("backoff.jitter", jitter, jitter >= 0 && jitter <= 1, "a number from 0 to 1");
  return Object.freeze({
    strategy,
    intensity: Object.freeze(intensity),
    backoff: Object.freeze(backoff),
    whenExceeded,
  });
}

/** Whether a child of this type is restarted after ending for this reason. */
export function wantsRestart(type: RestartType, reason: ExitReason): boolean {
  return type === "permanent" || (type === "transient" && reason === "failed");
}

/**
 * Delay in ms before the restart that follows `earlier` restarts in the window. Draws a random number only if there is
 * a delay.
 */
export function backoffMs(backoff: Backoff, earlier: number, random: Random): number {
  if (earlier === 0) return 0;
  return backOffMs({ ...backoff, mostMs: backoff.maxMs }, earlier, random.next());
}

/** The children, out of `count`, that a strategy restarts when `child` fails, in start order. */
export function restartGroup(strategy: RestartStrategy, child: number, count: number): number[] {
  if (strategy === "one-for-one") return [child];
  const first = strategy === "one-for-all" ? 0 : child;
  return Array.from({ length: count - first }, (_, index) => first + index);
}
