/** Runs one simulation for many seeds, in this process or split across child processes. */
import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import type { ScenarioFailure } from "../../../testing/scenario.ts";
import type { FrontEnd } from "../../command/front-end.ts";
import { programScript } from "../../process/program.ts";
import { ConsoleError } from "../../terminal/exit.ts";
import type { SimulationProgress } from "./simulation-progress.ts";

/** Seeds from the first to the last, both included. */
export interface SeedRange {
  readonly from: number;
  readonly to: number;
}

/** What every run of a seed reports. */
export interface SeedRun {
  readonly seed: number;
  /** Counts of the faults that occurred. */
  readonly happened: Readonly<Record<string, number>>;
  readonly violation: ScenarioFailure | null;
  /** The command line that repeats the run. */
  readonly replay: string;
}

/** Something to run with many seeds. */
export interface Simulation<Run extends SeedRun = SeedRun> {
  /** The arguments of `simulate` that describe it to a child process. */
  readonly words: readonly string[];
  run(seed: number): Promise<Run>;
}

/** The result of a sweep. */
export interface Sweep {
  readonly seeds: SeedRange;
  /** Number of seeds run: all of them, unless one failed. */
  readonly run: number;
  /** Counts of the faults that occurred, over all runs. */
  readonly happened: Readonly<Record<string, number>>;
  /** The run of the smallest seed that broke an invariant. */
  readonly smallest: SeedRun | null;
}

/** Number of seeds per child process. */
const SEEDS_PER_PROCESS = 50;

/** Runs the seeds in order until one fails, in several processes if there are cores for them. */
export async function sweep(
  frontEnd: FrontEnd,
  simulation: Simulation,
  seeds: SeedRange,
  jobs: number | undefined,
  progress: SimulationProgress,
): Promise<Sweep> {
  const count = seeds.to - seeds.from + 1;
  const processes = Math.min(jobs ?? availableParallelism(), Math.ceil(count / SEEDS_PER_PROCESS));
  const script = processes > 1 ? programScript() : undefined;
  return script === undefined
    ? runHere(simulation, seeds, progress)
    : runShared(frontEnd, simulation, seeds, processes, script, progress);
}

async function runHere(
  simulation: Simulation,
  seeds: SeedRange,
  progress: SimulationProgress,
): Promise<Sweep> {
  const happened: Record<string, number> = {};
  let run = 0;
  for (let seed = seeds.from; seed <= seeds.to; seed++) {
    const one = await simulation.run(seed);
    run++;
    add(happened, one.happened);
    if (one.violation !== null) return { seeds, run, happened, smallest: one };
    progress.seeds(run, seeds.to - seeds.from + 1);
  }
  return { seeds, run, happened, smallest: null };
}

/** Hands out seeds in order, so that all seeds below the smallest failing one have run by the time it is reported. */
async function runShared(
  frontEnd: FrontEnd,
  simulation: Simulation,
  seeds: SeedRange,
  processes: number,
  script: string,
  progress: SimulationProgress,
): Promise<Sweep> {
  const happened: Record<string, number> = {};
  let next = seeds.from;
  let run = 0;
  const failed: SeedRun[] = [];
  const serve = async (): Promise<void> => {
    while (next <= seeds.to && failed.length === 0) {
      const from = next;
      const to = Math.min(seeds.to, from + SEEDS_PER_PROCESS - 1);
      next = to + 1;
      const part = await runInChildProcess(frontEnd, simulation, { from, to }, script);
      run += part.run;
      add(happened, part.happened);
      progress.seeds(run, seeds.to - seeds.from + 1);
      if (part.smallest !== null) failed.push(part.smallest);
    }
  };
  await Promise.all(Array.from({ length: processes }, serve));
  failed.sort((a, b) => a.seed - b.seed);
  return { seeds, run, happened, smallest: failed[0] ?? null };
}

/** Runs a range of seeds in a child process, with the same command. */
function runInChildProcess(
  frontEnd: FrontEnd,
  simulation: Simulation,
  { from, to }: SeedRange,
  script: string,
): Promise<Sweep> {
  const words = [script, "simulate", "--seeds", `${from}..${to}`, "--jobs", "1", "--json"];
  words.push(...simulation.words);
  const child = spawn(process.execPath, words, {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...frontEnd.env },
    cwd: frontEnd.cwd,
  });
  const out: Buffer[] = [];
  const stderrChunks: Buffer[] = [];
  child.stdout.on("data", (bytes: Buffer) => out.push(bytes));
  child.stderr.on("data", (bytes: Buffer) => stderrChunks.push(bytes));
  const onSignal = (signal: NodeJS.Signals): unknown => child.kill(signal);
  frontEnd.signals.on("SIGINT", onSignal).on("SIGTERM", onSignal);
  return new Promise<Sweep>((resolve, reject) => {
    child.on("error", reject);
    child.on("close", () => {
      try {
        // The document comes last: a scenario may have printed before it.
        const text = Buffer.concat(out).toString();
        resolve(JSON.parse(text.slice(text.lastIndexOf("\n{") + 1)) as Sweep);
      } catch {
        const why = Buffer.concat(stderrChunks).toString().trim().split("\n").slice(-20).join("\n");
        reject(new ConsoleError("CONSOLE_SWEEP", `seeds ${from}..${to} could not be run: ${why}`));
      }
    });
  }).finally(() => frontEnd.signals.off("SIGINT", onSignal).off("SIGTERM", onSignal));
}

function add(sums: Record<string, number>, counts: Readonly<Record<string, number>>): void {
  for (const [name, count] of Object.entries(counts))
    if (count > 0) sums[name] = (sums[name] ?? 0) + count;
}
