// One operation with a T for thousands of agents, on the single-stepped threads of `two-threads.ts`.
import { createMemory, planLanes, viewMemory } from "../../actors/thread/memory.ts";
import { defineAgent } from "../../base/api/actor/behavior.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import { aheadFlags, OperationFlag } from "../../mailbox/operation-frame.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { bootWorker } from "../../runtime/workers/worker-boot.ts";
import { operationPlan, twoThreads } from "./two-threads.ts";

/** The hooks of an agent whose state is its snapshot. */
export const SAVED = { snapshot: (state) => state, restore: (snapshot) => snapshot };

/** The numbers from 0 up to `length`. */
export const upTo = (length) => Array.from({ length }, (_, i) => i);

/**
 * Sends an operation to the first `selected` of `count` agents in two sectors, 5 s before its `T`. Each reading moves
 * the clock by `stepMs`.
 */
export async function largeOperation(behavior, options = {}) {
  const { count = 2000, selected = count, workers = 1, spawnCapacity = 0 } = options;
  const { custodyBytes = 8 * 2 ** 20, aheadMs = 0, windowMs = 5000, stepMs = 0.001 } = options;
  const topology = { sectors: 2, clustersPerSector: 2, agentsPerCluster: count / 4, spawnCapacity };
  const lanes = planLanes(workers + 1, 2 ** 20);
  const rows = createTopology(topology);
  const memory = createMemory(rows, workers + 1, lanes, custodyBytes, "arrival");
  const plan = { topology, lanes, memory, ...options.plan };
  const heard = { events: 0, deadLetters: 0 };
  const sink = { onEvent: () => heard.events++, onDeadLetter: () => heard.deadLetters++ };
  const threads = await twoThreads(behavior, sink, workers, undefined, 2 ** 20, count / 4, plan);
  const { gathers, clock, main } = threads;
  const alive = [main, ...threads.workers];
  const agents = upTo(selected);
  for (const { ports } of alive) ports.clock.nowMs = () => (clock.nowMs += stepMs);
  for (const agent of agents)
    for (let i = 0; i < 20; i++)
      alive[main.view.placement[agent]].arrivalPlanner.observe(agent, 1000, 1, 0);
  const T = clock.nowMs + 5000;
  const operation = operationPlan(clock.nowMs, options.payload, 5000 + windowMs, {
    flags: OperationFlag.ROWS | OperationFlag.HOLD | OperationFlag.LARGE | aheadFlags(aheadMs),
    arrivalMs: T,
  });
  const shares = gathers.sharesOf(Int32Array.from(agents));
  const gather = gathers.scatter(gathers.nextOperation(), operation, shares, { onEnd() {} });
  const settle = () => threads.settle(alive);
  settle();
  return {
    ...{ T, agents, alive, clock, gather, gathers, heard, main, settle },
    /** Moves the clock to `atMs` in steps, and lets the threads work after each. */
    runUntil(atMs, everyMs = 5) {
      while (clock.nowMs < atMs) {
        clock.nowMs = Math.min(atMs, clock.nowMs + everyMs);
        settle();
      }
    },
    /** Makes the agents READY, and sets the clock to just after `atMs`. */
    goTo(atMs) {
      clock.nowMs = T - aheadMs - 500;
      settle();
      clock.nowMs = atMs + 1;
    },
    stateOf: (agent) => alive[main.view.placement[agent]].cells.cellOf(agent).state,
    /** Makes the first worker throw "died" when it has passed a failpoint `times` times while `counts()` is true. */
    dieAt(at, times, counts = () => true) {
      let left = times;
      alive[1].ports.failpoint = (point) => {
        if (point === at && counts() && --left === 0) throw new Error("died");
      };
    },
    /** Starts the first worker's successor. */
    async succeed(death = { blameless: true, current: 0 }) {
      const { plan, ports } = alive[1];
      const view = viewMemory(plan, 1, 2);
      view.control[CONTROL_EPOCH] = 2;
      alive[1] = new Dispatcher(plan, view, { ...ports, failpoint: undefined });
      const whole = defineAgent({ init: () => ({}), receive() {}, ...behavior });
      await bootWorker(alive[1], [whole], death);
    },
  };
}
