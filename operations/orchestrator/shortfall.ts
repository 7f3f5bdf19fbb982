/** Says what was too slow in an operation that missed its quorum, and how much time it needs. */

import type { ThreadContext } from "../../actors/thread/context.ts";
import { diskTimesOf } from "../../actors/thread/disk-times.ts";
import { stalledMs } from "../../actors/thread/stalls.ts";
import { contentionOf } from "../../actors/thread/worker-time.ts";
import type { GatherResult } from "../../base/api/mesh/operation-api.ts";
import { totalSkips } from "../../base/api/mesh/skip-counts.ts";
import { PRIORITY_ADVICE } from "../../base/coordination/planning/contention.ts";
import {
  type QuorumDecision,
  type QuorumOf,
  skipsAgainstQuorum,
} from "../../base/coordination/planning/quorum.ts";
import { MARK_ACTED, MARK_READY, markIn } from "../../base/coordination/registry/operation-mark.ts";
import { FROZEN_MARKS } from "../../base/coordination/routing/routes.ts";
import { coordinatorOf } from "../../base/coordination/topology/topology.ts";
import { ProgressMap } from "../sector/sector-progress.ts";
import type { Gather, SectorShare } from "./gather.ts";
import { learnFromMiss } from "./seen-slowdown.ts";

/** A worker that had a backlog for this share of the time in which agents were overdue has held them up. */
const STALLED_SHARE = 0.8;
/** Fewer agents than this share do not show the rate of the disk or the workers. */
const MIN_DONE_SHARE = 0.1;

/** Other processes have caused a miss if they add this share to the time of the workers. */
const MIN_CONTENTION = 0.5;

const CAUSES = {
  workers: "the workers were too slow or too busy",
  disk: "the disk was too slow for the journal",
  agents: "they did not answer in time",
};

const NODE_FAULTS = {
  node: {
    reason: "their node was lost or did not answer",
    recommendation: "resume when status shows a node for every sector",
  },
  lease: {
    reason: "a node could not renew its lease, or store its acts, in the shared store",
    recommendation: "restore each node's connection to the shared store, and then resume",
  },
};

/** The operation whose result is explained. */
interface Judged {
  readonly gather: Gather;
  readonly agents: Int32Array;
  readonly quorumOf: QuorumOf | undefined;
  /** The whole mesh was frozen while its agents were due. */
  readonly wasFrozen: boolean;
}

/**
 * The result's decision, with the cause if it missed the quorum for lack of time. `forecastMs` gives the time from a call
 * to the earliest T, by the estimates that the operation has just updated.
 */
export function withShortfall(
  result: GatherResult,
  judged: Judged,
  thread: ThreadContext,
  forecastMs: () => number,
): QuorumDecision {
  const quorum = withCause(result, judged, thread, forecastMs);
  if (quorum.achieved || (quorum.cause !== "workers" && quorum.cause !== "acts")) return quorum;
  // The other processes may have begun since the last measurement.
  thread.ports.measureContention?.();
  if (contentionOf(thread.view) < MIN_CONTENTION) return quorum;
  const recommendation = `${quorum.recommendation}; other processes were using the cores, so ${PRIORITY_ADVICE}`;
  return { ...quorum, recommendation };
}

