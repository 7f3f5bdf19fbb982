/** `simulate`: runs the real runtime code in virtual time with injected faults, for one seed or many. */

import type { MeshStatus } from "../../../base/api/mesh/status-api.ts";
import type { Kpis } from "../../../base/coordination/kpis/kpis.ts";
import type { TraceMix } from "../../../testing/demo/traces.ts";
import { PROFILE_NAMES, profileNamed } from "../../../testing/simulator/faults.ts";
import { MAX_SIMULATED_AGENTS } from "../../../testing/simulator/shape.ts";
import { kpiTable, missedTargets } from "../../catalog/observe/kpis-command.ts";
import { type Arguments, type FrontEndCommand, frontEndCommand } from "../../command/command.ts";
import type { FrontEnd } from "../../command/front-end.ts";
import {
  choiceOption,
  countOption,
  durationOption,
  option,
  textOption,
} from "../../command/parameters.ts";
import { seedRange } from "../../command/values.ts";
import { EXIT, usageError } from "../../terminal/exit.ts";
import { formatDuration, formatNumber, HOUR_MS, present } from "../../terminal/format.ts";
import { Progress } from "../../terminal/progress.ts";
import type { Style } from "../../terminal/style.ts";
import { type Fact, facts } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";
import { loadScenario, type ScenarioDocument } from "./simulate-scenario.ts";
import { type SeedRun, type Sweep, sweep } from "./sweep.ts";

/** Default durations in ms: of each run in a sweep, and of a `--scale` run. */
const SWEEP_MS = 20_000;
const SCALE_MS = 10_000;
const SWEEP_AGENTS = 60;
const AGENTS = 30_000;
/** Exit code when all invariants held but a KPI target was missed. */
const TARGET_MISSED = 3;

/** Parameters of a run or a sweep. */
export interface SimulationRequest {
  readonly agents: number;
  readonly forMs: number;
  readonly faults: string;
  readonly workers: number | undefined;
}

/** One run, as it is printed. */
export interface RunDocument extends SeedRun, Omit<SimulationRequest, "workers"> {
  readonly kpis: Readonly<Record<string, unknown>>;
  readonly missed: readonly string[];
  readonly operations: number;
  readonly messages: MeshStatus["messages"];
  readonly restarts: Readonly<Record<string, number>>;
  readonly steps: number;
  readonly events: number;
  readonly digest: string;
}

type Outcome = { readonly run: RunDocument | ScenarioDocument } | { readonly sweep: Sweep };

const PARAMETERS = {
  kinds: textOption(
    "kinds.js",
    "the path of a module",
    "module whose exports are the kinds that the scenario uses",
  ),
  scenario: textOption(
    "scenario.js",
    "the path of a module",
    "module whose default export, async (mesh, { random }), uses the mesh and throws if a result is wrong",
  ),
  agents: countOption(
    2,
    MAX_SIMULATED_AGENTS,
    `number of agents (default: ${formatNumber(AGENTS)})`,
  ),
  scale: countOption(
    2,
    MAX_SIMULATED_AGENTS,
    `like --agents, up to ${formatNumber(MAX_SIMULATED_AGENTS)}, but the run lasts ${SCALE_MS / 1000} s by ` +
      "default",
  ),
  hours: countOption(1, 24 * 31, "hours of virtual time (default: 1)"),
  for: durationOption(
    1,
    31 * 24 * HOUR_MS,
    "duration in virtual time, instead of --hours; for a scenario, its limit (default: 31 days)",
  ),
  faults: choiceOption(
    "name",
    PROFILE_NAMES,
    `fault profile: ${PROFILE_NAMES.join(", ")} (default: default)`,
  ),
  workers: countOption(
    1,
    254,
    "number of simulated worker threads (default: 4; 3 in a small mesh, 2 for a scenario)",
  ),
  seed: countOption(0, Number.MAX_SAFE_INTEGER, "random seed (default: 1)"),
  seeds: option("A..B", seedRange(), "run each of these seeds, such as 1..1000"),
  jobs: countOption(1, 256, "number of processes that share the seeds (default: one per core)"),
};
type Given = Arguments<typeof PARAMETERS>;

