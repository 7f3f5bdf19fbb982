/** Parses the words after a command name into its arguments. */

import { type ParseArgsConfig, parseArgs } from "node:util";
import { REMOVED_OPTIONS } from "../../base/api/mesh/removed-options.ts";
import { didYouMean } from "../../base/coordination/nearest.ts";
import { usageError } from "../terminal/exit.ts";
import {
  type Command,
  checkArguments,
  isRequired,
  type Parameter,
  type Parameters,
} from "./command.ts";
import { directoryOption, flagOption } from "./parameters.ts";
import { flagOf } from "./settings.ts";

/** The parsed arguments and common flags of a command. */
export interface Invocation {
  readonly args: Record<string, unknown>;
  readonly help: boolean;
  readonly json: boolean;
  /** `--data`, for commands that look for a running mesh. */
  readonly data: string | undefined;
}

/** Flags that the front end handles for every command. */
export const COMMON_FLAGS: Parameters = {
  help: flagOption("show this page"),
  json: flagOption("print data as JSON on stdout"),
};

/** `--data`, for a command that looks for a running mesh. */
export const DATA: Parameter<string | undefined> = directoryOption(
  "data directory of the running mesh (default: MESH_DATA, or .mesh-30k here)",
);

/** The front-end flags that this command accepts. */
export function frontEndFlags({ needs, parameters }: Command): Parameters {
  return { ...COMMON_FLAGS, ...(needs === "mesh" && !("data" in parameters) && { data: DATA }) };
}

/** The parameters that can be given as flags, by their flag without its dashes. */
export function flagsOf(parameters: Parameters): Map<string, Parameter> {
  const flags = Object.entries(parameters).filter(([, parameter]) => isFlag(parameter));
  return new Map(flags.map(([name, parameter]) => [flagOf(name), parameter]));
}

/** Parses the words. Throws UsageError for an unknown flag, a missing or extra argument, or an invalid value. */
export function readWords(command: Command, words: readonly string[]): Invocation {
  const bare = { args: {}, json: false, data: undefined };
  if (command.needs === "none" && command.raw)
    return { ...bare, help: words.includes("--help") || words.includes("-h") };
  const { values, positionals } = parse(command, words);
  if (values.help === true) return { ...bare, help: true };
  const given: Record<string, unknown> = {};
  for (const [name, parameter] of Object.entries(command.parameters)) {
    const written = values[flagOf(name)];
    if (isFlag(parameter) && written !== undefined) given[name] = written;
  }
  placePositionals(command, positionals, given);
  return {
    args: checkArguments(command, given),
    help: false,
    json: values.json === true,
    data: "data" in command.parameters ? undefined : (values.data as string | undefined),
  };
}

function parse(
  command: Command,
  words: readonly string[],
): { values: Record<string, unknown>; positionals: string[] } {
  const flags = flagsOf({ ...frontEndFlags(command), ...command.parameters });
  const options: NonNullable<ParseArgsConfig["options"]> = {};
  for (const [name, { value }] of flags)
    options[name] = { type: value === undefined ? "boolean" : "string" };
  options.help.short = "h";
  // Not strict, because the errors of parseArgs offer no suggestions.
  const { tokens } = parseArgs({
    args: [...words],
    options,
    allowPositionals: true,
    strict: false,
    tokens: true,
  });
  const values: Record<string, unknown> = {};
  const positionals: string[] = [];
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at];
    if (token.kind === "positional") positionals.push(token.value);
    if (token.kind !== "option") continue;
    const { name, rawName, inlineValue } = token;
    let { value } = token;
    const flag = flags.get(name);
    if (flag === undefined) {
      const known = [...flags.keys()].map((each) => `--${each}`);
      const removed = command.name === "start" ? REMOVED_OPTIONS.get(name) : undefined;
      if (removed) throw usageError(command.name, `unknown flag ${rawName}; ${removed}`);
      const hint = rawName.startsWith("--") ? didYouMean(rawName, known) : "";
      throw usageError(command.name, `unknown flag ${rawName}${hint}`);
    }
    if (flag.value === undefined && value !== undefined)
      throw usageError(command.name, `${rawName} takes no value`);
    // `--for --json` is a forgotten value, not a duration called "--json".
    const isMissing = value === undefined || (!inlineValue && /^-{1,2}[a-z]/i.test(value));
    if (flag.value !== undefined && isMissing) {
      const wanted = command.parameters[name]?.value ?? "value";
      throw usageError(command.name, `${rawName} needs a value: ${rawName} <${wanted}>`);
    }
    if (flag.takesWords && value !== undefined) {
      const next = tokens
        .slice(at + 1)
        .map((each) => (each.kind === "positional" ? each.value : ""));
      const parts = wordsOfValue(flag, [value, ...next]);
      value = parts.join(" ");
      at += parts.length - 1;
    }
    if (!flag.repeats && Object.hasOwn(values, name) && values[name] !== (value ?? true))
      throw usageError(command.name, `${rawName} is given twice; keep one`);
    values[name] = flag.repeats ? [values[name] ?? [], value ?? true].flat() : (value ?? true);
  }
  return { values, positionals };
}

/**
 * The leading words that make a flag's value; an empty word ends them. If the next word could continue the value, as in
 * `in 1 hour and 30 minuts` or `6:30 pm`, they are all taken, so that the value is refused instead of cut short.
 */
function wordsOfValue({ schema }: Parameter, given: readonly string[]): readonly string[] {
  const words = given.slice(0, Math.max(1, [...given, ""].indexOf("")));
  const isValid = (count: number): boolean =>
    schema.safeParse(words.slice(0, count).join(" ")).success;
  if (isValid(1))
    return /^(?:[ap]\.?m\.?|today|tomorrow|utc|gmt)$/i.test(words[1] ?? "")
      ? words
      : words.slice(0, 1);
  const count = words.findLastIndex((_, index) => isValid(index + 1)) + 1;
  return count === 0 || /^(?:and$|\d)/i.test(words[count] ?? "") ? words : words.slice(0, count);
}

function placePositionals(
  command: Command,
  words: readonly string[],
  given: Record<string, unknown>,
): void {
  const waiting = [...words];
  for (const [name, parameter] of Object.entries(command.parameters)) {
    if (parameter.place === undefined || given[name] !== undefined) continue;
    if (parameter.isLeftOut?.(Object.keys(given), waiting)) continue;
    if (parameter.place === "word" && !fits(parameter, waiting[0])) continue;
    const whole = parameter.fromWords?.(waiting, given);
    if (whole !== undefined) {
      given[name] = whole;
      waiting.length = 0;
      continue;
    }
    const written = parameter.place === "rest" ? waiting.splice(0).join(" ") : waiting.shift();
    // `freeze "$SECTOR"` with an unset variable must not freeze everything.
    const isScope = parameter.complete === "address" || parameter.complete === "worker";
    if (written !== undefined && (written !== "" || isScope))
      given[name] = parameter.fromText ? parameter.fromText(written) : written;
    else if (isRequired(parameter) || parameter.isLeftOut !== undefined) {
      throw usageError(command.name, `<${name}> is missing`);
    }
  }
  if (waiting.length > 0) {
    const surplus = waiting.map((word) => JSON.stringify(word)).join(" ");
    throw usageError(command.name, `too many arguments: ${surplus}`);
  }
}

/** Whether the parameter can be given as `--name`. */
export function isFlag({ place }: Parameter): boolean {
  return place === undefined || place === "word";
}

function fits(parameter: Parameter, word: string | undefined): boolean {
  const read = parameter.schema.safeParse(word);
  return word !== undefined && read.success && read.data === word;
}
