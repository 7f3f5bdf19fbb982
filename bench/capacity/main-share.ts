import type { SimulatedMesh } from "../../test/support/simulated-mesh.ts";
import { type Used, usedBy } from "../harness/used.ts";

/**
 * Measures the main thread's share of a simulated mesh: its cycles and its event-loop callbacks. All simulated threads
 * share one real thread, so the operating system cannot report it.
 */
export class MainShare {
  #workedMs = 0;
  #isWorking = false;

  constructor(meshes: readonly SimulatedMesh[]) {
    for (const { threads, mainServices } of meshes) {
      const { dispatcher } = mainServices;
      const cycle = dispatcher.cycle.bind(dispatcher);
      dispatcher.cycle = () => this.#time(cycle);
      const inside = threads.inside.bind(threads);
      threads.inside = (thread, act) => inside(thread, thread === 0 ? () => this.#time(act) : act);
    }
  }

  /** The resources used during `act`, and the main threads' CPU time within them, ms. */
  async usedBy(act: () => Promise<void>): Promise<Used & { readonly mainMs: number }> {
    this.#workedMs = 0;
    const used = await usedBy(act);
    return { ...used, mainMs: (used.coreMs * this.#workedMs) / used.elapsedMs };
  }

  #time<T>(act: () => T): T {
    if (this.#isWorking) return act();
    this.#isWorking = true;
    const startMs = performance.now();
    try {
      return act();
    } finally {
      this.#isWorking = false;
      this.#workedMs += performance.now() - startMs;
    }
  }
}
