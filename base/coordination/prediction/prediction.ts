/**
 * Predicts when an agent will be READY: a lead time for a chosen probability, learned from past delays.
 *
 * A predictor's state is a structure of arrays in one buffer. Any thread can create a view of it and predict, while the
 * thread that owns the agents records observations. A successor thread continues from the same state.
 */

import { wholeNumber } from "../primitives/check.ts";
import {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
  impedanceClassIndex,
} from "../topology/impedance-class.ts";
import { AgentArrivals } from "./agent-arrivals.ts";
import { arrivalBytes } from "./arrival-columns.ts";
import { upgradeArrivals } from "./arrival-upgrade.ts";
import { plainPredictor, plainPredictorBytes } from "./classic-predictors.ts";

/** What is known about a message before it is sent. Callers may reuse one object for all calls. */
export interface Load {
  /** Now, ms. */
  tMs: number;
  /** Complexity of the payload, where a typical one weighs 1. */
  weight: number;
  /** Work sent to the agent and not finished, in messages of usual weight. */
  queuedWork: number;
}

/** A message's load and its measured outcome. */
export interface Observation extends Load {
  /** From sending to READY, ms. */
  delayMs: number;
  rttMs?: number;
  processingMs?: number;
}

/** The predictors by name: the default, then the baselines that it is compared with. */
export const PREDICTOR_KINDS = ["arrival", "seed", "ewma", "jacobson", "window"] as const;
/** One of {@link PREDICTOR_KINDS}. */
export type PredictorKind = (typeof PREDICTOR_KINDS)[number];

/** Predicts when agents are READY. Agents are counted from 0. */
export interface Predictor {
  readonly kind: PredictorKind;
  /** Bytes of persistent state per agent, excluding the state shared by classes and clusters. */
  readonly bytesPerAgent: number;
  /**
   * Lead time, ms: how long before T to send. q = 0.5 aims *at* T; any other q (above 0.5, below 1) is READY
   * by T with probability q. Changes nothing and allocates nothing.
   */
  predict(agent: number, q: number, load: Load): number;
  /** Learns from one message; invalid times are ignored. May allocate heap numbers, but no objects. */
  observe(agent: number, observation: Observation): void;
  /** Probability, 0 to 1, that a message sent now is READY within `availableMs`: the inverse of `predict`. */
  probabilityReady(agent: number, availableMs: number, load: Load): number;
  /** Observations of this agent so far. */
  samples(agent: number): number;
}

/** Options of {@link createPredictor}. */
export interface PredictorOptions {
  /** How many agents. */
  readonly agents: number;
  /** Each agent's impedance class, by index 0–5 or by name; or a single class for all. */
  readonly classes: ArrayLike<number | string> | number | string;
  /** Cluster of each agent, any whole numbers from 0; by default one cluster for all. */
  readonly clusterOf?: ((agent: number) => number) | ArrayLike<number>;
  /** Default "arrival". */
  readonly kind?: PredictorKind;
  /**
   * The state, {@link predictorBytes} long; zeroed for a fresh predictor. One in the first format is upgraded in place.
   * Default: a new private buffer.
   */
  readonly buffer?: ArrayBufferLike;
}

/** Bytes of a buffer for a predictor's whole state. */
export function predictorBytes(options: Pick<PredictorOptions, "agents" | "kind">): number {
  const agents = wholeNumber("agents", options.agents, 0, 0x7fff_ffff);
  const kind = options.kind ?? "arrival";
  if (!PREDICTOR_KINDS.includes(kind))
    throw new RangeError(`kind: expected one of ${PREDICTOR_KINDS.join(", ")}, got ${kind}`);
  return kind === "arrival" ? arrivalBytes(agents) : plainPredictorBytes(kind, agents);
}

/** Creates a predictor, or a view of an existing one's state. A RangeError names any invalid field. */
export function createPredictor(options: PredictorOptions): Predictor {
  const needed = predictorBytes(options);
  const { agents } = options;
  const kind = options.kind ?? "arrival";
  const buffer = options.buffer ?? new ArrayBuffer(needed);
  if (buffer.byteLength < needed)
    throw new RangeError(`buffer: expected at least ${needed} bytes, got ${buffer.byteLength}`);
  const classOf = readClasses(options.classes, agents);
  if (kind !== "arrival") return plainPredictor(kind, buffer, classOf);
  upgradeArrivals(buffer, agents);
  return new AgentArrivals(buffer, classOf, readClusters(options.clusterOf, agents));
}

function readClasses(classes: PredictorOptions["classes"], agents: number): Uint8Array {
  const classOf = new Uint8Array(agents);
  if (typeof classes === "string" || typeof classes === "number")
    return classOf.fill(classIndex(classes));
  if (classes === undefined || classes === null || classes.length < agents) {
    throw new RangeError(
      `classes: expected one for each of ${agents} agents, got ${classes?.length}`,
    );
  }
  for (let agent = 0; agent < agents; agent++) classOf[agent] = classIndex(classes[agent]);
  return classOf;
}

const MAX_CLUSTER = 0x1fff_ffff;

function readClusters(clusterOf: PredictorOptions["clusterOf"], agents: number): Uint32Array {
  const clusters = new Uint32Array(agents);
  if (clusterOf === undefined) return clusters;
  for (let agent = 0; agent < agents; agent++) {
    const cluster = typeof clusterOf === "function" ? clusterOf(agent) : clusterOf[agent];
    clusters[agent] = cluster;
    // Checked in this way so that the field's name is built only for an error.
    if (clusters[agent] !== cluster || cluster > MAX_CLUSTER)
      wholeNumber(`clusterOf of agent ${agent}`, cluster, 0, MAX_CLUSTER);
  }
  return clusters;
}

function classIndex(value: number | string): number {
  if (typeof value === "string") {
    // A single letter, as in traces, or the full name.
    const letter = IMPEDANCE_CLASSES.findIndex(({ name }) => name.startsWith(`CLASS_${value}_`));
    return value.length === 1 && letter >= 0
      ? letter
      : impedanceClassIndex(value as ImpedanceClass);
  }
  if (Number.isInteger(value) && value >= 0 && value < IMPEDANCE_CLASSES.length) return value;
  throw new RangeError(`classes: expected class indices from 0 to 5, got ${value}`);
}
