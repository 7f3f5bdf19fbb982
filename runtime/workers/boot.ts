/** Waits from the start of the workers until all agents are ready. */
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { WorkerPool } from "./worker-pool.ts";

/** The conditions that end the wait early. */
export interface BootEnds {
  readonly signal: AbortSignal | undefined;
  /** The reason why the start can no longer succeed; undefined while it can. */
  readonly startFailure: () => Error | undefined;
}

/** Polling interval, ms. */
const LOOK_MS = 5;

/** Resolves when all workers run, and reports progress towards `total` agents. Rejects if the wait ends early. */
export async function untilBooted(
  pool: WorkerPool,
  total: number,
  onProgress: MeshOptions["onProgress"],
  { signal, startFailure }: BootEnds,
): Promise<void> {
  for (let reported = -1; !pool.running;) {
    signal?.throwIfAborted();
    const reason = startFailure();
    if (reason !== undefined) throw reason;
    const ready = Math.min(pool.booted, total);
    if (ready !== reported) onProgress?.({ ready, total });
    reported = ready;
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
  }
}
