import type { MeshPlan, ThreadView } from "../../../actors/thread/memory.ts";
import {
  type ArrivalColumns,
  arrivalColumns,
  BINS,
  COUNT,
  FLOATS,
} from "../../../base/coordination/prediction/arrival-columns.ts";
import {
  OLD_AGENT_FLOATS,
  upgradeAgent,
} from "../../../base/coordination/prediction/arrival-upgrade.ts";
import { ActionEstimates, Evidence } from "../../../base/coordination/prediction/estimates.ts";
import {
  FLAG_LATENCY_MEASURED,
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
} from "../../../base/coordination/registry/registry.ts";
import { sectorsOfWorker } from "../../../base/coordination/topology/placement.ts";

/**
 * The version of a profile (an agent's learned timing). Raise it when the layout below changes. A profile of another
 * version is ignored, and the timing is learned again.
 */
const FORMAT = 1;
const MEASURED = FLAG_LATENCY_MEASURED | FLAG_LATENCY_REPORTED | FLAG_PROCESSING_MEASURED;
const COLUMNS = [
  "processingMs",
  "processingSpreadMs",
  "latencyMs",
  "latencySpreadMs",
  "ownDelayMs",
  "reliability",
] as const;
/** A profile is 32-bit floats: format, flags, the columns, and then the predictor's state if it has any samples. */
const COLUMNS_AT = 2;
const PREDICTOR_AT = COLUMNS_AT + COLUMNS.length;
const VOTES_AT = PREDICTOR_AT + FLOATS;
const ALL_FLOATS = VOTES_AT + BINS / 4;
/** The number of floats in a profile that has the predictor's earlier layout. */
const OLD_FLOATS = PREDICTOR_AT + OLD_AGENT_FLOATS;

/**
 * A reused buffer for profiles without predictor samples. V8 keeps so short an array inside its heap, and would have to
 * move each new one out when its `buffer` is read.
 */
const shortFloats = new Float32Array(PREDICTOR_AT);
const shortBytes = new Uint8Array(shortFloats.buffer);

/**
 * A profile is worth storing again after `NEW_SAMPLES` new predictor samples, or when the processing time has changed
 * by more than the factor `CHANGE` plus `NOISE_MS`.
 */
const NEW_SAMPLES = 4;
const CHANGE = 1.25;
const NOISE_MS = 2;

/** Moves an agent's learned timing between its row and the store. */
export class Profiles {
  readonly #view: ThreadView;
  readonly #firstRow: number;
  /**
   * The default predictor's data; undefined with any other predictor, whose layout is unknown here and is not stored.
   */
  readonly #predictor: ArrivalColumns | undefined;
  readonly #evidence: Evidence;
  readonly #actions: ActionEstimates;
  /**
   * By row, the processing time (ms) and the sample count of the profile that is in the store. The time is NaN if none
   * is stored.
   */
  readonly #storedMs: Float32Array;
  readonly #storedSamples: Float32Array;

  constructor(plan: MeshPlan, view: ThreadView) {
    const { sectors, agentsPerSector } = view.topology;
    const { from, to } = sectorsOfWorker(sectors, plan.threads - 1, view.thread);
    this.#view = view;
    this.#firstRow = from * agentsPerSector;
    const agents = (to - from) * agentsPerSector;
    const estimates = plan.memory.estimates[view.thread];
    this.#evidence = new Evidence(estimates.evidence, agents);
    this.#actions = new ActionEstimates(estimates, agents);
    this.#storedMs = new Float32Array(agents).fill(Number.NaN);
    this.#storedSamples = new Float32Array(agents);
    if (plan.predictor === "arrival")
      this.#predictor = arrivalColumns(plan.memory.arrivals[view.thread], agents);
  }

