import { fromUser } from "../../actors/cell/resolve.ts";
import { groupLoads } from "../../actors/inspection/group-loads.ts";
import { roleLoads } from "../../actors/inspection/role-loads.ts";
import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import type { ThreadView } from "../../actors/thread/memory.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import type {
  AgentOperations,
  CellColumn,
  EndedOperation,
  Live,
  LiveOperation,
  OperationCounts,
} from "../../base/api/services/live-api.ts";
import { ACTIVE, DEGRADED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { withoutTag } from "../../base/coordination/registry/child-ref.ts";
import {
  MARK_ACTED,
  MARK_CONFLICT,
  MARK_FAILED,
  MARK_PLANNED,
  MARK_READY,
  MARK_SENT,
  MARK_SKIPPED,
  markIn,
} from "../../base/coordination/registry/operation-mark.ts";
import { reportedState } from "../../base/coordination/registry/presence.ts";
import { FLAG_DEGRADED } from "../../base/coordination/registry/registry.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import {
  bitsOf,
  type Gather,
  type GatherEnd,
  type SectorShare,
  strategyOf,
} from "../orchestrator/gather.ts";
import type { KpiRecorder } from "../orchestrator/kpi-recorder.ts";
import type { ScatterGather } from "../orchestrator/scatter-gather.ts";
import { answersOf, isWaiting, nearestFirst, targetMsOf } from "../orchestrator/waiting.ts";
import type { LastOperationKeeper } from "./last-operation.ts";
import { LatestOperations } from "./latest-operations.ts";
import type { LiveEventHistory } from "./live-event-history.ts";
import { momentsOf } from "./operation-timings.ts";
import type { ScheduleTally } from "./schedule-tally.ts";
import type { WaitingRecords } from "./waiting-records.ts";

/** Running operations that are listed at once. */
const MAX_LIVE = 8;
/** Ended operations that are kept. */
const MAX_ENDED = 60;
/** Impedance points per step of a cell's byte. */
const POINTS_PER_STEP = 4;
const HIGHEST = 250;
const NOT_UP = 255;
/** Cell value of a vacant place. */
const NOBODY = 254;
const MARKS = 8;

/** An operation's number, and the agents that may have its marks. */
interface Marked {
  readonly operation: number;
  readonly shares: readonly Pick<SectorShare, "sector" | "map">[];
}

/** What the mesh records for `mesh.live` elsewhere. */
export interface LiveHistory {
  readonly schedules: ScheduleTally;
  readonly events: LiveEventHistory;
  readonly last: LastOperationKeeper;
}

