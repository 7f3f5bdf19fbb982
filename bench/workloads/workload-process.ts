// Times one workload on one runtime with tinybench, in a fresh process, so that no contestant inherits another's JIT
// state or heap.
import { Bench } from "tinybench";
import { answer, question } from "../processes.ts";
import type { Prepared, Workload } from "./workload.ts";

/** What to run. The answer is the median time of one run, in ms. */
export interface WorkloadQuestion {
  readonly workload: Workload;
  readonly runtime: "mesh" | "unsigned mesh" | "nact";
}

async function prepare({ workload, runtime }: WorkloadQuestion): Promise<Prepared> {
  if (runtime === "nact") return (await import("./on-nact.ts")).onNact(workload);
  const { onMesh } = await import("./on-mesh.ts");
  return onMesh(workload, runtime === "mesh" ? {} : { trust: "off" });
}

const prepared = await prepare(question<WorkloadQuestion>());
const bench = new Bench({
  warmupIterations: 1,
  warmupTime: 0,
  iterations: 3,
  time: 0,
  throws: true,
});
// A run times itself, to leave out linking the actors and checking the result.
bench.add("workload", async () => ({ overriddenDuration: await prepared.run() }));
const [{ result }] = await bench.run();
await prepared.stop();
if (result.state !== "completed") throw new Error(`the workload ended as ${result.state}`);
answer(result.latency.p50);
