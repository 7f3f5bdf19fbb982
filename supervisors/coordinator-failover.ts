import type { Outbox } from "../actors/sending/outbox.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import type { MeshPlan } from "../actors/thread/memory.ts";
import { foldCluster, foldSector } from "../base/coordination/registry/aggregate.ts";
import { clustersOfSector } from "../base/coordination/topology/topology.ts";
import { controlOf } from "../mailbox/lanes.ts";
import { CONTROL_STATE, ThreadState } from "../mailbox/layout.ts";
import { backupThread } from "./candidates.ts";

/**
 * Coordinator failover on main. When a thread is lost, a backup takes its coordinator roles in the next term, and its
 * sectors' summaries are refreshed. The replacement worker takes the roles back once its agents are up.
 * Call it when the thread has ended and main has updated its rows.
 */
export function failOverCoordinators(main: ThreadContext, outbox: Outbox, thread: number): void {
  const { view, plan } = main;
  const { topology, placement, roleTable } = view;
  const backup = backupOf(plan, thread);
  const homes = new Set<number>();
  for (let sector = 0; sector < topology.sectors; sector++) {
    const home = placement[topology.coordinatorBase + sector];
    if (home === thread) refreshSummaries(main, sector);
    const { holder, term } = roleTable.coordinator(sector);
    // This includes sectors that the thread held as a backup for another.
    if (holder === thread && roleTable.promoteCoordinator(sector, term, backup) > 0)
      homes.add(home);
  }
  // Main needs no request: it reads custody itself when an operation times out (`scatter-gather.ts`).
  if (backup === 0) return;
  const place = placement.indexOf(backup, topology.coordinatorBase);
  if (place < 0 || place >= topology.orchestrator) return;
  for (const home of homes)
    if (home < plan.threads) outbox.posts.control(place, 0, { verb: "deputise", thread: home });
  main.nudge();
}

/** The thread that coordinates the sectors of `thread` while it is down. */
export function backupOf({ memory, threads }: MeshPlan, thread: number): number {
  const isRunning = (other: number): boolean =>
    Atomics.load(controlOf(memory.control, other), CONTROL_STATE) === ThreadState.RUNNING;
  return backupThread(thread, threads, isRunning);
}

function refreshSummaries({ view, ports }: ThreadContext, sector: number): void {
  const { topology, registry, clusters, sectors } = view;
  const nowMs = ports.clock.nowMs();
  for (const cluster of clustersOfSector(topology, sector))
    foldCluster(registry, topology, clusters, cluster, nowMs);
  foldSector(clusters, topology, sectors, sector, nowMs);
}
