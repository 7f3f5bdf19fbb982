/** Trains a {@link Classifier} with AdaGrad. Training is deterministic, so a sentence always gets the same interpretation. */

import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { FINEST, labelIndexes, sizeOf, softmax, type WrittenClassifier } from "./classifier.ts";

/** A training example. */
export interface Example {
  readonly features: readonly string[];
  readonly label: string;
  /** The candidate labels. Default: all. */
  readonly among?: readonly string[];
}

/** The hyperparameters that differ between models. */
export interface TrainingOptions {
  readonly rounds?: number;
  /** L2 weight decay. */
  readonly decay?: number;
}

const LEARNING_RATE = 0.5;
/** Minimum occurrences for a feature to be used. */
const MIN_OCCURRENCES = 2;
/** The fewest steps of quantization that a weight needs to be kept. */
const FAINTEST = 2;

/** A model during its training. */
interface DenseModel {
  readonly labels: readonly string[];
  readonly features: ReadonlyMap<string, number>;
  /** By feature, then by label. */
  readonly weights: Float32Array;
}

/** Trains a model. Reads `examples` once, so a generator keeps their millions of strings short-lived. */
export function trainClassifier(
  examples: Iterable<Example>,
  training: TrainingOptions = {},
): WrittenClassifier {
  const { rounds = 12, decay = 1e-4 } = training;
  const { features, rows } = encode(examples);
  const labels = [...new Set(rows.map(({ label }) => label))].sort();
  const weights = new Float32Array(features.size * labels.length);
  const model: DenseModel = { labels, features, weights };
  const all = [...labels.keys()];
  const squares = new Float32Array(weights.length).fill(1e-2);
  const shares = new Float64Array(labels.length);
  const known = rows.map(({ at, label, among }) => ({
    at,
    label: labels.indexOf(label),
    among: among === undefined ? all : labelIndexes(labels, among),
  }));
  for (let round = 0; round < rounds; round++)
    for (const index of shuffled(known.length, round)) {
      const { at, label, among } = known[index];
      sumWeights(model, at, among, shares);
      softmax(shares, among.length, at.length);
      const size = sizeOf(at.length);
      for (let which = 0; which < among.length; which++) {
        const to = among[which];
        const error = (shares[which] - (to === label ? 1 : 0)) * size;
        if (error < 1e-3 && error > -1e-3) continue;
        for (let nth = 0; nth < at.length; nth++) {
          const cell = at[nth] * labels.length + to;
          const slope = error + decay * weights[cell];
          squares[cell] += slope * slope;
          weights[cell] -= (LEARNING_RATE * slope) / Math.sqrt(squares[cell]);
        }
      }
    }
  return serialize(model);
}

/** Quantizes the weights, and drops negligible ones. */
function serialize({ labels, features, weights }: DenseModel): WrittenClassifier {
  const step = weights.reduce((most, weight) => Math.max(most, Math.abs(weight)), 0) / FINEST;
  const lines: string[] = [];
  for (const [name, feature] of [...features].sort(([one], [other]) => (one < other ? -1 : 1))) {
    const row: number[] = [];
    for (let at = 0; at < labels.length; at++) {
      const steps = Math.round(weights[feature * labels.length + at] / step);
      if (Math.abs(steps) >= FAINTEST) row.push(at, steps + FINEST);
    }
    if (row.length > 0) lines.push(`${name} ${Buffer.from(row).toString("base64url")}\n`);
  }
  return { labels, step, table: lines.join("") };
}

/** Writes the sum of the features' weights for each candidate label into `scores`. */
function sumWeights(
  { labels, weights }: DenseModel,
  features: readonly number[],
  among: readonly number[],
  scores: Float64Array,
): void {
  const width = labels.length;
  const count = among.length;
  for (let at = 0; at < count; at++) scores[at] = 0;
  let nth = 0;
  // Four features a pass, because training spends most of its time here.
  for (; nth + 4 <= features.length; nth += 4) {
    const a = features[nth] * width;
    const b = features[nth + 1] * width;
    const c = features[nth + 2] * width;
    const d = features[nth + 3] * width;
    for (let at = 0; at < count; at++) {
      const to = among[at];
      scores[at] += weights[a + to] + weights[b + to] + weights[c + to] + weights[d + to];
    }
  }
  for (; nth < features.length; nth++) {
    const from = features[nth] * width;
    for (let at = 0; at < count; at++) scores[at] += weights[from + among[at]];
  }
}

/** An example whose features are distinct numbers. */
interface EncodedExample {
  readonly at: number[];
  readonly label: string;
  readonly among: readonly string[] | undefined;
}

/** Numbers the features that occur often enough, with one lookup for each occurrence. */
function encode(examples: Iterable<Example>): {
  readonly features: ReadonlyMap<string, number>;
  readonly rows: readonly EncodedExample[];
} {
  const ids = new Map<string, number>();
  const counts: number[] = [];
  const idOf = (feature: string): number => {
    const id = getOrCreate(ids, feature, () => counts.push(0) - 1);
    counts[id]++;
    return id;
  };
  const rows = Array.from(examples, ({ features, label, among }) => ({
    at: features.map(idOf),
    label,
    among,
  }));
  const features = new Map<string, number>();
  const numbers = new Int32Array(ids.size).fill(-1);
  for (const [feature, id] of ids) {
    if (counts[id] < MIN_OCCURRENCES) continue;
    numbers[id] = features.size;
    features.set(feature, features.size);
  }
  const lastRow = new Int32Array(ids.size).fill(-1);
  rows.forEach(({ at }, row) => {
    let length = 0;
    for (const id of at) {
      if (numbers[id] >= 0 && lastRow[id] !== row) at[length++] = numbers[id];
      lastRow[id] = row;
    }
    at.length = length;
  });
  return { features, rows };
}

/** Like `flatMap`, but makes each item's examples only when they are read. */
export function* examplesFrom<Item>(
  items: readonly Item[],
  examplesOf: (item: Item) => readonly Example[],
): Iterable<Example> {
  for (const item of items) yield* examplesOf(item);
}

/** A deterministic shuffle, seeded by the round. */
function shuffled(length: number, round: number): Int32Array {
  const order = new Int32Array(length).map((_, at) => at);
  let seed = round + 1;
  for (let at = length - 1; at > 0; at--) {
    seed = (seed * 48_271) % 2_147_483_647;
    const other = seed % (at + 1);
    const one = order[at];
    order[at] = order[other];
    order[other] = one;
  }
  return order;
}
