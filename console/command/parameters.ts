/** The kinds of parameters that commands have. Options are optional. */

import type { Parameter } from "./command.ts";
import type { Refusals } from "./name-sorts.ts";
import { choice, duration, flag, text, type ValueType, wholeNumber } from "./values.ts";

/** A positional word from a list, such as a command's action. */
export function choiceArgument<const Word extends string>(
  words: readonly Word[],
  help: string,
): Parameter<Word | undefined> {
  return { schema: choice(words).optional(), help, place: "positional", complete: words };
}

/** A positional argument. It is required unless its schema is optional. */
export function argument<T>(schema: ValueType<T>, help: string): Parameter<T> {
  return { schema, help, place: "positional" };
}

/** An {@link argument} that Tab completes as an address. */
export function addressArgument<T>(
  schema: ValueType<T>,
  help: string,
  refuses: Refusals = {},
): Parameter<T> {
  return { ...argument(schema, help), complete: "address", refuses };
}

/** An {@link addressArgument} that may also be a role or a group of the tree. */
export function scopeArgument<T>(
  schema: ValueType<T>,
  help: string,
  refuses?: Refusals,
): Parameter<T> {
  return { ...addressArgument(schema, help, refuses), takesRole: true };
}

/** An optional positional text. `expected` describes it in errors. */
export function textArgument(expected: string, help: string): Parameter<string | undefined> {
  return argument(text(expected).optional(), help);
}

/** An option with a value. `value` is its placeholder in the help. */
export function option<T>(
  value: string,
  schema: ValueType<T>,
  help: string,
): Parameter<T | undefined> {
  return { schema: schema.optional(), help, value };
}

/** An option without a value. */
export function flagOption(help: string): Parameter<boolean | undefined> {
  return { schema: flag().optional(), help };
}

/** An option whose value is text. `expected` describes it in errors. */
export function textOption(
  value: string,
  expected: string,
  help: string,
): Parameter<string | undefined> {
  return option(value, text(expected), help);
}

/** An option whose value is a name, such as a person's. */
export function nameOption(help: string): Parameter<string | undefined> {
  return textOption("name", "a name", help);
}

/** An option whose value is the path of a directory. */
export function directoryOption(help: string): Parameter<string | undefined> {
  return textOption("dir", "the path of a directory", help);
}

/** An option that Tab completes as an address. `expected` describes it in errors. */
export function addressOption(
  expected: string,
  help: string,
  refuses: Refusals = {},
): Parameter<string | undefined> {
  return { ...textOption("address", expected, help), complete: "address", refuses };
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
