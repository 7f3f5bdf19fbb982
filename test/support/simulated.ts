// Small simulated meshes for tests: sixty agents on three workers, with every kind of fault.
import { loadTraceMix } from "../../testing/demo/traces.ts";
import {
  FAULT_PROFILES,
  type FaultProfile,
  type ScriptedFault,
} from "../../testing/simulator/faults.ts";
import { shapeOf } from "../../testing/simulator/shape.ts";
import {
  type SimulationOptions,
  type SimulationOutcome,
  simulate,
} from "../../testing/simulator/simulation.ts";

const traces = await loadTraceMix();

/** The fault profile of this name. */
export function profile(name: string): FaultProfile {
  const found = FAULT_PROFILES.find((one) => one.name === name);
  if (found === undefined) throw new Error(`no fault profile is called ${name}`);
  return found;
}

/** Makes the agents of the first cluster throw in their next turn after each of these times, which opens its breaker. */
export function failingCluster(...timesMs: number[]): ScriptedFault[] {
  const { agentsPerCluster = 0 } = shapeOf(60).topology;
  return timesMs.flatMap((atMs) =>
    Array.from({ length: agentsPerCluster }, (_, agent) => ({
      atMs,
      fault: { kind: "crash-agent", agent } as const,
    })),
  );
}

/** Simulates sixty agents for ten seconds in a fault storm, unless the options override that. */
export function simulateSmall(
  seed: number,
  options: Partial<SimulationOptions> = {},
): Promise<SimulationOutcome> {
  const usual = { ...shapeOf(60), forMs: 10_000, faults: profile("storm"), traces };
  return simulate({ ...usual, seed, ...options });
}
