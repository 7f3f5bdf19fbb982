import { Piscina } from "piscina";
import { moduleUrl } from "../harness/threads.ts";
import { pacedRun } from "./paced.ts";
import type { Prepared, Workload } from "./workload.ts";

/** Starts a pool of one thread, with default options otherwise, for the paced workload. Throws for any other. */
export function onPiscina(workload: Workload): Prepared {
  if (workload.kind !== "paced") throw new Error(`piscina cannot run ${workload.kind}`);
  const filename = moduleUrl("workloads/piscina-task").href;
  const pool = new Piscina<number, number>({ filename, minThreads: 1, maxThreads: 1 });
  return { run: pacedRun(workload.pauseMs, (n) => pool.run(n)), stop: () => pool.destroy() };
}
