/** Simulation progress: a line updated in place on a terminal, or a line per 10% in a log. */

import { formatDuration, formatNumber } from "../../terminal/format.ts";
import type { Output } from "../../terminal/streams.ts";
import { Ticker } from "../../terminal/ticker.ts";

const STEP = 10;

/** Shows the progress of a run or a seed sweep. */
export class SimulationProgress {
  readonly #out: Output;
  readonly #ticker: Ticker;
  #reportedPercent = 0;

  constructor(out: Output) {
    this.#out = out;
    this.#ticker = new Ticker(out);
  }

  /** Reports the elapsed virtual time. */
  time(elapsedMs: number, forMs: number): void {
    const percent = Math.floor((100 * Math.min(elapsedMs, forMs)) / forMs);
    this.#show(percent, `simulated ${formatDuration(elapsedMs)} of ${formatDuration(forMs)}`);
  }

  /** Reports the number of seeds completed. */
  seeds(run: number, of: number): void {
    this.#show(Math.floor((100 * run) / of), `${formatNumber(run)} of ${formatNumber(of)} seeds`);
  }

  done(): void {
    this.#ticker.done();
  }

  #show(percent: number, message: string): void {
    if (percent <= this.#reportedPercent) return;
    if (this.#out.isTTY === true) {
      this.#ticker.show(`${message} (${percent}%)`);
    } else {
      if (Math.floor(percent / STEP) === Math.floor(this.#reportedPercent / STEP)) return;
      this.#out.write(`${message} (${percent}%)\n`);
    }
    this.#reportedPercent = percent;
  }
}
