import type { Clock } from "../../../api/actor/ports.ts";
import type { ActorRef } from "../../../api/actor/ref.ts";
import type {
  AgentOperations,
  CellColumn,
  EndedOperation,
  GroupLevel,
  GroupLoad,
  Live,
  LiveOperation,
  OperationCounts,
} from "../../../api/services/live-api.ts";
import type { ArrivalErrorCounts } from "../../../coordination/kpis/kpis.ts";
import { ACTIVE, DEGRADED, VACANT_SLOT } from "../../../coordination/registry/agent-state.ts";
import {
  MARK_ACTED,
  MARK_CONFLICT,
  MARK_FAILED,
  MARK_PLANNED,
  MARK_READY,
  MARK_SENT,
  MARK_SKIPPED,
  markIn,
} from "../../../coordination/registry/operation-mark.ts";
import { reportedState } from "../../../coordination/registry/presence.ts";
import { FLAG_DEGRADED } from "../../../coordination/registry/registry.ts";
import { OperationFlag } from "../../../mailbox/operation-frame.ts";
import { GroupLoads } from "../../inspection/group-loads.ts";
import type { ThreadView } from "../../thread/memory.ts";
import {
  bitsOf,
  type Gather,
  type GatherEnd,
  type SectorShare,
  strategyOf,
} from "../orchestrator/gather.ts";
import type { KpiRecorder } from "../orchestrator/kpi-recorder.ts";
import type { GatherWatcher, ScatterGather } from "../orchestrator/scatter-gather.ts";
import { momentsOf } from "./operation-timings.ts";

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

/** Implements `mesh.live`: reads the registry for visualizations, and keeps the results of recent operations. */
export class LiveMesh implements Live, GatherWatcher {
  endedCount = 0;
  readonly #view: ThreadView;
  readonly #gathers: ScatterGather;
  readonly #scores: KpiRecorder;
  readonly #clock: Clock;
  readonly #loads: GroupLoads;
  readonly #ended: EndedOperation[] = [];
  #newest: readonly Pick<SectorShare, "sector" | "map">[] = [];
  #newestOperation = 0;

  constructor(view: ThreadView, gathers: ScatterGather, scores: KpiRecorder, clock: Clock) {
    this.#view = view;
    this.#gathers = gathers;
    this.#scores = scores;
    this.#clock = clock;
    this.#loads = new GroupLoads(view, clock);
    gathers.watch(this);
  }

  began(gather: Gather): void {
    this.#newestOperation = gather.operation;
    // Keep only the bitmaps: the gather itself has a row for each agent.
    this.#newest = Array.from(gather.shares.values(), ({ sector, map }) => ({ sector, map }));
  }

