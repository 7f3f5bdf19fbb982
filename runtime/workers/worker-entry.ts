import { workerData } from "node:worker_threads";
import { saveCompileCache, useCompileCache } from "../../base/platform/compile-cache.ts";
import type { ThreadData } from "./thread-pool.ts";
import type runWorker from "./worker.ts";

const { meshPreload } = workerData as ThreadData;
useCompileCache();

/**
 * What the pool loads on a worker. Piscina tries `require` first, and a loader such as tsx would then compile a second,
 * CommonJS copy of the runtime, whose classes differ from those that agents import. `import()` always gives the same.
 * A module that cannot be preloaded is reported when the worker loads it.
 */
const worker: Promise<typeof runWorker> = Promise.all([
  import("./worker.ts"),
  Promise.allSettled(meshPreload.map((url) => import(url))),
]).then(([module]) => {
  saveCompileCache();
  return module.default;
});
export default worker;
