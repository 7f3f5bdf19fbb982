/** A status line that is updated in place on a terminal. */
import type { Output } from "./streams.ts";
import { truncateTo } from "./text-width.ts";

const DEFAULT_COLUMNS = 80;

/** One line of progress. */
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
