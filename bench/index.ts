// The entry point of `npm run bench`. The benchmarks run in a child process, because one that keeps its thread busy
// could not react to Ctrl-C.
import { fileURLToPath } from "node:url";
import { loaderFlags } from "../base/platform/package-files.ts";
import { runContained } from "./harness/containment.ts";
import { moduleUrl } from "./harness/threads.ts";

process.exitCode = await runContained([
  ...loaderFlags(),
  ...process.execArgv,
  fileURLToPath(moduleUrl("run-process")),
  ...process.argv.slice(2),
]);