/** `simulate [--agents N] [--hours H] [--faults NAME] [--seed N | --seeds A..B]`. */
export const simulateCommand: FrontEndCommand = frontEndCommand({
  name: "simulate",
  help: "Run a mesh in virtual time with injected faults, and check its invariants.",
  details:
    "Runs the real runtime code on one thread with a virtual clock. All randomness comes from the seed, so the " +
    "same seed gives the same run, byte for byte, as its digest shows. Prints the key performance indicators " +
    "against their targets, and the faults that occurred. --seeds searches for a broken invariant with many " +
    `short runs of a small mesh (${SWEEP_AGENTS} agents, ${SWEEP_MS / 1000} s, faults storm) on all cores, and ` +
    "prints the smallest failing seed with the command that replays it. Exit code 1 if an invariant broke, or 3 " +
    "if none did but a single run missed a target. With --scenario, your own agents run instead of the built-in " +
    "load, and a run also fails if the scenario throws. Its faults are none, crashes (the default) or storm.",
  parameters: PARAMETERS,
  examples: [
    "simulate",
    "simulate --agents 30000 --hours 1 --faults default --seed 7 --json",
    "simulate --seeds 1..1000",
    "simulate --agents 60 --for 20s --faults storm --seed 42",
    "simulate --scale 1000000",
    "simulate --kinds kinds.js --scenario scenario.js --seeds 1..1000",
  ],
  check: (args, refuse) => {
    const has = (name: string): boolean => args[name as keyof Given] !== undefined;
    for (const [one, other] of [
      ["agents", "scale"],
      ["hours", "for"],
      ["seed", "seeds"],
      ["scenario", "agents"],
      ["scenario", "scale"],
    ]) {
      if (has(one) && has(other)) refuse(`--${one} and --${other} cannot be combined`);
    }
    if (has("kinds") && !has("scenario"))
      refuse("--kinds needs --scenario, which calls the agents");
    if (has("jobs") && !has("seeds")) refuse("--jobs needs --seeds");
  },
  run: start,
  render: (outcome, style) => {
    if ("sweep" in outcome) return sweepPage(outcome.sweep, style);
    const { run } = outcome;
    return "scenario" in run ? scenarioPage(run, style) : runPage(run, style);
  },
  toJson: (outcome) => ("run" in outcome ? outcome.run : outcome.sweep),
  exitCode: exitCodeOf,
});

async function start(frontEnd: FrontEnd, given: Given): Promise<Outcome> {
  const { seeds, scale, scenario, seed = 1 } = given;
  const hoursMs = given.hours === undefined ? undefined : given.hours * HOUR_MS;
  const usualMs = seeds !== undefined ? SWEEP_MS : scale !== undefined ? SCALE_MS : HOUR_MS;
  const request: SimulationRequest = {
    agents: given.agents ?? scale ?? (seeds === undefined ? AGENTS : SWEEP_AGENTS),
    forMs: given.for ?? hoursMs ?? usualMs,
    faults: given.faults ?? (seeds === undefined ? "default" : "storm"),
    workers: given.workers,
  };
  const progress = new Progress(frontEnd.stderr, "simulation");
  try {
    const isSweep = seeds !== undefined;
    const simulation =
      scenario === undefined
        ? {
            words: wordsOf(request),
            run: (each: number) => runOne(request, each, isSweep ? undefined : progress),
          }
        : await loadScenario(
            { ...given, scenario, forMs: given.for ?? hoursMs },
            frontEnd.cwd,
            isSweep,
          );
    if (!isSweep) return { run: await simulation.run(seed) };
    return { sweep: await sweep(frontEnd, simulation, seeds, given.jobs, progress) };
  } finally {
    progress.done();
  }
}

/** Runs one seed in this process. */
async function runOne(
  request: SimulationRequest,
  seed: number,
  progress?: Progress,
): Promise<RunDocument> {
  // Imported lazily, because the simulator loads the whole runtime.
  const [{ simulate }, { loadWithin, shapeOf }, { loadTraceMix }] = await Promise.all([
    import("../../../testing/simulator/simulation.ts"),
    import("../../../testing/simulator/shape.ts"),
    import("../../../testing/demo/traces.ts"),
  ]);
  const { agents, forMs } = request;
  const shape = await asUsage("simulate", () => shapeOf(agents));
  const { workers = shape.workers } = request;
  const { sectors = 1 } = shape.topology;
  if (request.workers !== undefined && workers > sectors)
    throw usageError(
      "simulate",
      `workers: expected at most ${sectors} (one per sector), got ${workers}`,
    );
  traces ??= loadTraceMix();
  const faults = profileNamed(request.faults);
  const outcome = await simulate({
    ...shape,
    workers,
    load: loadWithin(shape.load, forMs),
    seed,
    forMs,
    faults,
    traces: await traces,
    onProgress: (elapsedMs) =>
      progress?.advance(
        elapsedMs,
        forMs,
        `simulated ${formatDuration(elapsedMs)} of ${formatDuration(forMs)}`,
      ),
  });
  return {
    seed,
    agents,
    faults: faults.name,
    forMs,
    ...kpisOf(outcome.kpis),
    happened: outcome.faults,
    operations: outcome.operations,
    messages: { ...outcome.status.messages },
    restarts: { ...outcome.status.restarts },
    steps: outcome.steps,
    events: outcome.events,
    digest: outcome.digest,
    violation: outcome.violation ?? null,
    replay: `mesh-30k simulate ${wordsOf(request).join(" ")} --seed ${seed}`,
  };
}