function withCause(
  result: GatherResult,
  { gather, agents, quorumOf, wasFrozen }: Judged,
  thread: ThreadContext,
  forecastMs: () => number,
): QuorumDecision {
  const { quorum, transit, failed, refused, skippedBy, addressed } = result;
  const silent = transit - failed - refused;
  const others = Math.max(failed + refused, skipsAgainstQuorum(totalSkips(skippedBy), quorumOf));
  if (quorum.achieved || quorum.decision === "RESOLVE_CONFLICTS" || silent <= others) return quorum;
  const { routes, registry, topology } = thread.view;
  const areMost = (test: (agent: number) => boolean): boolean =>
    2 * countUnfinished(gather, test) > silent;
  if (wasFrozen || areMost((agent) => (routes.marks[agent] & FROZEN_MARKS) !== 0)) {
    const reason = `${quorum.reason}: a freeze paused them, and outside agents that it could not stop may have acted`;
    const recommendation = "thaw, and then resume or repeat the operation";
    return { ...quorum, reason, recommendation, cause: "freeze" };
  }
  const faultOf = (agent: number): SectorShare["fault"] =>
    gather.shares.get(Math.floor(agent / topology.agentsPerSector))?.fault;
  if (areMost((agent) => faultOf(agent) !== undefined)) {
    const cause = areMost((agent) => faultOf(agent) === "lease") ? "lease" : "node";
    const { reason, recommendation } = NODE_FAULTS[cause];
    return { ...quorum, reason: `${quorum.reason}: ${reason}`, recommendation, cause };
  }
  const { createdMs, arrivalMs, deadlineMs } = gather.plan;
  const hadMs = Math.min(deadlineMs, thread.nowMs) - createdMs;
  const cause = causeOf(gather, thread);
  const isReady = (agent: number): boolean => {
    const mark = markIn(registry.mark[agent], gather.operation);
    return mark === MARK_READY || mark === MARK_ACTED;
  };
  if (cause !== "disk" && areMost(isReady)) {
    const reason = `${quorum.reason}: they were READY, but their acts were not done within the window`;
    const recommendation = "resume, and then raise windowMs or move work from act to receive";
    return { ...quorum, reason, recommendation, cause: "acts" };
  }
  // The disk is not forecast, and would take the remaining states at the same rate.
  const doneShare = 1 - silent / addressed;
  const diskMs = doneShare < MIN_DONE_SHARE ? Number.NaN : hadMs / doneShare;
  const isGuess = cause === "agents" || doneShare < MIN_DONE_SHARE;
  if (cause === "workers")
    learnFromMiss(thread, gather, agents, Math.max(MIN_DONE_SHARE, doneShare));
  const needMs = cause === "disk" ? diskMs : forecastMs();
  // An agent or a worker that never answered has not shown how long it needs.
  const isKnown =
    !isGuess && Number.isFinite(needMs) && needMs > (arrivalMs > 0 ? arrivalMs - createdMs : hadMs);
  const wouldNeedMs = Math.ceil(needMs);
  const need = isKnown
    ? `about ${wouldNeedMs} ms would have sufficed`
    : `${Math.ceil(hadMs)} ms did not suffice`;
  const reason = `${quorum.reason}: ${CAUSES[cause]}; ${need}`;
  return { ...quorum, reason, cause, ...(isKnown && { wouldNeedMs }) };
}

/** Counts the agents that have neither finished nor been skipped, and pass the test. */
function countUnfinished({ shares }: Gather, test: (agent: number) => boolean): number {
  let count = 0;
  for (const share of shares.values()) {
    for (const bit of share.bits()) {
      if (share.has(ProgressMap.DONE, bit) || share.has(ProgressMap.SKIPPED, bit)) continue;
      if (test(share.sector * share.agents + bit)) count++;
    }
  }
  return count;
}

function causeOf({ plan, shares }: Gather, thread: ThreadContext): keyof typeof CAUSES {
  if (diskTimesOf(thread.plan)?.hasHeldTurns(plan.createdMs) === true) return "disk";
  const { placement, topology, threadDoubles } = thread.view;
  const fromMs = plan.arrivalMs || plan.createdMs;
  const overdueMs = Math.min(plan.deadlineMs, thread.nowMs) - fromMs;
  let unfinished = 0;
  let heldUp = 0;
  for (const share of shares.values()) {
    const worker = placement[coordinatorOf(topology, share.sector)];
    // Main stands for other nodes, whose workers are known only by their reports.
    const busyMs = worker === 0 ? 0 : stalledMs(threadDoubles[worker], fromMs, thread.nowMs);
    const left = share.selected - share.count(ProgressMap.DONE) - share.count(ProgressMap.SKIPPED);
    unfinished += left;
    if (!share.final || busyMs > STALLED_SHARE * overdueMs) heldUp += left;
  }
  return 2 * heldUp > unfinished ? "workers" : "agents";
}
