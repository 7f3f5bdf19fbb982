/** `simulate --scenario`: runs the user's own agents and checks under injected faults. */
import { relative, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { importUserModule } from "../../../base/platform/modules/user-module.ts";
import { FAULT_MIXES, type FaultMixName } from "../../../testing/fault-mixes.ts";
import type { Definitions, Scenario, TestMeshOptions } from "../../../testing/test-mesh-api.ts";
import { usageError } from "../../terminal/exit.ts";
import type { SeedRun, Simulation } from "./sweep.ts";

/** Default limit of a scenario's virtual time, ms: 31 days. */
const LIMIT_MS = 31 * 24 * 3_600_000;

/** The arguments that apply to a scenario. Paths are relative to the working directory. */
export interface ScenarioRequest {
  readonly scenario: string;
  readonly kinds: string | undefined;
  readonly faults: string | undefined;
  readonly workers: number | undefined;
  readonly forMs: number | undefined;
}

/** One run of a scenario, as it is printed. */
export interface ScenarioDocument extends SeedRun {
  readonly scenario: string;
  readonly faults: string;
  readonly elapsedMs: number;
  readonly steps: number;
  readonly digest: string;
}

interface ScenarioModule {
  readonly default?: Scenario;
  readonly options?: TestMeshOptions & Definitions;
}

/** Loads the modules. `isQuiet` turns the mesh's log off by default. Rejects with UsageError or MeshError. */
export async function loadScenario(
  request: ScenarioRequest,
  cwd: string,
  isQuiet: boolean,
): Promise<Simulation<ScenarioDocument>> {
  const { workers, forMs } = request;
  const refuse = (problem: string): Error => usageError("simulate", problem);
  const urlOf = (path: string): string => pathToFileURL(resolve(cwd, path)).href;
  const module: ScenarioModule = await importUserModule(urlOf(request.scenario), "scenario");
  const { default: scenario, options } = module;
  if (typeof scenario !== "function")
    throw refuse(`--scenario: ${request.scenario} needs \`export default async (mesh) => { … }\``);
  const kinds =
    request.kinds === undefined
      ? options?.kinds
      : await importUserModule(urlOf(request.kinds), "kinds");
  if (kinds === undefined && options?.agent === undefined)
    throw refuse("--scenario needs --kinds, unless it exports `options` with `kinds` or `agent`");
  const faults = (request.faults ?? options?.faults ?? "crashes") as FaultMixName;
  if (!Object.hasOwn(FAULT_MIXES, faults))
    throw refuse(
      `--faults: expected one of ${Object.keys(FAULT_MIXES).join(", ")} for a scenario, got ${faults}`,
    );
  const shown = (path: string): string => relative(cwd, resolve(cwd, path));
  const words = [
    ...(request.kinds === undefined ? [] : ["--kinds", shown(request.kinds)]),
    ...["--scenario", shown(request.scenario), "--faults", faults],
    ...(workers === undefined ? [] : ["--workers", `${workers}`]),
    ...(forMs === undefined ? [] : ["--for", `${forMs}ms`]),
  ];
  // Imported lazily, because it loads the whole runtime.
  const { runScenario } = await import("../../../testing/scenario.ts");
  const settings = {
    ...(isQuiet && { log: "silent" as const }),
    ...options,
    ...(workers !== undefined && { workers }),
    kinds,
    faults,
  };
  return {
    words,
    async run(seed) {
      const outcome = await runScenario(scenario, { ...settings, seed }, forMs ?? LIMIT_MS);
      const replay = `mesh-30k simulate ${words.map(quoted).join(" ")} --seed ${seed}`;
      const violation = outcome.violation ?? null;
      return { seed, scenario: shown(request.scenario), faults, ...outcome, violation, replay };
    },
  };
}

/** A word as a POSIX shell needs it. */
function quoted(word: string): string {
  return /^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
