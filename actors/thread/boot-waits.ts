import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";
import type { ThreadView } from "./memory.ts";

/**
 * A worker runs no cycle until its agents have started. But `mesh.add` starts a member on a running worker, so its `init` may sleep,
 * ask or await a receipt. At a later start, the worker stops waiting for such a member, which then finishes as after a restart.
 */
export class BootWaits {
  readonly #view: ThreadView;
  readonly #ends = new Map<number, PromiseWithResolvers<void>>();

  constructor(view: ThreadView) {
    this.#view = view;
  }

  /** Resolves when an agent has started, or needs its worker to run for that. */
  until(agent: number, started: Promise<void>): Promise<void> {
    return Promise.race([started, this.#endOf(agent).promise]);
  }

  /** Call when an agent begins to wait for something that only a cycle brings about. */
  release(agent: number): void {
    const { topology, routes } = this.#view;
    const home = agent < topology.spawnBase ? agent : routes.homeOf(agent);
    if (isLiveRow(topology.tree, home)) this.#endOf(agent).resolve();
  }

  #endOf(agent: number): PromiseWithResolvers<void> {
    return getOrCreate(this.#ends, agent, () => Promise.withResolvers<void>());
  }
}
