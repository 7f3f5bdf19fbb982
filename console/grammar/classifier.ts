/**
 * A linear softmax classifier, trained with AdaGrad. Training is deterministic, so a sentence always gets the same
 * interpretation.
 */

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

/** Training hyperparameters. */
export interface TrainingOptions {
  readonly rounds: number;
  /** Learning rate. */
  readonly pace: number;
  /** Minimum occurrences for a feature to be used. */
  readonly least: number;
  /** L2 weight decay. */
  readonly decay: number;
}

const TRAINING: TrainingOptions = { rounds: 12, pace: 0.5, least: 2, decay: 1e-4 };

/** A trained model that ranks labels for a set of features. */
export class Classifier {
  readonly labels: readonly string[];
  readonly #features: ReadonlyMap<string, number>;
  /** By feature, then by label. */
  readonly #weights: Float32Array;
  readonly #all: Int32Array;

  private constructor(
    labels: readonly string[],
    features: ReadonlyMap<string, number>,
    weights: Float32Array,
  ) {
    this.labels = labels;
    this.#features = features;
    this.#weights = weights;
    this.#all = Int32Array.from(labels.keys());
  }

  static learn(examples: readonly Example[], training: Partial<TrainingOptions> = {}): Classifier {
    const { rounds, pace, least, decay } = { ...TRAINING, ...training };
    const labels = [...new Set(examples.map(({ label }) => label))].sort();
    const seen = new Map<string, number>();
    for (const { features } of examples)
      for (const feature of features) seen.set(feature, (seen.get(feature) ?? 0) + 1);
    const features = new Map<string, number>();
    for (const [feature, times] of seen) if (times >= least) features.set(feature, features.size);
    const model = new Classifier(labels, features, new Float32Array(features.size * labels.length));
    const squares = new Float32Array(model.#weights.length).fill(1e-2);
    const known = examples.map(({ features: said, label, among }) => ({
      at: model.#numbers(said),
      label: labels.indexOf(label),
      among: model.#among(among),
    }));
    for (let round = 0; round < rounds; round++)
      for (const index of shuffled(known.length, round)) {
        const { at, label, among } = known[index];
        const shares = model.#shares(at, among);
        const size = sizeOf(at.length);
        for (let which = 0; which < among.length; which++) {
          const to = among[which];
          const error = (shares[which] - (to === label ? 1 : 0)) * size;
          if (error < 1e-3 && error > -1e-3) continue;
          for (const feature of at) {
            const cell = feature * labels.length + to;
            const slope = error + decay * model.#weights[cell];
            squares[cell] += slope * slope;
            model.#weights[cell] -= (pace * slope) / Math.sqrt(squares[cell]);
          }
        }
      }
    return model;
  }

  /** Serializes the model with quantized weights, dropping negligible ones. */
  written(): WrittenClassifier {
    let heaviest = 0;
    for (const weight of this.#weights) heaviest = Math.max(heaviest, Math.abs(weight));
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
    const numbers = this.#among(among);
    const shares = this.#shares(this.#numbers(features), numbers);
    return Array.from(numbers, (label, at) => ({
      label: this.labels[label],
      share: shares[at],
    })).sort((one, other) => other.share - one.share);
  }

  #numbers(features: readonly string[]): Int32Array {
    const numbers = new Set<number>();
    for (const feature of features) {
      const number = this.#features.get(feature);
      if (number !== undefined) numbers.add(number);
    }
    return Int32Array.from(numbers);
  }

  #among(labels: readonly string[] | undefined): Int32Array {
    if (labels === undefined) return this.#all;
    return Int32Array.from(labels, (label) => this.labels.indexOf(label)).filter((at) => at >= 0);
  }

  /** Softmax probabilities of the candidate labels, normalized for sentence length. */
  #shares(features: Int32Array, among: Int32Array): Float64Array {
    const scores = new Float64Array(among.length);
    for (const feature of features) {
      const from = feature * this.labels.length;
      for (let at = 0; at < among.length; at++) scores[at] += this.#weights[from + among[at]];
    }
    const size = sizeOf(features.length);
    let most = Number.NEGATIVE_INFINITY;
    for (const score of scores) if (score > most) most = score;
    let sum = 0;
    for (let at = 0; at < scores.length; at++) {
      scores[at] = Math.exp((scores[at] - most) * size);
      sum += scores[at];
    }
    for (let at = 0; at < scores.length; at++) scores[at] /= sum;
    return scores;
  }
}

/** Scale factor that keeps long sentences from outweighing short ones. */
const sizeOf = (features: number): number => 1 / Math.sqrt(features || 1);

/** A deterministic shuffle, seeded by the round. */
function shuffled(length: number, round: number): Int32Array {
  const order = Int32Array.from({ length }, (_, at) => at);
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
