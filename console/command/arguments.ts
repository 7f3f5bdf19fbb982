/** Parses the words after a command name into its arguments. */
import { type ParseArgsConfig, parseArgs } from "node:util";
import { didYouMean } from "../../coordination/nearest.ts";
import { type UsageError, usageError } from "../terminal/exit.ts";
import { type Command, checkArguments, isRequired, type Parameter } from "./command.ts";
import { flagOf } from "./settings.ts";

/** The parsed arguments and common flags of a command. */
export interface Invocation {
  readonly args: Record<string, unknown>;
  readonly help: boolean;
  readonly json: boolean;
  /** `--data`, for commands that look for a running mesh. */
  readonly data: string | undefined;
}

/** Flags handled by the front end instead of the command. */
const FRONT_END_FLAGS: Readonly<
  Record<string, { readonly type: "boolean" | "string"; readonly short?: string }>
> = {
  help: { type: "boolean", short: "h" },
  json: { type: "boolean" },
  data: { type: "string" },
};

type OptionToken = Extract<
  NonNullable<ReturnType<typeof parseArgs>["tokens"]>[number],
  { kind: "option" }
>;

/** The front-end flags that this command accepts. */
export function frontEndFlags(command: Command): readonly string[] {
  return [
    "help",
    "json",
    ...(command.needs === "mesh" && !("data" in command.parameters) ? ["data"] : []),
  ];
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
  const options: NonNullable<ParseArgsConfig["options"]> = {};
  for (const name of frontEndFlags(command)) options[name] = FRONT_END_FLAGS[name];
  for (const [name, parameter] of Object.entries(command.parameters)) {
    if (!isFlag(parameter)) continue;
    options[flagOf(name)] = { type: parameter.value === undefined ? "boolean" : "string" };
  }
  const known = Object.keys(options);
  // Not strict, because the errors of parseArgs offer no suggestions.
  const { tokens, positionals } = parseArgs({
    args: [...words],
    options,
    allowPositionals: true,
    strict: false,
    tokens: true,
  });
  const values: Record<string, unknown> = {};
  for (const token of tokens) {
    if (token.kind !== "option") continue;
    const option = options[token.name];
    const written = token.rawName;
    if (option === undefined) throw unknownFlag(command, written, known);
    if (option.type === "boolean" && token.value !== undefined)
      throw usageError(command.name, `${written} takes no value`);
    const given = option.type === "boolean" || writtenValue(command, token);
    values[token.name] = repeats(command, token.name)
      ? [values[token.name] ?? [], given].flat()
      : given;
  }
  return { values, positionals };
}

function writtenValue(
  command: Command,
  { name, rawName, value, inlineValue }: OptionToken,
): string {
  // `--for --json` is a forgotten value, not a duration called "--json".
  if (value !== undefined && (inlineValue || !/^-{1,2}[a-z]/i.test(value))) return value;
  const wanted = command.parameters[name]?.value ?? "value";
  throw usageError(command.name, `${rawName} needs a value: ${rawName} <${wanted}>`);
}

function unknownFlag(command: Command, written: string, known: readonly string[]): UsageError {
  const flags = known.map((name) => `--${name}`);
  const hint = written.startsWith("--") ? didYouMean(written, flags) : "";
  return usageError(command.name, `unknown flag ${written}${hint}`);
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

function repeats(command: Command, flag: string): boolean {
  return Object.entries(command.parameters).some(
    ([name, parameter]) => flagOf(name) === flag && parameter.repeats === true,
  );
}

function fits(parameter: Parameter, word: string | undefined): boolean {
  const read = parameter.schema.safeParse(word);
  return word !== undefined && read.success && read.data === word;
}
