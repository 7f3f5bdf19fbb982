import { emptiedLeadOf } from "../../base/coordination/registry/place-departures.ts";
import { seedProfile } from "../../base/coordination/registry/profile.ts";
import { isNamedRow, leadOf } from "../../base/coordination/topology/topology.ts";
import type { CellStarter } from "./cell-starter.ts";
import type { ActorLifecycleParts } from "./lifecycle-parts.ts";

/** Discards what a worker has learned about the agent in a row, so that none of it passes to the row's next owner. */
export class RowReset {
  readonly #parts: ActorLifecycleParts;
  readonly #starter: CellStarter;
  /** Rows that have been vacated on this thread, and have had no agent since. */
  readonly #vacant = new Set<number>();

  constructor(parts: ActorLifecycleParts, starter: CellStarter) {
    this.#starter = starter;
    this.#parts = parts;
    parts.thread.departures.onAgent((agent) => this.#forget(agent));
  }

  /** Call before an agent starts in a row that was vacant, or that was on another node. */
  reset(agent: number): void {
    // An operation that ended after the last owner had left may have measured the row again.
    if (this.#vacant.delete(agent)) this.#parts.thread.departures.forgetAgain(agent);
    else this.#clearProfile(agent);
  }

  /**
   * Call when an agent has stopped and left its row vacant. Shared memory is cleared now, because a replacement worker may be the
   * one that starts the next owner.
   */
  vacated(agent: number): void {
    const { view, departures, nowMs } = this.#parts.thread;
    if (isNamedRow(view.topology, agent)) return;
    // Main must get its incidents while the row still has its name.
    this.#parts.hooks.supervisor.report();
    this.#vacant.add(agent);
    departures.note(agent, nowMs);
    const lead = emptiedLeadOf(view, agent);
    if (lead !== undefined) departures.note(lead, nowMs);
  }

  /** Call when a cluster of a tree leaves, after {@link vacated} for all its agents. `cluster` is its mesh-wide index. */
  clusterVacated(cluster: number): void {
    const { view, departures, nowMs } = this.#parts.thread;
    departures.note(leadOf(view.topology, cluster), nowMs);
  }

  #clearProfile(agent: number): void {
    const { thread, contextIntegrity } = this.#parts;
    const { view } = thread;
    contextIntegrity.forget(agent);
    thread.remotes.reset(agent);
    view.lastErrors.clear(agent);
    this.#starter.clearCounts(agent);
    seedProfile(view.registry, agent, view.topology.classOf[agent]);
  }

  /** `generation` goes on counting, so that the next owner does not draw the same random numbers. */
  #forget(agent: number): void {
    const { thread, resourceSnapshots } = this.#parts;
    const { registry, remoteSigns, gauge } = thread.view;
    this.#clearProfile(agent);
    for (const column of COUNTED) registry[column][agent] = 0;
    remoteSigns.probedMs[agent] = 0;
    gauge.delayedUntilMs[agent] = 0;
    resourceSnapshots.forget(agent, agent + 1);
  }
}

/** The registry's columns that count or measure an agent, and that `seedProfile` leaves alone. */
const COUNTED = [
  "handled",
  "failed",
  "score",
  "ownDelayMs",
  "prepareMs",
  "queuedWorkMs",
  "abandonedSinceMs",
  "stoppedItself",
  "turnClass",
  "mark",
] as const;
