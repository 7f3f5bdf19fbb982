import { formatCount } from "./format.ts";

/** The period of the limit, ms. */
const PERIOD_MS = 5_000;

/** Passes on at most `limit` lines in five seconds, and then one that counts the others. */
export class RateLimitedLines {
  readonly #print: (line: string) => void;
  readonly #limit: number;
  readonly #describe: (count: string) => string;
  /** The keys of the lines that this period has shown. */
  readonly #shown = new Set<unknown>();
  #omitted = 0;
  #timer: NodeJS.Timeout | undefined;

  /** `describe` gives the last line of a period from a count such as `3 more lines`. */
  constructor(print: (line: string) => void, limit: number, describe: (count: string) => string) {
    this.#print = print;
    this.#limit = limit;
    this.#describe = describe;
  }

  /** Of the lines with the same `key`, a period shows only the first. */
  add(line: string, key: unknown = this.#shown.size): void {
    this.#timer ??= setTimeout(() => this.flush(), PERIOD_MS).unref();
    if (this.#shown.size === this.#limit || this.#shown.has(key)) {
      this.#omitted++;
      return;
    }
    this.#shown.add(key);
    this.#print(line);
  }

  /** Ends the period. */
  flush(): void {
    clearTimeout(this.#timer);
    if (this.#omitted > 0) this.#print(this.#describe(formatCount(this.#omitted, "more line")));
    this.#timer = undefined;
    this.#omitted = 0;
    this.#shown.clear();
  }
}
