import { MeshError } from "../../base/api/actor/errors.ts";
import type { GatherResult, SkipCounts } from "../../base/api/mesh/operation-api.ts";
import { describeSkips } from "../../base/api/mesh/skip-counts.ts";
import { writeMeaning } from "../../base/coordination/conflicts/written-value.ts";
import { contradicting } from "../../base/coordination/safeguards/disagreement.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { AttemptPlanner } from "./attempt-planner.ts";
import type { Gather } from "./gather.ts";
import { gatherOutcome, type OutcomeFacts } from "./gather-outcome.ts";
import { type Attempt, noAgentInTime } from "./operation-attempt.ts";
import type { GatherSettings } from "./operation-plan.ts";
import type { OrchestratorPorts } from "./orchestrator-ports.ts";
import { learnFromSuccess } from "./seen-slowdown.ts";
import { withShortfall } from "./shortfall.ts";

/** The collaborators of {@link AttemptJudge}. */
export interface AttemptJudgeParts {
  readonly ports: OrchestratorPorts;
  readonly planner: AttemptPlanner;
}

/** Decides what an attempt's counts mean: its quorum, why it has missed that, or why it reached no agent. */
export class AttemptJudge {
  readonly #ports: OrchestratorPorts;
  readonly #planner: AttemptPlanner;

  constructor(parts: AttemptJudgeParts) {
    this.#ports = parts.ports;
    this.#planner = parts.planner;
  }

  /** The result of an attempt, with the cause of a quorum that it has missed for lack of time. */
  outcomeOf(attempt: Attempt, gather: Gather, facts: OutcomeFacts): GatherResult {
    const { thread, wasFrozenSince } = this.#ports;
    const outcome = gatherOutcome([gather], facts);
    const forecastMs = (): number => this.#planner.neededMs(attempt);
    const { quorumOf } = attempt.settings.thresholds;
    const wasFrozen = wasFrozenSince(gather.plan.arrivalMs || gather.plan.createdMs);
    const { agents } = attempt;
    if (outcome.quorum.achieved) learnFromSuccess(thread, gather, agents);
    const judged = { gather, agents, quorumOf, wasFrozen };
    const quorum = withShortfall(outcome, judged, thread, forecastMs);
    // The reasons of the skips are known only now, and may take away a quorum that seemed to be there.
    return Object.assign(outcome, { quorum }, quorum.achieved ? {} : { quorumMs: undefined });
  }

  /** Lets the mesh learn from the answers, and reports agents that contradict the others. */
  onGatherEnded({ settings }: Attempt, gather: Gather): void {
    this.#ports.ended(gather);
    if (!settings.oneTruth || gather.values === undefined) return;
    const answers = Array.from(
      gather.values,
      ([agent, value]) => [agent, writeMeaning(value)] as const,
    );
    const liars = contradicting(answers);
    if (liars.length > 0) this.#ports.contradicted(liars);
  }

  /** If the quorum is READY: the time from the start until now, or until T if that is later. */
  quorumSince(gather: Gather, settings: GatherSettings, startedMs: number): number | undefined {
    const { ready, conflict } = gather.counts;
    const { addressed, plan } = gather;
    const nowMs = this.#ports.thread.nowMs;
    const { requiredReadyRate, maxConflictRate, quorumOf } = settings.thresholds;
    const base = quorumOf === "selected" ? gather.selected + gather.leftOut : addressed;
    const lastsUntilT = (plan.flags & OperationFlag.HOLD) !== 0;
    if ((nowMs < plan.arrivalMs && !lastsUntilT) || addressed === 0) return undefined;
    if (ready < requiredReadyRate * base || conflict > maxConflictRate * addressed)
      return undefined;
    return Math.max(nowMs, plan.arrivalMs) - startedMs;
  }

  /** The error for an attempt that was sent to no agent. */
  noRecipientsError(attempt: Attempt, { plan }: Gather, skippedBy: SkipCounts): MeshError {
    const { refusal } = attempt.turn ?? {};
    if (refusal !== undefined) return refusal;
    const isTooLate = (skippedBy.insufficient_lead_time ?? skippedBy.expired) !== undefined;
    if (isTooLate || (plan.arrivalMs > 0 && skippedBy.unavailable !== undefined))
      return noAgentInTime(attempt, plan, this.#planner.neededMs(attempt));
    const why = `every agent was skipped: ${describeSkips(skippedBy)}`;
    return attempt.root === undefined
      ? Object.assign(new MeshError("MESH_NOBODY", `select: ${why}`), { skippedBy })
      : new MeshError("MESH_NOTHING_LEFT", `resume: ${why}`);
  }
}