  ended(gather: Gather, end: GatherEnd): void {
    this.endedCount++;
    if (this.#ended.length === MAX_ENDED) this.#ended.shift();
    this.#ended.push({
      ...this.#describe(gather, countsOf(gather)),
      endedMs: this.#clock.nowMs(),
      end,
      moments: momentsOf(gather),
      ...(gather.plan.isPart === true && { isPart: true }),
    });
  }

  cells(column: CellColumn, into: Uint8Array): void {
    const { registry, topology } = this.#view;
    const { agents } = topology;
    if (into.length < agents)
      throw new RangeError(`into: expected at least ${agents} bytes, got ${into.length}`);
    if (column === "impedance") this.#impedance(into);
    else if (column === "operation") this.#marks(into);
    else if (column === "class") into.set(registry.class.subarray(0, agents));
    else if (column === "state")
      for (let row = 0; row < agents; row++) {
        const slow = (registry.flags[row] & FLAG_DEGRADED) !== 0;
        const state = reportedState(registry, row);
        into[row] = slow && state === ACTIVE ? DEGRADED : state;
      }
  }

  operations(): readonly LiveOperation[] {
    const newest = this.#gathers.all.reverse().slice(0, MAX_LIVE);
    return newest.map((gather) => this.#describe(gather));
  }

  operationsOf(agents: readonly ActorRef[]): AgentOperations {
    const theirs = [...this.#gathers.sharesOf(Int32Array.from(agents)).values()];
    const takesPart = ({ shares }: Gather): boolean =>
      theirs.some(({ sector, map }) => {
        const addressed = shares.get(sector)?.map;
        return addressed?.some((word, at) => (word & map[at]) !== 0) === true;
      });
    const found = this.#gathers.all.reverse().filter(takesPart);
    const newest = found.slice(0, MAX_LIVE).map((gather) => this.#describe(gather));
    return { count: found.length, newest };
  }

  endedOperations(): readonly EndedOperation[] {
    return [...this.#ended];
  }

  loads(level: GroupLevel): readonly GroupLoad[] {
    return this.#loads.read(level);
  }

  arrivalErrorsBelow(boundsMs: readonly number[]): ArrivalErrorCounts {
    return this.#scores.arrivalErrorsBelow(boundsMs);
  }

  #impedance(into: Uint8Array): void {
    const { registry, topology } = this.#view;
    for (let row = 0; row < topology.agents; row++) {
      const state = reportedState(registry, row);
      const step = (registry.score[row] / POINTS_PER_STEP) | 0;
      if (state === ACTIVE || state === DEGRADED) into[row] = step < HIGHEST ? step : HIGHEST;
      else into[row] = state === VACANT_SLOT ? NOBODY : NOT_UP;
    }
  }

  #marks(into: Uint8Array): void {
    const { registry, topology } = this.#view;
    into.fill(0, 0, topology.agents);
    for (const { sector, map } of this.#newest)
      for (const bit of bitsOf(map)) {
        const agent = sector * topology.agentsPerSector + bit;
        into[agent] = markIn(registry.mark[agent], this.#newestOperation);
      }
  }

  #describe(gather: Gather, agents: OperationCounts = this.#countMarks(gather)): LiveOperation {
    const { plan, shares } = gather;
    const { facts, flags, createdMs } = plan;
    const strategy = strategyOf(plan);
    const { confirmed } = this.#gathers.gateOf(gather);
    const seen = this.#reach(gather);
    return {
      id: facts.messageId,
      verb: facts.verb,
      ...(plan.call && { call: plan.call }),
      strategy,
      createdMs,
      arrivalMs: plan.arrivalMs || undefined,
      hold: (flags & OperationFlag.HOLD) !== 0,
      sectors: { expected: shares.size, confirmed: strategy === "wave" ? confirmed : seen.sectors },
      clusters: { expected: seen.expected, reached: seen.reached },
      agents,
    };
  }

  /** Counts from the agents' registry marks, which are more recent than the sectors' reports. */
  #countMarks(gather: Gather): OperationCounts {
    const { mark } = this.#view.registry;
    const counts = new Uint32Array(MARKS);
    for (const share of gather.shares.values()) {
      const first = share.sector * share.agents;
      for (let bit = 0; bit < share.agents; bit++)
        if (share.addresses(bit)) counts[markIn(mark[first + bit], gather.operation)]++;
    }
    return countsOfMarks(gather, counts);
  }

  /** The sectors and clusters (`reached`) in which an agent has the operation's mark, and the clusters addressed. */
  #reach(gather: Gather): Record<"sectors" | "expected" | "reached", number> {
    const { registry, topology } = this.#view;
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
          isReached = markIn(registry.mark[first + bit], gather.operation) !== 0;
        }
        if (isAddressed) expected++;
        if (isReached) reached++;
      }
      if (reached > before) sectors++;
    }
    return { sectors, expected, reached };
  }
}

function countsOfMarks({ selected, leftOut }: Gather, counts: Uint32Array): OperationCounts {
  return {
    selected: selected + leftOut,
    planned: counts[MARK_PLANNED],
    sent: counts[MARK_SENT],
    ready: counts[MARK_READY] + counts[MARK_ACTED],
    acted: counts[MARK_ACTED],
    conflict: counts[MARK_CONFLICT],
    failed: counts[MARK_FAILED],
    skipped: counts[MARK_SKIPPED] + leftOut,
  };
}

/** Counts from the sectors' reports. */
function countsOf({ selected: inShares, leftOut, counts }: Gather): OperationCounts {
  const { ready, acted, conflict, failed } = counts;
  const selected = inShares + leftOut;
  const skipped = counts.skipped + leftOut;
  const sent = selected - ready - conflict - failed - skipped;
  return { selected, planned: 0, sent, ready, acted, conflict, failed, skipped };
}
