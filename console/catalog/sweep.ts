/** Runs one simulation for many seeds, in this process or split across child processes. */
import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import type { FrontEnd } from "../command/front-end.ts";
import { programScript } from "../command/program.ts";
import type { SimulationProgress } from "../reports/simulation-progress.ts";
import { ConsoleError } from "../terminal/exit.ts";
import type { RunDocument, SimulationRequest } from "./simulate-command.ts";

/** Seeds from the first to the last, both included. */
export interface SeedRange {
  readonly from: number;
  readonly to: number;
}

/** The result of a sweep. */
export interface Sweep {
  readonly seeds: SeedRange;
  /** Number of seeds run: all of them, unless one failed. */
  readonly run: number;
  /** Counts of the faults that occurred, over all runs. */
  readonly happened: Readonly<Record<string, number>>;
  /** The run of the smallest seed that broke an invariant. */
  readonly smallest: RunDocument | null;
}

type RunOne = (request: SimulationRequest, seed: number) => Promise<RunDocument>;

/** Number of seeds per child process. */
const SEEDS_PER_PROCESS = 50;

/** Runs the seeds in order until one fails, in several processes if there are cores for them. */
export async function sweep(
  frontEnd: FrontEnd,
  request: SimulationRequest,
  seeds: SeedRange,
  jobs: number | undefined,
  progress: SimulationProgress,
  runOne: RunOne,
): Promise<Sweep> {
  const count = seeds.to - seeds.from + 1;
  const processes = Math.min(jobs ?? availableParallelism(), Math.ceil(count / SEEDS_PER_PROCESS));
  const script = processes > 1 ? programScript() : undefined;
  return script === undefined
    ? runHere(request, seeds, progress, runOne)
    : runShared(frontEnd, request, seeds, processes, script, progress);
}

async function runHere(
  request: SimulationRequest,
  seeds: SeedRange,
  progress: SimulationProgress,
  runOne: RunOne,
): Promise<Sweep> {
  const happened: Record<string, number> = {};
  let run = 0;
  for (let seed = seeds.from; seed <= seeds.to; seed++) {
    const one = await runOne(request, seed);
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
  request: SimulationRequest,
  seeds: SeedRange,
  processes: number,
  script: string,
  progress: SimulationProgress,
): Promise<Sweep> {
  const happened: Record<string, number> = {};
  let next = seeds.from;
  let run = 0;
  const failed: RunDocument[] = [];
  const serve = async (): Promise<void> => {
    while (next <= seeds.to && failed.length === 0) {
      const from = next;
      const to = Math.min(seeds.to, from + SEEDS_PER_PROCESS - 1);
      next = to + 1;
      const part = await runInChildProcess(frontEnd, request, { from, to }, script);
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
  { agents, forMs, faults, workers }: SimulationRequest,
  { from, to }: SeedRange,
  script: string,
): Promise<Sweep> {
  const words = [script, "simulate", "--seeds", `${from}..${to}`, "--jobs", "1", "--json"];
  words.push("--agents", `${agents}`, "--for", `${forMs}ms`, "--faults", faults);
  if (workers !== undefined) words.push("--workers", `${workers}`);
  const child = spawn(process.execPath, words, {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...frontEnd.env },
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
        resolve(JSON.parse(Buffer.concat(out).toString()) as Sweep);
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
