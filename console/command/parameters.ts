/** The optional parameters that many commands have. */

import type { Parameter } from "./command.ts";
import { choice, duration, wholeNumber } from "./values.ts";

/** A positional word from a list, such as a command's action. */
export function choiceArgument<const Word extends string>(
  words: readonly Word[],
  help: string,
): Parameter<Word | undefined> {
  return { schema: choice(words).optional(), help, place: "positional", complete: words };
}

/** An option whose value is a word from a list. `value` is its placeholder in the help. */
export function choiceOption<const Word extends string>(
  value: string,
  words: readonly Word[],
  help: string,
): Parameter<Word | undefined> {
  return { schema: choice(words).optional(), help, value, complete: words };
}

/** An option whose value is a whole number. */
export function countOption(min: number, max: number, help: string): Parameter<number | undefined> {
  return { schema: wholeNumber(min, max).optional(), help, value: "N" };
}

/** An option whose value is a duration with a unit, read as ms. */
export function durationOption(
  minMs: number,
  maxMs: number,
  help: string,
): Parameter<number | undefined> {
  return { schema: duration(minMs, maxMs).optional(), help, value: "duration" };
}
