/** Consecutive samples on one side of the estimate that show a lasting change. */
const RUN = 5;
/** A sample is far if it differs by more than the spread, this share of the estimate, and this many ms. */
const FAR_SHARE = 0.25;
const FAR_MS = 1;

/**
 * Tells a lasting change of a time from outliers, by a run test on each row's samples. A streaming median ignores
 * outliers, and so needs dozens of samples to follow a service that has become slow.
 *
 * The latest samples are kept across a change of the estimate. So noise that completes a run together with the first
 * samples of a large change does not delay the run that consists of that change alone.
 */
export class ShiftDetector {
  /** By row: how many consecutive samples were far, at most {@link RUN}. */
  readonly #runs: Uint8Array;
  /** By row: the latest {@link RUN} far samples, oldest first, ms. */
  readonly #samplesMs: Float32Array;

  constructor(rows: number) {
    this.#runs = new Uint8Array(rows);
    this.#samplesMs = new Float32Array(rows * RUN);
  }

  /**
   * Records a sample. If it completes a run, returns the new level: the run's least extreme sample, so that no outlier
   * sets it. Otherwise returns −1. All times are in ms. Allocates nothing.
   */
  levelAfter(row: number, sample: number, centre: number, spread: number): number {
    if (!isFar(Math.abs(sample - centre), centre, spread)) {
      this.#runs[row] = 0;
      return -1;
    }
    const samplesMs = this.#samplesMs;
    const first = row * RUN;
    const side = sample > centre ? 1 : -1;
    let nearest = sample;
    for (let at = first; at < first + RUN - 1; at++) {
      samplesMs[at] = samplesMs[at + 1];
      if (side * samplesMs[at] < side * nearest) nearest = samplesMs[at];
    }
    samplesMs[first + RUN - 1] = sample;
    this.#runs[row] = Math.min(RUN, this.#runs[row] + 1);
    const isRun = this.#runs[row] === RUN && isFar(side * (nearest - centre), centre, spread);
    return isRun ? nearest : -1;
  }

  /** Forgets a row's run. */
  reset(row: number): void {
    this.#runs[row] = 0;
  }
}

function isFar(distance: number, centre: number, spread: number): boolean {
  return distance > FAR_MS && distance > spread && distance > FAR_SHARE * centre;
}
