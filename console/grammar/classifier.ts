/**
 * A linear softmax classifier. It searches its serialized table in place, because a sentence has only a few hundred
 * features, and a map and a matrix of all of them would take ten times the memory.
 */

/** A serialized model. */
export interface WrittenClassifier {
  readonly labels: readonly string[];
  readonly step: number;
  /** A line for each feature, sorted by name: the name, a space, and in base64url each label's index and quantized weight. */
  readonly table: string;
}

/** Quantization: steps from 0 to the largest weight. It is added to each stored weight, so that none is negative. */
export const FINEST = 100;

/** A label with its probability. */
export interface Guess {
  readonly label: string;
  readonly share: number;
}

/** A trained model that ranks labels for a set of features. */
export class Classifier {
  readonly labels: readonly string[];
  readonly #step: number;
  readonly #table: string;
  /** Where each line's weights start and end. Finding that at every step of a search would take most of the time. */
  readonly #spaces: Int32Array;
  readonly #ends: Int32Array;

  constructor({ labels, step, table }: WrittenClassifier) {
    this.labels = labels;
    this.#step = step;
    this.#table = table;
    const ends: number[] = [];
    for (let end = table.indexOf("\n"); end >= 0; end = table.indexOf("\n", end + 1))
      ends.push(end);
    this.#ends = new Int32Array(ends);
    this.#spaces = this.#ends.map((end) => table.lastIndexOf(" ", end));
  }

  /** The labels by descending probability, restricted to `among` if given. */
  guesses(features: readonly string[], among: readonly string[] = this.labels): readonly Guess[] {
    const rows = [...new Set(features)]
      .map((name) => this.#weightsOf(name))
      .filter((row) => row !== undefined);
    const steps = new Int32Array(this.labels.length);
    for (const row of rows)
      for (let at = 0; at < row.length; at += 2) steps[row[at]] += row[at + 1] - FINEST;
    const candidates = labelIndexes(this.labels, among);
    const shares = Float64Array.from(candidates, (label) => steps[label] * this.#step);
    softmax(shares, candidates.length, rows.length);
    return candidates
      .map((label, at) => ({ label: this.labels[label], share: shares[at] }))
      .sort((one, other) => other.share - one.share);
  }

  /** A binary search over the lines. */
  #weightsOf(feature: string): Uint8Array | undefined {
    const table = this.#table;
    let from = 0;
    let to = this.#ends.length;
    while (from < to) {
      const line = (from + to) >>> 1;
      const space = this.#spaces[line];
      const name = table.slice(line === 0 ? 0 : this.#ends[line - 1] + 1, space);
      if (name === feature)
        return Buffer.from(table.slice(space + 1, this.#ends[line]), "base64url");
      if (name < feature) from = line + 1;
      else to = line;
    }
    return undefined;
  }
}

/** The indexes in `labels` of the candidates that it has. */
export function labelIndexes(labels: readonly string[], among: readonly string[]): number[] {
  return among.map((label) => labels.indexOf(label)).filter((at) => at >= 0);
}

/** Turns the first `count` scores into probabilities, normalized for the sentence's number of features. */
export function softmax(scores: Float64Array, count: number, features: number): void {
  const size = sizeOf(features);
  let most = Number.NEGATIVE_INFINITY;
  for (let at = 0; at < count; at++) if (scores[at] > most) most = scores[at];
  let sum = 0;
  for (let at = 0; at < count; at++) {
    scores[at] = Math.exp((scores[at] - most) * size);
    sum += scores[at];
  }
  for (let at = 0; at < count; at++) scores[at] /= sum;
}

/** Scale factor that keeps long sentences from outweighing short ones. */
export const sizeOf = (features: number): number => 1 / Math.sqrt(features || 1);
