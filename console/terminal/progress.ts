/** Boot progress: a line updated in place on a terminal, or a few lines in a log. */
import type { MeshEvents } from "../../api/mesh/mesh-api.ts";
import { formatNumber } from "./format.ts";
import type { Output } from "./streams.ts";
import { Ticker } from "./ticker.ts";

const BAR_WIDTH = 24;
/** Without a terminal, progress is printed in steps of this many percent. */
const STEP = 25;

/** Shows the progress of a boot. */
export class Progress {
  readonly #out: Output;
  readonly #ticker: Ticker;
  #reportedPercent = -1;

  constructor(out: Output) {
    this.#out = out;
    this.#ticker = new Ticker(out);
  }

  /** Handles a progress event. Writes only if the percentage (or its step) has changed. */
  show({ ready, total }: MeshEvents["progress"]): void {
    if (total === 0) return;
    const percent = Math.floor((100 * ready) / total);
    const counts = `booting: ${formatNumber(ready)} / ${formatNumber(total)} agents`;
    if (this.#out.isTTY) {
      if (percent === this.#reportedPercent) return;
      const filled = Math.floor((percent / 100) * BAR_WIDTH);
      const bar = "█".repeat(filled) + "░".repeat(BAR_WIDTH - filled);
      this.#ticker.show(`${bar} ${counts}`);
      this.#reportedPercent = percent;
    } else if (Math.floor(percent / STEP) > Math.floor(this.#reportedPercent / STEP)) {
      this.#out.write(`${counts} (${percent}%)\n`);
      this.#reportedPercent = percent;
    }
  }

  /** Clears the progress line, if one is shown. */
  done(): void {
    this.#ticker.done();
  }
}
