/** Runs one simulation for many seeds, in this process or split across child processes. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { parseJson } from "../../../base/coordination/primitives/values.ts";
import { usableCores } from "../../../base/platform/cpu-quota.ts";
import type { ScenarioFailure } from "../../../testing/scenario.ts";
import type { FrontEnd } from "../../command/front-end.ts";
import { onStopSignals } from "../../command/stop-signals.ts";
import { programScript } from "../../process/program.ts";
import { ConsoleError } from "../../terminal/exit.ts";
import { formatNumber } from "../../terminal/format.ts";
import type { Progress } from "../../terminal/progress.ts";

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
  progress: Progress,
): Promise<Sweep> {
  const count = seeds.to - seeds.from + 1;
  const processes = Math.min(
    jobs ?? Math.ceil(usableCores()),
    Math.ceil(count / SEEDS_PER_PROCESS),
  );
  const script = processes > 1 ? programScript() : undefined;
  const happened: Record<string, number> = {};
  const failed: SeedRun[] = [];
  let next = seeds.from;
  let run = 0;
  // Seeds are handed out in order, so all below the smallest failing one have run by the time it is reported.
  const serve = async (): Promise<void> => {
    while (next <= seeds.to && failed.length === 0) {
      const from = next;
      const to = script === undefined ? from : Math.min(seeds.to, from + SEEDS_PER_PROCESS - 1);
      next = to + 1;
      const part = await (script === undefined
        ? runHere(simulation, from)
        : runInChildProcess(frontEnd, simulation, { from, to }, script));
      run += part.run;
      for (const [name, times] of Object.entries(part.happened))
        if (times > 0) happened[name] = (happened[name] ?? 0) + times;
      if (part.smallest !== null) failed.push(part.smallest);
      else progress.advance(run, count, `${formatNumber(run)} of ${formatNumber(count)} seeds`);
    }
  };
  await Promise.all(Array.from({ length: script === undefined ? 1 : processes }, serve));
  failed.sort((a, b) => a.seed - b.seed);
  return { seeds, run, happened, smallest: failed[0] ?? null };
}

async function runHere(simulation: Simulation, seed: number): Promise<Omit<Sweep, "seeds">> {
  const one = await simulation.run(seed);
  return { run: 1, happened: one.happened, smallest: one.violation === null ? null : one };
}

/** Runs a range of seeds in a child process, with the same command. */
async function runInChildProcess(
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
  using _ = onStopSignals(frontEnd, (signal) => child.kill(signal));
  const [out, errors] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, "close"),
  ]);
  // The document comes last: a scenario may have printed before it.
  const part = parseJson(out.slice(out.lastIndexOf("\n{") + 1));
  if (part !== undefined) return part as Sweep;
  const why = errors.trim().split("\n").slice(-20).join("\n");
  throw new ConsoleError("CONSOLE_SWEEP", `seeds ${from}..${to} could not be run: ${why}`);
}
