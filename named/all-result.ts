/** Builds the result of `all`, by key, from that of its operation, which is by row. */
import type { AgentOutcome, GatherResult } from "../api/mesh/operation-api.ts";
import type { AllOutcome, AllResult, AllSkipReason } from "../api/named/all.ts";
import {
  decideQuorum,
  type QuorumDecision,
  type QuorumThresholds,
} from "../coordination/quorum.ts";
import { summarizeErrors } from "../operations/orchestrator/error-summary.ts";
import { DESTROYED, UNLOADED } from "./protocol.ts";

/** Outcomes by key. */
export type Outcomes = Map<string, AllOutcome<unknown>>;

const NO_AGENTS: QuorumDecision = Object.freeze({
  ...{ achieved: true, decision: "PROCEED", confidence: 1 },
  ...{ readyCount: 0, conflictCount: 0, transitCount: 0 },
} as const);

/** The outcome of the agent that had the row; undefined if it turned out to be destroyed. */
export function outcomeOf(outcome: AgentOutcome): AllOutcome<unknown> | undefined {
  const { refusal, reason, actErrorMs: lateMs } = outcome;
  if (refusal?.code === DESTROYED) return undefined;
  // An empty row counts as a stopped agent.
  if (refusal?.code === UNLOADED || reason === "stopped")
    return { status: "skipped", reason: "unloaded" };
  if (reason !== undefined) return { status: "skipped", reason };
  if (refusal !== undefined) return { status: "failed", error: refusal };
  // A READY agent without a value is prepared, but has not finished the action.
  if ("value" in outcome)
    return { status: "ready", value: outcome.value, ...(lateMs !== undefined && { lateMs }) };
  if (!outcome.failed && outcome.state !== -1) return { status: "transit" };
  const message = "the agent crashed or could not be given the call";
  return { status: "failed", error: { code: "MESH_AGENT_FAILED", message } };
}

/** Counts the outcomes and decides the quorum. `operation` is undefined if there was no agent to send to. */
export function allResult(
  outcomes: Outcomes,
  operation: GatherResult | undefined,
  thresholds: QuorumThresholds,
  elapsedMs: number,
): AllResult<unknown> {
  const counts = { ready: 0, failed: 0, transit: 0, skipped: 0 };
  const skippedBy: Partial<Record<AllSkipReason, number>> = {};
  const values = new Map<string, unknown>();
  for (const [key, outcome] of outcomes) {
    counts[outcome.status]++;
    if (outcome.status === "ready") values.set(key, outcome.value);
    if (outcome.status === "skipped")
      skippedBy[outcome.reason] = (skippedBy[outcome.reason] ?? 0) + 1;
  }
  const selected = outcomes.size;
  const addressed = Math.max(1, selected - counts.skipped);
  const quorum =
    selected === 0
      ? NO_AGENTS
      : decideQuorum(
          {
            addressed,
            ready: counts.ready,
            conflict: 0,
            failed: counts.failed,
            skipped: counts.skipped,
          },
          thresholds,
        );
  return {
    status: quorum.achieved ? "SUCCESS" : "PARTIAL",
    coverage: selected === 0 ? 1 : counts.ready / selected,
    ...{ quorum, values, outcomes, selected, ...counts, skippedBy, elapsedMs },
    operationId: operation?.operationId,
    arrivalMs: operation?.arrivalMs,
    acting: operation?.acting ?? summarizeErrors(new Float64Array(0), 0),
  };
}
