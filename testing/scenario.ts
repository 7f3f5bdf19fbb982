import { describeError, formatError } from "../base/api/actor/error-details.ts";
import { MeshError } from "../base/api/actor/errors.ts";
import { readTestOptions } from "./options.ts";
import type { Violation } from "./simulator/oracle.ts";
import { SeededRandom } from "./simulator/random.ts";
import type { Definitions, Scenario, TestMeshOptions } from "./test-mesh-api.ts";
import { TestRun } from "./test-run.ts";

/** Why a run failed: an invariant of the runtime, or the scenario's own checks. */
export type ScenarioFailure = Omit<Violation, "invariant"> & { readonly invariant: string };

/** The result of one run of a scenario. */
export interface ScenarioOutcome {
  readonly violation: ScenarioFailure | undefined;
  /** How often each fault was injected. */
  readonly happened: Readonly<Record<string, number>>;
  /** Virtual ms. */
  readonly elapsedMs: number;
  /** Duty cycles. */
  readonly steps: number;
  /** SHA-256 of the event trace. Two runs with the same digest interleaved in the same way. */
  readonly digest: string;
}

/**
 * Runs a scenario on a test mesh, for at most `limitMs` of virtual time. Rejects as `testMesh` does if the mesh cannot
 * start; any later failure is in the outcome.
 */
export async function runScenario(
  scenario: Scenario,
  options: TestMeshOptions & Definitions,
  limitMs: number,
): Promise<ScenarioOutcome> {
  const settings = readTestOptions(options);
  const { seed } = settings;
  const run = new TestRun(settings);
  const { time, oracle, trace } = run.machine;
  await run.start();
  const late = new Promise<never>((_, reject) => {
    const text = `it has not ended after ${limitMs} ms of virtual time; raise --for if it needs more`;
    time.later(limitMs, () => reject(new MeshError("MESH_TIMEOUT", text)));
  });
  let failure: ScenarioFailure | undefined;
  try {
    await Promise.race([late, scenario(run.mesh, { random: new SeededRandom(seed, "scenario") })]);
  } catch (error) {
    failure = {
      invariant: "scenario",
      sentence: "the scenario ends without an error",
      detail: formatError(describeError(error)),
      seed,
      atMs: time.elapsedMs,
      step: oracle.step,
    };
  }
  const { elapsedMs } = time;
  const steps = oracle.step;
  // It rejects only after a broken invariant, which the outcome reports.
  await run.mesh.stop({ deadlineMs: 0 }).catch(() => {});
  const violation = oracle.violation ?? failure;
  return { violation, happened: run.faults.counts, elapsedMs, steps, digest: trace.digest() };
}
