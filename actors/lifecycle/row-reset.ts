import { seedProfile } from "../../coordination/registry/profile.ts";
import type { CellStarter } from "./cell-starter.ts";
import type { ActorLifecycleParts } from "./lifecycle-parts.ts";

/** Discards what a worker has learned about the agent in a row, so that none of it passes to the row's next owner. */
export class RowReset {
  readonly #parts: ActorLifecycleParts;
  readonly #starter: CellStarter;

  constructor(parts: ActorLifecycleParts, starter: CellStarter) {
    this.#starter = starter;
    this.#parts = parts;
  }

  /** Call before an agent starts in a row that was vacant, or that was on another node. */
  reset(agent: number): void {
    const { thread, contextIntegrity } = this.#parts;
    const { view } = thread;
    contextIntegrity.forget(agent);
    thread.remotes.reset(agent);
    view.lastErrors.clear(agent);
    this.#starter.clearCounts(agent);
    seedProfile(view.registry, agent, view.topology.classOf[agent]);
  }

  /** Call when an agent has stopped and left its row vacant. */
  vacated(agent: number): void {
    this.#parts.hooks.supervisor.clearFailures(agent);
  }
}
