// Main and one or more workers as dispatchers on a single thread, which run only through `cycle`. For tests that cannot
// be timed on real threads, such as changing their memory between two steps.

import type { MainSink } from "../../actors/thread/main-sink.ts";
import { type JournalPlan, type MeshPlan, viewMemory } from "../../actors/thread/memory.ts";
import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { sectorsOfWorker } from "../../base/coordination/topology/placement.ts";
import { createTopology, type TopologyOptions } from "../../base/coordination/topology/topology.ts";
import { seededRandom } from "../../base/platform/clock.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { GatherPlan } from "../../operations/orchestrator/gather.ts";
import { ScatterGather } from "../../operations/orchestrator/scatter-gather.ts";
import { barePlan } from "../../runtime/config/bare-plan.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import type { ConflictReport } from "../../supervisors/conflicts/conflict-reporter.ts";

const silent = { debug() {}, info() {}, warn() {}, error() {} };

export interface TwoThreads {
  readonly main: Dispatcher;
  /** The first worker, and all of them. */
  readonly worker: Dispatcher;
  readonly workers: readonly Dispatcher[];
  readonly gathers: ScatterGather;
  /** The turns that were reported to main as ending in conflict, in arrival order. */
  readonly conflicts: readonly { readonly agent: number; readonly news: ConflictReport }[];
  /** The mesh clock; each reading moves it by a tenth of a millisecond. */
  readonly clock: { nowMs: number };
  /** Cycles all dispatchers, or the given ones, until all are idle. */
  settle(alive?: readonly Dispatcher[]): void;
}

/** The state shared by main and its workers. */
export function planThreads(
  topology: TopologyOptions,
  workers: number,
  custodyBytes: number,
  more: Partial<MeshPlan> = {},
): MeshPlan {
  return { ...barePlan(topology, workers, custodyBytes), ...more };
}

/** An operation without a T, sent at `nowMs` and expiring `ttlMs` later. */
export function operationPlan(
  nowMs: number,
  payload: unknown,
  ttlMs = 5000,
  fields: Partial<GatherPlan> = {},
): GatherPlan {
  return {
    payload,
    facts: {
      messageId: "m",
      correlationId: "m",
      causationId: "m",
      strategy: "broadcast",
      verb: "sync",
      ttlMs,
      payloadWeight: 1,
      requiresCapabilities: [],
      trinaryExpectation: 1,
    },
    root: undefined,
    createdMs: nowMs,
    arrivalMs: 0,
    closeMs: nowMs + ttlMs,
    deadlineMs: nowMs + ttlMs,
    readyBy: 0.95,
    priority: 1,
    flags: OperationFlag.ROWS,
    threshold: 0,
    requiresLow: 0,
    requiresHigh: 0,
    ...fields,
  };
}

/**
 * Two sectors of four agents with this behavior, divided among `workerCount` workers. `heard` handles the reports
 * that main receives.
 */
export async function twoThreads(
  behavior: Partial<Behavior>,
  heard: Partial<MainSink> = {},
  workerCount = 1,
  journal?: JournalPlan,
  custodyBytes: number = 1024 * 1024,
  agentsPerCluster = 2,
  more: Partial<MeshPlan> = {},
): Promise<TwoThreads> {
  const options = { sectors: 2, clustersPerSector: 2, agentsPerCluster, spawnCapacity: 0 };
  const plan = planThreads(options, workerCount, custodyBytes, {
    capabilities: behavior.capabilities ?? [],
    ...(journal !== undefined && { journal }),
    ...more,
  });
  const topology = createTopology(options);
  const clock = { nowMs: 1_000_000 };
  let gathers: ScatterGather | undefined;
  const conflicts: { agent: number; news: ConflictReport }[] = [];
  const dispatcherOf = (thread: number): Dispatcher => {
    const view = viewMemory(plan, thread, 1);
    view.control[CONTROL_EPOCH] = 1;
    return new Dispatcher(plan, view, {
      clock: { nowMs: () => (clock.nowMs += 0.1) },
      random: seededRandom(1),
      log: silent,
      sink: {
        onReport: (ring, word) => gathers?.onReport(ring, word),
        onResponse: (agent, operation, trinary, value) =>
          gathers?.onResponse(agent, operation, trinary, value),
        onIncidents() {},
        onDeadLetter() {},
        onConflict: (agent, news) => conflicts.push({ agent, news: news as ConflictReport }),
        ...heard,
      },
    });
  };
  const main = dispatcherOf(0);
  const workers = Array.from({ length: workerCount }, (_, i) => dispatcherOf(i + 1));
  gathers = new ScatterGather(main.thread, main.cells, main.outbox);
  const whole = defineAgent({ init: () => ({}), receive() {}, ...behavior } as Behavior);
  for (const [i, worker] of workers.entries()) {
    const { from, to } = sectorsOfWorker(topology.sectors, workerCount, i + 1);
    const { agentsPerSector } = topology;
    worker.arrivalPlanner.begin();
    await worker.lifecycle.boot([whole], {
      from: from * agentsPerSector,
      to: to * agentsPerSector,
    });
    worker.roles.begin(from, to - from);
    worker.commitCycle();
  }
  const settle = (alive: readonly Dispatcher[] = [main, ...workers]): void => {
    for (let idle = 0, i = 0; idle < 3 && i < 10_000; i++) {
      const worked = alive.map((thread) => thread.cycle()).some(Boolean);
      idle = worked ? 0 : idle + 1;
    }
  };
  return { main, worker: workers[0], workers, gathers, conflicts, clock, settle };
}
