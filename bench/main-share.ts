import type { SimulatedMesh } from "../simulator/simulated-mesh.ts";
import { type Used, usedBy } from "./used.ts";

/**
 * What of a simulated mesh its main thread does: the cycles of that thread, and what happens in its event loop. All
 * threads of such a mesh share one, so that nothing else can tell.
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

  /** What is used while they do something, and the processor time of their main threads in it, ms. */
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
