// Times one workload on one runtime with tinybench, in a fresh process, so that no contestant inherits another's JIT
// state or heap.
import { Bench } from "tinybench";
import { answer, question } from "../harness/processes.ts";
import { type NamedWorkload, type Prepared, runsOf, type Workload } from "./workload.ts";

/** What to run. The answer is the median time of the later half of the runs, in ms. */
export type WorkloadQuestion =
  | {
      readonly runtime: "mesh" | "unsigned mesh" | "nact" | "postMessage" | "piscina" | "bare loop";
      readonly workload: Workload;
    }
  | { readonly runtime: "async mesh" | "text mesh"; readonly workload: Workload }
  | { readonly runtime: "stored mesh"; readonly workload: Workload; readonly dataDir: string }
  | { readonly runtime: "named"; readonly workload: NamedWorkload; readonly dataDir?: string };

async function prepare(asked: WorkloadQuestion): Promise<Prepared> {
  if (asked.runtime === "named")
    return (await import("./on-named.ts")).onNamed(asked.workload, asked.dataDir);
  const { workload, runtime } = asked;
  if (runtime === "bare loop") return (await import("./on-bare-loop.ts")).onBareLoop(workload);
  if (runtime === "nact") return (await import("./on-nact.ts")).onNact(workload);
  if (runtime === "postMessage")
    return (await import("./on-post-message.ts")).onPostMessage(workload);
  if (runtime === "piscina") return (await import("./on-piscina.ts")).onPiscina(workload);
  const { onMesh } = await import("./on-mesh.ts");
  if (runtime === "async mesh") return onMesh(workload, {}, "mesh-agent-async");
  if (runtime === "text mesh") return onMesh(workload, {}, "mesh-agent-text");
  if (asked.runtime === "stored mesh")
    return onMesh(workload, { dataDir: asked.dataDir }, "mesh-agent-stored");
  return onMesh(workload, runtime === "mesh" ? {} : { trust: "off" });
}

const asked = question<WorkloadQuestion>();
const prepared = await prepare(asked);
const half = Math.ceil(runsOf(asked.workload) / 2);
const bench = new Bench({
  warmupIterations: half,
  warmupTime: 0,
  iterations: half,
  time: 0,
  throws: true,
});
// A run times itself, to leave out linking the actors and checking the result.
bench.add("workload", async () => ({ overriddenDuration: await prepared.run() }));
const [{ result }] = await bench.run();
await prepared.stop();
if (result.state !== "completed") throw new Error(`the workload ended as ${result.state}`);
answer(result.latency.p50);