/** Implements `mesh.live`: reads the registry for visualizations, and keeps the results of recent operations. */
export function liveMesh(
  view: ThreadView,
  gathers: ScatterGather,
  scores: KpiRecorder,
  clock: Clock,
  records: WaitingRecords,
  { schedules, events, last }: LiveHistory,
): Live {
  const { registry, topology } = view;
  const recent: EndedOperation[] = [];
  let endedCount = 0;
  const latest = new LatestOperations(topology.agents);
  let lastRun: Marked = { operation: 0, shares: [] };

  gathers.watch({
    ended(gather: Gather, end: GatherEnd): void {
      const part = gather.plan.isPart === true && ({ isPart: true } as const);
      addEnded({ ...describe(gather, true), end, moments: momentsOf([gather]), ...part }, gather);
      if (!waits(gather)) lastRun = markedBy(gather);
      if (end !== "gate-failed" && hasBegun(gather)) latest.add(gather, endedCount, clock.nowMs());
    },
  });
  records.watch(addEnded);

  function addEnded(operation: Omit<EndedOperation, "endedMs">, gather?: Gather): void {
    endedCount++;
    if (recent.length === MAX_ENDED) recent.shift();
    const ended = { ...operation, endedMs: wallNowMs(clock) };
    recent.push(ended);
    last.ended(ended, gather);
  }

  function waits(gather: Gather): boolean {
    return isWaiting(gather, clock.nowMs());
  }

  function hasBegun(gather: Gather): boolean {
    return !waits(gather) || answersOf(gather) > 0;
  }

  function openGathers(): Gather[] {
    return nearestFirst(gathers.all, clock.nowMs());
  }

  function fillImpedance(into: Uint8Array): void {
    for (let row = 0; row < topology.agents; row++) {
      const state = reportedState(registry, row);
      const step = (registry.score[row] / POINTS_PER_STEP) | 0;
      if (state === ACTIVE || state === DEGRADED) into[row] = step < HIGHEST ? step : HIGHEST;
      else into[row] = state === VACANT_SLOT ? NOBODY : NOT_UP;
    }
  }

  function fillMarks(into: Uint8Array): void {
    into.fill(0, 0, topology.agents);
    const running = openGathers().find((gather) => !waits(gather));
    const { operation, shares } = running === undefined ? lastRun : markedBy(running);
    for (const { sector, map } of shares)
      for (const bit of bitsOf(map)) {
        const agent = sector * topology.agentsPerSector + bit;
        into[agent] = markIn(registry.mark[agent], operation);
      }
  }

  function describe(gather: Gather, hasEnded = false): LiveOperation {
    const { plan, shares } = gather;
    const { facts, flags, createdMs } = plan;
    const strategy = strategyOf(plan);
    const { confirmed } = gathers.gateOf(gather);
    const isUnsent = waits(gather);
    const seen = reach(gather, isUnsent);
    return {
      id: operationIdOf(facts),
      verb: facts.verb,
      ...(plan.call && { call: plan.call }),
      strategy,
      createdMs: toDateMs(clock, createdMs),
      arrivalMs: toDateMs(clock, plan.arrivalMs) || undefined,
      hold: (flags & OperationFlag.HOLD) !== 0,
      ...(isUnsent && { isWaiting: true }),
      sectors: { expected: shares.size, confirmed: strategy === "wave" ? confirmed : seen.sectors },
      clusters: { expected: seen.expected, reached: seen.reached },
      agents: hasEnded || isUnsent ? countsOf(gather, isUnsent) : countMarks(gather),
    };
  }

  /** Counts from the agents' registry marks, which are more recent than the sectors' reports. */
  function countMarks(gather: Gather): OperationCounts {
    const counts = new Uint32Array(MARKS);
    for (const share of gather.shares.values()) {
      const first = share.sector * share.agents;
      for (let bit = 0; bit < share.agents; bit++)
        if (share.addresses(bit)) counts[markIn(registry.mark[first + bit], gather.operation)]++;
    }
    const { ready = 0, conflict = 0, failed = 0 } = gather.plan.earlier ?? {};
    counts[MARK_ACTED] += ready;
    counts[MARK_CONFLICT] += conflict;
    counts[MARK_FAILED] += failed;
    // Another operation of the same agents overwrites their marks.
    const reported = gather.counts;
    return {
      selected: gather.selected + gather.leftOut,
      planned: counts[MARK_PLANNED],
      sent: counts[MARK_SENT],
      ready: Math.max(reported.ready, counts[MARK_READY] + counts[MARK_ACTED]),
      acted: Math.max(reported.acted, counts[MARK_ACTED]),
      conflict: Math.max(reported.conflict, counts[MARK_CONFLICT]),
      failed: Math.max(reported.failed, counts[MARK_FAILED]),
      skipped: Math.max(reported.skipped, counts[MARK_SKIPPED]) + gather.leftOut,
    };
  }

  /** The sectors and clusters (`reached`) in which an agent has the operation's mark, and the clusters addressed. */
  function reach(
    gather: Gather,
    isUnsent: boolean,
  ): Record<"sectors" | "expected" | "reached", number> {
    const { agentsPerCluster, agentsPerSector } = topology;
    let sectors = 0;
    let expected = 0;
    let reached = 0;
    for (const share of gather.shares.values()) {
      const first = share.sector * agentsPerSector;
      const before = reached;
      for (let from = 0; from < agentsPerSector; from += agentsPerCluster) {
        let isAddressed = false;
        let isReached = false;
        for (let bit = from; bit < from + agentsPerCluster && !isReached; bit++) {
          if (!share.addresses(bit)) continue;
          isAddressed = true;
          if (isUnsent) break;
          isReached = markIn(registry.mark[first + bit], gather.operation) !== 0;
        }
        if (isAddressed) expected++;
        if (isReached) reached++;
      }
      if (reached > before) sectors++;
    }
    return { sectors, expected, reached };
  }

  /** A member's ref stands for a handle, which is not its row. */
  function rowsOf(refs: readonly ActorRef[]): Int32Array {
    return Int32Array.from(refs, (ref) => withoutTag(view.topology, fromUser(view.topology, ref)));
  }

  return {
    get endedCount(): number {
      return endedCount;
    },

    cells(column: CellColumn, into: Uint8Array): void {
      const { agents } = topology;
      if (into.length < agents)
        throw new RangeError(`into: expected at least ${agents} bytes, got ${into.length}`);
      if (column === "impedance") fillImpedance(into);
      else if (column === "operation") fillMarks(into);
      else if (column === "class") into.set(registry.class.subarray(0, agents));
      else if (column === "state")
        for (let row = 0; row < agents; row++) {
          const slow = (registry.flags[row] & FLAG_DEGRADED) !== 0;
          const state = reportedState(registry, row);
          into[row] = slow && state === ACTIVE ? DEGRADED : state;
        }
    },

    operations(): readonly LiveOperation[] {
      const nearest = openGathers().slice(0, MAX_LIVE);
      return [
        ...nearest.map((gather) => describe(gather)),
        ...records.first(MAX_LIVE - nearest.length),
      ];
    },

    latestOperationsOf(agents, withinMs = 0) {
      const untilMs = clock.nowMs() + withinMs;
      const open = gathers.all.filter(
        (gather) => hasBegun(gather) || targetMsOf(gather) <= untilMs,
      );
      const rows = rowsOf(agents);
      const waiting = records.latestBy(wallNowMs(clock) + withinMs);
      return latest.read(rows, open).map((found, i) => waiting.get(rows[i]) ?? found);
    },

    sinceCascadeMs(agents: readonly ActorRef[]): number | undefined {
      const lastMs = scores.lastReadyMs(gathers.sharesOf(rowsOf(agents)).values());
      return lastMs === undefined ? undefined : clock.nowMs() - lastMs;
    },
    operationsOf(agents: readonly ActorRef[]): AgentOperations {
      const theirs = [...gathers.sharesOf(rowsOf(agents)).values()];
      const takesPart = ({ shares }: Gather): boolean =>
        theirs.some(({ sector, map }) => {
          const addressed = shares.get(sector)?.map;
          return addressed?.some((word, at) => (word & map[at]) !== 0) === true;
        });
      const found = openGathers().filter(takesPart);
      const newest = found.slice(0, MAX_LIVE).map((gather) => describe(gather));
      const waiting = records.selecting(rowsOf(agents), MAX_LIVE - newest.length);
      return { count: found.length + waiting.count, newest: [...newest, ...waiting.newest] };
    },

    endedOperations: () => [...recent],
    loads: groupLoads(view, clock),
    roleLoads: () => roleLoads(view),
    scheduleCounts: () => schedules.list(),

    lastOperation: () => last.last,
    recentEvents: () => events.list(),
    watchEvents: (listener) => events.watchers.on("event", listener),
    arrivalErrorsBelow: (boundsMs) => scores.arrivalErrorsBelow(boundsMs),
  };
}

/** Keeps only the bitmaps: the gather itself has a row for each agent. */
function markedBy({ operation, shares }: Gather): Marked {
  return { operation, shares: Array.from(shares.values(), ({ sector, map }) => ({ sector, map })) };
}

/** Counts from the sectors' reports. With `isUnsent`, the agents without an outcome are planned, and otherwise sent to. */
function countsOf(
  { selected: inShares, leftOut, counts }: Gather,
  isUnsent: boolean,
): OperationCounts {
  const { ready, acted, conflict, failed } = counts;
  const selected = inShares + leftOut;
  const skipped = counts.skipped + leftOut;
  const rest = selected - ready - conflict - failed - skipped;
  const [planned, sent] = isUnsent ? [rest, 0] : [0, rest];
  return { selected, planned, sent, ready, acted, conflict, failed, skipped };
}
