/** The progress of long work: a line updated in place on a terminal, or a few lines in a log. */

import type { Output } from "./streams.ts";
import { truncateTo } from "./text-width.ts";

const DEFAULT_COLUMNS = 80;
const BAR_WIDTH = 24;

/** Without a terminal, a line is printed every `step` percent, once the work is `beyond` that percentage. */
const FORMS = {
  boot: { step: 25, beyond: -1, hasBar: true },
  simulation: { step: 10, beyond: 0, hasBar: false },
} as const;

/** A status line that is updated in place on a terminal. */
export class Ticker {
  protected readonly out: Output;
  #shown = "";

  constructor(out: Output) {
    this.out = out;
  }

  /** Replaces the line. It is truncated, because a wrapped line could not be overwritten. */
  show(line: string): void {
    // A terminal of unknown size reports 0 columns.
    const cut = truncateTo(line, this.out.columns || DEFAULT_COLUMNS);
    if (cut === this.#shown) return;
    this.#shown = cut;
    this.out.write(`\r${cut}\x1b[K`);
  }

  /** Clears the line, if one is shown. */
  done(): void {
    if (this.#shown !== "") this.out.write("\r\x1b[K");
    this.#shown = "";
  }
}

/** Shows the progress of a boot or a simulation. */
export class Progress extends Ticker {
  readonly #form: (typeof FORMS)[keyof typeof FORMS];
  #reportedPercent: number;

  constructor(out: Output, of: keyof typeof FORMS) {
    super(out);
    this.#form = FORMS[of];
    this.#reportedPercent = this.#form.beyond;
  }

  /** Writes `text` if the percentage, or without a terminal its step, has grown. */
  advance(done: number, total: number, text: string): void {
    const { step, hasBar } = this.#form;
    const percent = Math.floor((100 * Math.min(done, total)) / total);
    if (!(percent > this.#reportedPercent)) return;
    const filled = Math.floor((percent / 100) * BAR_WIDTH);
    const bar = "█".repeat(filled) + "░".repeat(BAR_WIDTH - filled);
    if (this.out.isTTY) this.show(hasBar ? `${bar} ${text}` : `${text} (${percent}%)`);
    else if (Math.floor(percent / step) > Math.floor(this.#reportedPercent / step))
      this.out.write(`${text} (${percent}%)\n`);
    this.#reportedPercent = percent;
  }
}
