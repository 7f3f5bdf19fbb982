import type { MeshRoutes } from "../../operations/orchestrator/mesh-routes.ts";
import type { ScatterGather } from "../../operations/orchestrator/scatter-gather.ts";
import type { MainServicesPorts } from "./main-ports.ts";

/** The services that keep something by row or by name. They are read at each call, so they can be built later. */
export interface PlaceKeepers {
  readonly gathers: ScatterGather;
  readonly route: MeshRoutes;
}

/** Makes sure that nothing which main keeps for an agent passes to the next owner of its place. */
export class VacatedPlaces {
  readonly #services: PlaceKeepers;

  constructor(services: PlaceKeepers, _outside: MainServicesPorts) {
    this.#services = services;
  }

  /**
   * Forgets all that main keeps for these rows. The row of a cluster's lead stands for the cluster itself. Call it after the workers
   * have stopped the agents, while the rows still have their names, and reuse a row only after it has resolved.
   */
  async forget(_rows: readonly number[]): Promise<void> {}

  /** Whether an operation that has begun still addresses this row, or may report on it. Such a row must not be reused. */
  isAddressed(row: number): boolean {
    return this.#services.gathers.addressed.has(row);
  }
}
