/** Consecutive samples on one side of the estimate that show a lasting change. */
const RUN = 5;
/** A sample is far if it differs by more than the spread, this share of the estimate, and this many ms. */
const FAR_SHARE = 0.25;
const FAR_MS = 1;
/** A sample that is this many times as far as the nearest of a short run begins a new run. */
const JUMP_FACTOR = 4;

/**
 * Tells a lasting change of a time from outliers, by a run test on each row's samples. A streaming median ignores
 * outliers, and so needs dozens of samples to follow a service that has become slow.
 */
export class ShiftDetector {
  /** By row: the length of the current run of far samples; negative below the estimate. */
  readonly #runs: Int8Array;
  /** By row: the sample of that run that is nearest to the estimate, ms. */
  readonly #nearestMs: Float32Array;

  constructor(rows: number) {
    this.#runs = new Int8Array(rows);
    this.#nearestMs = new Float32Array(rows);
  }

  /** Records a sample, and returns true if it completes a run. All times are in ms. Allocates nothing. */
  endsShift(row: number, sample: number, centre: number, spread: number): boolean {
    const distance = Math.abs(sample - centre);
    if (distance <= FAR_MS || distance <= spread || distance <= FAR_SHARE * centre) {
      this.#runs[row] = 0;
      return false;
    }
    const side = sample > centre ? 1 : -1;
    const before = Math.max(0, side * this.#runs[row]);
    // Noise just before a large change must not become the run's level.
    const isJump = distance > JUMP_FACTOR * Math.abs(this.#nearestMs[row] - centre);
    const length = isJump && before < RUN / 2 ? 1 : before + 1;
    if (length === 1 || side * sample < side * this.#nearestMs[row]) this.#nearestMs[row] = sample;
    this.#runs[row] = side * length;
    return length >= RUN;
  }

  /** The new level after a completed run, ms. It is the run's least extreme sample, so that no outlier sets it. */
  levelOf(row: number): number {
    return this.#nearestMs[row];
  }

  /** Forgets a row's run. */
  reset(row: number): void {
    this.#runs[row] = 0;
  }
}
