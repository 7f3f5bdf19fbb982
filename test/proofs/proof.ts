// What a proof is: a question, and rows of fault, count and outcome.

export interface Row {
  readonly fault: string;
  readonly count: string;
  readonly outcome: string;
  /** False when something was lost, torn, duplicated or not detected. */
  readonly holds: boolean;
}

/** The size of a proof run. */
export interface Trial {
  /** Use the full counts instead of those that take a few minutes. */
  readonly full: boolean;
  readonly seed: number;
  /** The number of seeds to simulate, if fewer than the default. */
  readonly seeds: number | undefined;
  /** Receives progress messages. */
  readonly tell: (line: string) => void;
}

export interface Proof {
  readonly name: string;
  readonly question: string;
  run(trial: Trial): Promise<readonly Row[]>;
}

/** The number format used on the page. */
export const number: Intl.NumberFormat = new Intl.NumberFormat("en-US");

/** Formats a count with its noun. */
export function count(value: number, noun: string): string {
  return `${number.format(value)} ${noun}`;
}
