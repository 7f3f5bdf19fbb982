/**
 * The six impedance classes, with the priors used for an agent before its first message. Once an agent has been
 * measured, only the conversion from time to score still applies.
 */

import { ArgumentError } from "../primitives/check.ts";

/** An agent's class, by where it runs. */
export type ImpedanceClass =
  | "CLASS_A_EDGE"
  | "CLASS_B_SERVERLESS"
  | "CLASS_C_PERSISTENT"
  | "CLASS_D_GPU"
  | "CLASS_E_LOCAL"
  | "CLASS_F_HUMAN";

/** One row of the class table. */
export interface ImpedanceClassProfile {
  readonly name: ImpedanceClass;
  readonly description: string;
  /** Agents of this class in a default mesh of 30,000; a relative share for other sizes. */
  readonly allocation: number;
  /** Prior one-way latency, used until the first sample, ms. */
  readonly priorLatencyMs: number;
  /** Prior processing time, used until the first sample, ms. */
  readonly priorProcessingMs: number;
  /** Milliseconds per point of the 0–1000 impedance score. */
  readonly msPerPoint: number;
}

/**
 * The classes by index 0–5, as stored in the registry's class column. A human counts as slow above an hour and a
 * machine above 800 ms. At 4,500 ms per point for humans, both share one scale and one threshold.
 */
export const IMPEDANCE_CLASSES: readonly ImpedanceClassProfile[] = Object.freeze([
  profile("CLASS_A_EDGE", "Cloudflare Workers, edge functions", 10_000, 12, 10, 1),
  profile("CLASS_B_SERVERLESS", "Railway, Vercel, Lambda functions", 8_000, 100, 50, 1),
  profile("CLASS_C_PERSISTENT", "Long-running containers, VPS instances", 5_000, 200, 200, 1),
  profile("CLASS_D_GPU", "Jetson, GPU instances, ML inference", 2_000, 350, 100, 1),
  profile("CLASS_E_LOCAL", "Raspberry Pi, local hardware, IoT", 3_000, 150, 150, 1),
  profile("CLASS_F_HUMAN", "Human-in-loop checkpoints", 2_000, 5_000, 60_000, 4_500),
]);

/** Index of the human class. Humans have separate deadlines, and no machine waits for them to be READY. */
export const PEOPLE: number = IMPEDANCE_CLASSES.findIndex(({ name }) => name === "CLASS_F_HUMAN");

/** Index 0–5 of a class. Throws RangeError for an unknown name. */
export function impedanceClassIndex(name: ImpedanceClass): number {
  const index = IMPEDANCE_CLASSES.findIndex((entry) => entry.name === name);
  if (index >= 0) return index;
  const names = IMPEDANCE_CLASSES.map((entry) => entry.name).join(", ");
  throw new ArgumentError("impedance class", `one of ${names}`, name, JSON.stringify(name));
}

/** Name of the class with this index, 0–5; RangeError outside. */
export function impedanceClassName(index: number): ImpedanceClass {
  const entry = IMPEDANCE_CLASSES[index];
  if (entry) return entry.name;
  throw new ArgumentError("impedance class index", "0 to 5", index);
}

function profile(
  name: ImpedanceClass,
  description: string,
  allocation: number,
  priorLatencyMs: number,
  priorProcessingMs: number,
  msPerPoint: number,
): ImpedanceClassProfile {
  return Object.freeze({
    name,
    description,
    allocation,
    priorLatencyMs,
    priorProcessingMs,
    msPerPoint,
  });
}