/** A run's indicators as they are printed, and the targets that it missed. */
export function kpisOf(kpis: Kpis): Pick<RunDocument, "kpis" | "missed"> {
  const { hourly, daily, monthly: _, operations: __, ...indicators } = kpis;
  return { kpis: { ...indicators, hourly, daily }, missed: missedTargets(indicators) };
}

/** Loaded once for all seeds of a sweep. */
let traces: Promise<TraceMix> | undefined;

/** Awaits `read`, and turns a RangeError into a UsageError of the command. */
export async function asUsage<T>(command: string, read: () => T): Promise<Awaited<T>> {
  try {
    return await read();
  } catch (error) {
    throw error instanceof RangeError ? usageError(command, error.message) : error;
  }
}

/** The arguments that describe a run, except its seed. */
function wordsOf({ agents, forMs, faults, workers }: SimulationRequest): readonly string[] {
  const words = ["--agents", `${agents}`, "--for", `${forMs}ms`, "--faults", faults];
  return workers === undefined ? words : [...words, "--workers", `${workers}`];
}

function exitCodeOf(outcome: Outcome): number {
  if ("sweep" in outcome) return outcome.sweep.smallest === null ? EXIT.ok : EXIT.failure;
  if (outcome.run.violation !== null) return EXIT.failure;
  return "missed" in outcome.run && outcome.run.missed.length > 0 ? TARGET_MISSED : EXIT.ok;
}

function runPage(run: RunDocument, style: Style): string {
  const { accepted, handled, expired, deadLettered, redelivered } = run.messages;
  const size = `${formatNumber(run.agents)} agents for ${formatDuration(run.forMs)}`;
  const messages =
    `${formatNumber(accepted)} accepted = ${formatNumber(handled)} handled + ${formatNumber(expired)} expired` +
    ` + ${formatNumber(deadLettered)} dead-lettered; ${formatNumber(redelivered)} redelivered`;
  const pairs: Fact[] = [
    ["Simulated", `${size}, seed ${run.seed}`],
    ["Faults", `${run.faults}: ${faultsOf(run.happened)}`],
    ["Operations", formatNumber(run.operations)],
    ["Messages", messages],
    ["Events", `${formatNumber(run.events)}, SHA-256 ${run.digest}`],
    ["Invariants", invariantsOf(run, style)],
  ];
  return `${kpiTable(run.kpis, style)}\n\n${facts(pairs, style)}`;
}

function scenarioPage(run: ScenarioDocument, style: Style): string {
  const pairs: Fact[] = [
    ["Simulated", `${run.scenario} for ${formatDuration(run.elapsedMs)}, seed ${run.seed}`],
    ["Faults", `${run.faults}: ${faultsOf(run.happened)}`],
    ["Steps", `${formatNumber(run.steps)}, SHA-256 ${run.digest}`],
    ["Invariants", invariantsOf(run, style)],
  ];
  return facts(pairs, style);
}

/** `3 crashes, 1 stalls`: the faults that occurred. */
export function faultsOf(happened: SeedRun["happened"]): string {
  const counts = Object.entries(happened).filter(([, count]) => count > 0);
  return (
    counts.map(([name, count]) => `${formatNumber(count)} ${name}`).join(", ") || "none happened"
  );
}

function invariantsOf({ violation, replay }: SeedRun, style: Style, heading?: string): string {
  if (violation === null) return style.green("all held");
  const { invariant, sentence: message, detail, atMs, step, seed } = violation;
  const lines = [
    heading,
    `${invariant} broken: ${message}`,
    ...detail.split("\n").map(escapeControls),
    `seed ${seed}, virtual time ${(atMs / 1000).toFixed(6)} s, step ${formatNumber(step)}`,
    `replay: ${replay}`,
  ];
  return style.red(present(lines).join("\n"));
}

function sweepPage({ seeds, run, smallest, happened }: Sweep, style: Style): string {
  const broken =
    smallest && invariantsOf(smallest, style, `smallest failing seed ${smallest.seed}`);
  const pairs: Fact[] = [
    ["Seeds", `${formatNumber(run)} of ${seeds.from}..${seeds.to} run`],
    ["Faults", faultsOf(happened)],
    ["Invariants", broken ?? style.green("all held")],
  ];
  return facts(pairs, style);
}
