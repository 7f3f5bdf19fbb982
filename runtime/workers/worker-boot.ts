import type { SavedState } from "../../actors/thread/control-requests.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { sectorsOfWorker } from "../../base/coordination/topology/placement.ts";
import type { NamedBehavior } from "../../features/named/host.ts";
import { CONTROL_STATE, ThreadState } from "../../mailbox/layout.ts";
import { type Death, recoverThread } from "../dispatch/crash-recovery.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";

/** Limit on cycles after the agents have stopped; far more than needed to empty the lanes. */
const LAST_CYCLES = 10_000;

/**
 * Starts a worker on its dispatcher: recovers what a predecessor left, makes the agents ready and redelivers the
 * surviving messages. The duty cycle can begin once it resolves.
 */
export async function bootWorker(
  dispatcher: Dispatcher,
  behaviors: readonly Behavior[],
  death: Death,
  states: readonly SavedState[] = [],
): Promise<void> {
  const { view, plan } = dispatcher;
  const { topology } = view;
  const recovery = recoverThread(dispatcher, death);
  for (const state of states) dispatcher.checkpoints.adoptStates(state[0], state[0] + 1, [state]);
  const sectors = sectorsOfWorker(topology.sectors, plan.threads - 1, view.thread);
  const range = {
    from: sectors.from * topology.agentsPerSector,
    to: sectors.to * topology.agentsPerSector,
  };
  // Before the agents start: it decides which named rows have one.
  if (topology.named > 0) (behaviors.at(-1) as NamedBehavior).attach(dispatcher);
  dispatcher.arrivalPlanner.begin();
  await dispatcher.lifecycle.boot(behaviors, range);
  // Before any delivery: a coordinator must hold its role before it reports.
  dispatcher.roles.begin(sectors.from, sectors.to - sectors.from);
  recovery.redeliver();
  const clusters = topology.clustersPerSector;
  dispatcher.thread.refreshClock();
  dispatcher.heartbeats.start(sectors.from * clusters, (sectors.to - sectors.from) * clusters);
  dispatcher.commitCycle();
  // Before the first turn, not after it: the watchdog must see a message that hangs its thread again.
  Atomics.store(view.control, CONTROL_STATE, ThreadState.RUNNING);
}

/** Ends a worker after its last duty cycle: journals the changed states and stops the agents. */
export async function stopWorker(dispatcher: Dispatcher): Promise<void> {
  const { control } = dispatcher.view;
  Atomics.store(control, CONTROL_STATE, ThreadState.STOPPING);
  dispatcher.thread.refreshClock();
  dispatcher.lifecycle.roster.dropUnready();
  await dispatcher.journal?.flushAll();
  await dispatcher.lifecycle.stopper.stopAll();
  dispatcher.supervisionTree.report();
  // Messages that still arrive or wait for capacity are left to the journal, or become dead letters and are counted.
  dispatcher.outbox.unsent.abandon();
  for (let i = 0; i < LAST_CYCLES && dispatcher.cycle(); i++);
  dispatcher.journal?.writeNow();
  dispatcher.commitCycle();
  Atomics.store(control, CONTROL_STATE, ThreadState.STOPPED);
}
