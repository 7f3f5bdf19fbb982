/** Turns a workload into contestants of a bench, and the time of a run into a metric. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Bench, Contestant, Metric } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { erlang } from "../peers/peer-erlang.ts";
import { runsOf, type Workload } from "./workload.ts";
import type { WorkloadQuestion } from "./workload-process.ts";

/** How the time of one run is reported. */
export interface Reading {
  readonly name: string;
  readonly metric: Metric;
  of(runMs: number): number;
}

/** Operations a second, for a run of `operations`. */
export function rate(operations: number): Reading {
  const metric: Metric = { unit: "1/s", better: "more" };
  return { name: "perSecond", metric, of: (runMs) => (operations * 1_000) / runMs };
}

/** The time of one operation, for a run of `operations`. */
export function duration(unit: "ms" | "µs", operations: number): Reading {
  const scale = (unit === "ms" ? 1 : 1_000) / operations;
  return { name: "time", metric: { unit, better: "less" }, of: (runMs) => runMs * scale };
}

/** The one metric of a bench whose contestants report `reading`. */
export function metricsOf({ name, metric }: Reading): Bench["metrics"] {
  return { [name]: metric };
}

/** Runs a workload in a fresh Node process. */
export function inNode(question: WorkloadQuestion, reading: Reading, build?: string): Contestant {
  const program = build && pathToFileURL(join(build, "dist/bench/workloads/workload-process.js"));
  return async (measured) => {
    const runMs = await askProcess<number>(program || "workloads/workload-process", question);
    measured(reading.name, reading.of(runMs));
  };
}

/** Runs a workload in Erlang, if it is installed. */
export function inErlang(workload: Workload, reading: Reading): Contestant {
  const { kind, ...sizes } = workload;
  const run = erlang(kind, [runsOf(workload), ...Object.values(sizes)], {
    module: "workloads/erlang_workloads",
  });
  return (measured) => run((_, runMs) => measured(reading.name, reading.of(runMs)));
}
