/** Which agents of a selection an operation left out, and why. */

import type { ThreadView } from "../../actors/thread/memory.ts";
import type { AgentPlan, SkipCounts, SkipReason } from "../../base/api/mesh/operation-api.ts";
import { popCount } from "../../base/coordination/primitives/bitmap.ts";
import { isOver, QUARANTINED } from "../../base/coordination/registry/agent-state.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { ABSENT } from "../../base/coordination/registry/presence.ts";
import { CIRCUIT_MARKS, FROZEN_MARKS, RouteMark } from "../../base/coordination/routing/routes.ts";
import {
  ABSENT_LEAD,
  ROW_CONFIDENCE,
  ROW_FLOATS,
  ROW_LEAD,
} from "../../mailbox/operation-frame.ts";
import type { Gather, SectorShare } from "./gather.ts";

/** An agent that was selected and not sent to. The times, in ms, are those of `insufficient_lead_time`. */
export interface Skip {
  readonly agent: number;
  readonly reason: SkipReason;
  readonly wouldNeedMs?: number;
  readonly availableMs?: number;
}

type View = Pick<ThreadView, "registry" | "routes" | "topology" | "placement">;

/** When several marks apply, the first one names the reason. */
const REASON_OF_MARKS: readonly (readonly [marks: number, reason: SkipReason])[] = [
  [RouteMark.REVOKED, "revoked"],
  [RouteMark.CLUSTER_SEALED | RouteMark.SECTOR_SEALED, "isolated"],
  [FROZEN_MARKS, "frozen"],
  [RouteMark.OUTSIDE, "scaling"],
  [~(CIRCUIT_MARKS | RouteMark.UNHEALTHY), "avoided"],
  [CIRCUIT_MARKS, "circuit_open"],
  [RouteMark.UNHEALTHY, "refused"],
];

/** Whether the routes are the reason for a skip. */
export function isRoutedAround({ reason }: Skip): boolean {
  return REASON_OF_MARKS.some(([, marked]) => marked === reason);
}

/** Why an agent takes no turns in operations; undefined when it does. */
export function endedReason(view: View, agent: number): SkipReason | undefined {
  if (isVacantPlace(view, agent)) return "removed";
  const { registry } = view;
  const state = registry.state[agent];
  if (!isOver(state)) return registry.presence[agent] === ABSENT ? "offline" : undefined;
  return state === QUARANTINED ? "quarantined" : "stopped";
}

function markedReason({ routes }: View, agent: number): SkipReason | undefined {
  const mark = routes.marks[agent];
  return REASON_OF_MARKS.find(([marks]) => (mark & marks) !== 0)?.[1];
}

/** Why the routes keep an operation from an agent, also for its class or a capability; undefined if they do not. */
function routedReason(view: View, bits: readonly number[], agent: number): SkipReason | undefined {
  const isRoutable = bits.every((bit) => view.routes.isRoutable(agent, bit));
  return markedReason(view, agent) ?? (isRoutable ? undefined : "avoided");
}

/**
 * Agents that the routes exclude, each with the reason as of now. One without a mark is avoided by its class, unless it `isBehind`:
 * it has yet to catch up on an earlier operation.
 */
export function unroutable(
  view: View,
  agents: Iterable<number>,
  isBehind?: (agent: number) => boolean,
): Skip[] {
  const unmarkedReason = (agent: number): SkipReason =>
    isBehind?.(agent) && view.routes.isRoutable(agent)
      ? (endedReason(view, agent) ?? "unavailable")
      : "avoided";
  return Array.from(agents, (agent) => ({
    agent,
    reason: markedReason(view, agent) ?? unmarkedReason(agent),
  }));
}

/**
 * The agents that the sectors of an operation skipped. Sectors report a bit, not a reason, so call this when the
 * operation ends, while routes and states are still those that the sectors saw. For `routeBits`, see `routeBitsOf`.
 */
export function skippedBySectors(
  view: View,
  gather: Gather,
  routeBits: readonly number[] = [],
): Skip[] {
  const skips: Skip[] = [];
  if (gather.counts.skipped === 0) return skips;
  const { arrivalMs, createdMs } = gather.plan;
  const availableMs = arrivalMs - createdMs;
  for (const share of gather.shares.values()) {
    for (const agent of share.skippedRows()) {
      const bit = agent - share.sector * share.agents;
      const wouldNeedMs = arrivalMs > 0 ? refusedLeadMs(share, bit) : Number.NaN;
      if (wouldNeedMs === ABSENT_LEAD) skips.push({ agent, reason: "offline" });
      else if (Number.isNaN(wouldNeedMs)) {
        const reason =
          share.skipReason ?? endedReason(view, agent) ?? routedReason(view, routeBits, agent);
        // A sector sends lead times only with its final report, and with a T they are the usual cause.
        const isUnreported = reason === undefined && arrivalMs > 0 && share.rows === undefined;
        if (isUnreported) skips.push({ agent, reason: "insufficient_lead_time", availableMs });
        else skips.push({ agent, reason: reason ?? "unavailable" });
      } else skips.push({ agent, reason: "insufficient_lead_time", wouldNeedMs, availableMs });
    }
  }
  return skips;
}

/** The lead time for which an agent was not scheduled, ms; NaN when it was skipped for something else. */
function refusedLeadMs({ rows, map }: SectorShare, bit: number): number {
  if (rows === undefined) return Number.NaN;
  let place = popCount(map[bit >>> 5] & ~(-1 << (bit & 31)));
  for (let word = 0; word < bit >>> 5; word++) place += popCount(map[word]);
  // Only a scheduled agent is given a confidence.
  const isScheduled = !Number.isNaN(rows[place * ROW_FLOATS + ROW_CONFIDENCE]);
  return isScheduled ? Number.NaN : rows[place * ROW_FLOATS + ROW_LEAD];
}

/** How many were skipped for each reason. */
export function countSkips(skips: readonly Skip[]): SkipCounts {
  const counts: Partial<Record<SkipReason, number>> = {};
  for (const { reason } of skips) counts[reason] = (counts[reason] ?? 0) + 1;
  return counts;
}

/** A skip as an entry of `plan()` or of a forecast. */
export function skipPlan(
  { reason, wouldNeedMs = Number.NaN, availableMs = Number.NaN }: Skip,
  address: string,
): Extract<AgentPlan, { readonly status: "SKIP" }> {
  if (reason !== "insufficient_lead_time") return { status: "SKIP", address, reason };
  return { status: "SKIP", address, reason, wouldNeedMs, availableMs };
}