  /** Forgets the failures and the learned timing of the row's previous agent. */
  clear(row: number): void {
    this.noteStored(row, undefined);
    const { registry } = this.#view;
    registry.ownDelayMs[row] = 0;
    registry.prepareMs[row] = 0;
    registry.failed[row] = 0;
    this.#evidence.forget(row - this.#firstRow);
    this.#actions.forget(row - this.#firstRow);
    if (this.#samples(row) > 0) for (const part of this.#predictorParts(row)) part.fill(0);
  }

  /** The profile of the agent in a row. */
  read(row: number): Uint8Array {
    const { registry } = this.#view;
    const floats = this.#samples(row) > 0 ? new Float32Array(ALL_FLOATS) : shortFloats;
    floats[0] = FORMAT;
    floats[1] = registry.flags[row] & MEASURED;
    for (let i = 0; i < COLUMNS.length; i++) floats[COLUMNS_AT + i] = registry[COLUMNS[i]][row];
    if (floats === shortFloats) return shortBytes.slice();
    copyParts(this.#predictorParts(row), partsOf(floats));
    return new Uint8Array(floats.buffer);
  }

  /** Puts a stored profile into a row. */
  apply(row: number, profile: Uint8Array | undefined): void {
    this.noteStored(row, profile);
    const floats = floatsOf(profile);
    if (floats === undefined) return;
    const { registry } = this.#view;
    registry.flags[row] = (registry.flags[row] & ~MEASURED) | (floats[1] & MEASURED);
    for (const [i, column] of COLUMNS.entries()) registry[column][row] = floats[COLUMNS_AT + i];
    if (floats.length === ALL_FLOATS) copyParts(partsOf(floats), this.#predictorParts(row));
  }

  /** Notes which profile the store has for the agent in a row. */
  noteStored(row: number, profile: Uint8Array | undefined): void {
    const floats = floatsOf(profile);
    this.#storedMs[row - this.#firstRow] = floats?.[COLUMNS_AT] ?? Number.NaN;
    this.#storedSamples[row - this.#firstRow] = floats?.[PREDICTOR_AT + COUNT] ?? 0;
  }

  /**
   * Whether the agent's timing has changed enough since it was stored to justify a write, even if its state has not
   * changed.
   */
  hasLearned(row: number): boolean {
    const [now, then] = [
      this.#view.registry.processingMs[row],
      this.#storedMs[row - this.#firstRow],
    ];
    if (Number.isNaN(then)) return true;
    if (Math.max(now, then) > CHANGE * Math.min(now, then) + NOISE_MS) return true;
    return this.#samples(row) - this.#storedSamples[row - this.#firstRow] >= NEW_SAMPLES;
  }

  #samples(row: number): number {
    return this.#predictor?.floats[(row - this.#firstRow) * FLOATS + COUNT] ?? 0;
  }

  #predictorParts(row: number): Part[] {
    if (this.#predictor === undefined) return [];
    const { floats, votes } = this.#predictor;
    const index = row - this.#firstRow;
    const slice = (column: Part, width: number): Part =>
      column.subarray(index * width, (index + 1) * width);
    return [slice(floats, FLOATS), slice(votes, BINS)];
  }
}

type Part = Float32Array | Uint8Array;

function partsOf(floats: Float32Array): Part[] {
  return [floats.subarray(PREDICTOR_AT, VOTES_AT), new Uint8Array(floats.buffer, VOTES_AT * 4)];
}

function copyParts(from: readonly Part[], to: readonly Part[]): void {
  for (let i = 0; i < Math.min(from.length, to.length); i++) to[i].set(from[i]);
}

/** Decodes a stored profile; undefined if its format is unknown. The result is valid only until the next call. */
function floatsOf(profile: Uint8Array | undefined): Float32Array | undefined {
  if (profile === undefined) return undefined;
  if (profile.length === shortBytes.length) {
    shortBytes.set(profile);
    return shortFloats[0] === FORMAT ? shortFloats : undefined;
  }
  if (![ALL_FLOATS, OLD_FLOATS].includes(profile.length / 4)) return undefined;
  const floats = new Float32Array(new Uint8Array(profile).buffer);
  if (floats[0] !== FORMAT) return undefined;
  if (floats.length !== OLD_FLOATS) return floats;
  const upgraded = new Float32Array(ALL_FLOATS);
  upgraded.set(floats.subarray(0, PREDICTOR_AT));
  upgradeAgent(floats.subarray(PREDICTOR_AT), upgraded.subarray(PREDICTOR_AT));
  return upgraded;
}
