/** The number of workers of a mesh whose options give none. */
import { usableCores } from "../../base/platform/cpu-quota.ts";
import { is32Bit, workersThatFit } from "../../base/platform/heap.ts";

/** Each worker reserves about 175 MiB of addresses for its messages, and needs more for its heap. */
const MAX_32_BIT_WORKERS = 4;

/** One worker for each core, as far as the memory allows: a small container often sees all the cores of its host. */
export function defaultWorkers(sectors: number): number {
  const workers = Math.min(Math.ceil(usableCores()), workersThatFit(), sectors);
  return is32Bit() ? Math.min(workers, MAX_32_BIT_WORKERS) : workers;
}
