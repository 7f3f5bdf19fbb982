/**
 * A linear softmax classifier, trained with AdaGrad. Training is deterministic, so a sentence always gets the same
 * interpretation.
 */

import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";

/** A training example. */
export interface Example {
  readonly features: readonly string[];
  readonly label: string;
  /** The candidate labels. Default: all. */
  readonly among?: readonly string[];
}

/** A serialized model. */
export interface WrittenClassifier {
  readonly labels: readonly string[];
  readonly step: number;
  /** Feature names, one per line. */
  readonly features: string;
  /** Base64. For each feature: the number of labels, then each label's index and quantized weight. */
  readonly weights: string;
}

/** Quantization: steps from 0 to the largest weight, and the fewest steps that a weight needs to be kept. */
const FINEST = 100;
const FAINTEST = 2;

/** A label with its probability. */
export interface Guess {
  readonly label: string;
  readonly share: number;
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

/** A trained model that ranks labels for a set of features. */
export class Classifier {
  readonly labels: readonly string[];
  readonly #features: ReadonlyMap<string, number>;
  /** By feature, then by label. */
  readonly #weights: Float32Array;
  readonly #all: readonly number[];

  private constructor(
    labels: readonly string[],
    features: ReadonlyMap<string, number>,
    weights: Float32Array,
  ) {
    this.labels = labels;
    this.#features = features;
    this.#weights = weights;
    this.#all = [...labels.keys()];
  }

  /** Trains a model. Reads `examples` once, so a generator keeps their millions of strings short-lived. */
  static learn(examples: Iterable<Example>, training: TrainingOptions = {}): Classifier {
    const { rounds = 12, decay = 1e-4 } = training;
    const { features, rows } = encode(examples);
    const labels = [...new Set(rows.map(({ label }) => label))].sort();
    const model = new Classifier(labels, features, new Float32Array(features.size * labels.length));
    const weights = model.#weights;
    const squares = new Float32Array(weights.length).fill(1e-2);
    const shares = new Float64Array(labels.length);
    const known = rows.map(({ at, label, among }) => ({
      at,
      label: labels.indexOf(label),
      among: model.#labelIndexes(among),
    }));
    for (let round = 0; round < rounds; round++)
      for (const index of shuffled(known.length, round)) {
        const { at, label, among } = known[index];
        model.#softmax(at, among, shares);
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
    return model;
  }

  /** Serializes the model with quantized weights, dropping negligible ones. */
  written(): WrittenClassifier {
    let heaviest = 0;
    for (let at = 0; at < this.#weights.length; at++)
      heaviest = Math.max(heaviest, Math.abs(this.#weights[at]));
    const step = heaviest / FINEST;
    const names: string[] = [];
    const bytes: number[] = [];
    for (const [name, feature] of this.#features) {
      const row: number[] = [];
      for (let at = 0; at < this.labels.length; at++) {
        const steps = Math.round(this.#weights[feature * this.labels.length + at] / step);
        if (Math.abs(steps) >= FAINTEST) row.push(at, steps + FINEST);
      }
      if (row.length === 0) continue;
      names.push(name);
      bytes.push(row.length / 2, ...row);
    }
    return {
      labels: this.labels,
      step,
      features: names.join("\n"),
      weights: Buffer.from(bytes).toString("base64"),
    };
  }

  static read({ labels, step, features, weights }: WrittenClassifier): Classifier {
    const names = features.split("\n");
    const model = new Classifier(
      labels,
      new Map(names.map((name, at) => [name, at])),
      new Float32Array(names.length * labels.length),
    );
    const bytes = Buffer.from(weights, "base64");
    let from = 0;
    for (let feature = 0; feature < names.length; feature++) {
      const to = from + 1 + 2 * bytes[from];
      for (let at = from + 1; at < to; at += 2)
        model.#weights[feature * labels.length + bytes[at]] = (bytes[at + 1] - FINEST) * step;
      from = to;
    }
    return model;
  }

  /** The labels by descending probability, restricted to `among` if given. */
  guesses(features: readonly string[], among?: readonly string[]): readonly Guess[] {
    const numbers = this.#labelIndexes(among);
    const shares = new Float64Array(numbers.length);
    const known = features.map((name) => this.#features.get(name)).filter((at) => at !== undefined);
    this.#softmax([...new Set(known)], numbers, shares);
    return Array.from(numbers, (label, at) => ({
      label: this.labels[label],
      share: shares[at],
    })).sort((one, other) => other.share - one.share);
  }

  #labelIndexes(labels: readonly string[] | undefined): readonly number[] {
    if (labels === undefined) return this.#all;
    return labels.map((label) => this.labels.indexOf(label)).filter((at) => at >= 0);
  }

  /** Writes the probabilities of the candidate labels into `scores`, normalized for sentence length. */
  #softmax(features: readonly number[], among: readonly number[], scores: Float64Array): void {
    const weights = this.#weights;
    const width = this.labels.length;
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
    const size = sizeOf(features.length);
    let most = Number.NEGATIVE_INFINITY;
    for (let at = 0; at < count; at++) if (scores[at] > most) most = scores[at];
    let sum = 0;
    for (let at = 0; at < count; at++) {
      scores[at] = Math.exp((scores[at] - most) * size);
      sum += scores[at];
    }
    for (let at = 0; at < count; at++) scores[at] /= sum;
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

/** Scale factor that keeps long sentences from outweighing short ones. */
const sizeOf = (features: number): number => 1 / Math.sqrt(features || 1);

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
