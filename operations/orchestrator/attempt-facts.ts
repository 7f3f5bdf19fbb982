import type { CascadePhase, SkipCounts } from "../../base/api/mesh/operation-api.ts";
import { addSkipCounts } from "../../base/api/mesh/skip-counts.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { cascadeOutcome } from "./cascade-outcome.ts";
import type { Ended } from "./ended.ts";
import type { Gather, GatherPlan } from "./gather.ts";
import type { GatherAbout } from "./gather-ports.ts";
import type { Attempt } from "./operation-attempt.ts";
import type { OperationEntry, OperationResult } from "./operation-entry.ts";
import type { Asked } from "./operation-request.ts";
import { countSkips, type Skip } from "./skips.ts";

/** What the list of operations shows of an attempt. */
export function askedOf({ plan, kind }: Attempt): Asked {
  return { ...plan, kind: kind === "cascade" ? kind : "scatter-gather" };
}

/** The attempt as a part of `entry`, whose cancellation aborts it. */
export function withEntry(attempt: Attempt, entry: OperationEntry): Attempt {
  return { ...attempt, settings: { ...attempt.settings, entry, signal: entry.controller.signal } };
}

/** The result for the calls that join a resumed or retried operation. */
export function resultOf(
  { kind, plan, isWave, wasWave }: Attempt,
  ended: readonly Ended[],
  phases: readonly CascadePhase[],
): OperationResult {
  if (kind !== "cascade") return ended[0].outcome;
  const strategy = plan.request?.strategy ?? (isWave || wasWave ? "wave" : "parallel");
  return cascadeOutcome(strategy, ended, phases);
}

/** What another process needs besides the plan to finish an operation. */
export function aboutOf({ kind, next, settings }: Attempt, { leftOut }: GatherPlan): GatherAbout {
  const { windowMs, thresholds } = settings;
  return { kind, windowMs, thresholds, ...defined({ next, leftOut }) };
}

/** All skips of an attempt by reason, with those of its earlier attempts. */
export function skippedByOf({ plan }: Gather, bySectors: readonly Skip[]): SkipCounts {
  // The journal does not have the reasons.
  const earlier = plan.earlier?.skipped ? { unavailable: plan.earlier.skipped } : undefined;
  return addSkipCounts([plan.leftOut, earlier, countSkips(bySectors)]);
}
