/** The number of workers of a mesh whose options give none. */
import { availableParallelism } from "node:os";
import { workersThatFit } from "../../platform/heap.ts";

/** One worker for each core, as far as the memory allows: a small container often sees all the cores of its host. */
export function defaultWorkers(sectors: number): number {
  return Math.min(availableParallelism(), workersThatFit(), sectors);
}
