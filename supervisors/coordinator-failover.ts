import type { Outbox } from "../actors/sending/outbox.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import { foldCluster, foldSector } from "../coordination/registry/aggregate.ts";
import { controlOf } from "../mailbox/lanes.ts";
import { CONTROL_STATE, ThreadState } from "../mailbox/layout.ts";
import { backupThread } from "./candidates.ts";

/**
 * Coordinator failover on main. When a thread is lost, a backup takes its coordinator roles in the next term, and its
 * sectors' summaries are refreshed. The replacement worker takes the roles back once its agents are up.
 */
export class CoordinatorFailover {
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;

  constructor(thread: ThreadContext, outbox: Outbox) {
    this.#thread = thread;
    this.#outbox = outbox;
  }

  /** Called when the thread has ended and main has updated its rows. */
  onLost(thread: number): void {
    const { view, plan } = this.#thread;
    const { topology, placement, roleTable } = view;
    const backup = this.backupOf(thread);
    const homes = new Set<number>();
    for (let sector = 0; sector < topology.sectors; sector++) {
      const home = placement[topology.coordinatorBase + sector];
      if (home === thread) this.#fold(sector);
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
      if (home < plan.threads)
        this.#outbox.posts.control(place, 0, { verb: "deputise", thread: home });
    this.#thread.nudge();
  }

  /** The thread that coordinates the sectors of `thread` while it is down. */
  backupOf(thread: number): number {
    const { memory, threads } = this.#thread.plan;
    return backupThread(
      thread,
      threads,
      (other) =>
        Atomics.load(controlOf(memory.control, other), CONTROL_STATE) === ThreadState.RUNNING,
    );
  }

  #fold(sector: number): void {
    const { view, ports } = this.#thread;
    const { topology, registry, clusters, sectors } = view;
    const nowMs = ports.clock.nowMs();
    const first = sector * topology.clustersPerSector;
    for (let cluster = first; cluster < first + topology.clustersPerSector; cluster++)
      foldCluster(registry, topology, clusters, cluster, nowMs);
    foldSector(clusters, topology, sectors, sector, nowMs);
  }
}
