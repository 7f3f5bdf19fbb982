/**
 * Converts between command lines and the grammar's form: a meaning, its arguments and a mood. `watch "agents --slow"`,
 * `help restart` and `restart sector-7 --dry-run` are the meanings `agents` and `restart` in other moods.
 */

import { defined } from "../../base/coordination/primitives/values.ts";
import { readWords } from "../command/arguments.ts";
import type { Command, Parameters } from "../command/command.ts";
import { wordsOf } from "../command/words.ts";
import { writtenCommand } from "../command/written-command.ts";

/** In order: a read, a change, a dry run, a repeated read, a request for help, or no request at all. */
export type Mood = "look" | "order" | "suppose" | "watch" | "help" | "nothing";

/** Argument values by parameter name. */
export type Values = Readonly<Record<string, unknown>>;

/** A sentence's mood, meaning and arguments. */
export interface Meant {
  readonly mood: Mood;
  /** The command name, followed by its action unless that is the default: `route avoid`. */
  readonly meaning: string;
  readonly args: Values;
}

/** Default actions of the commands whose default is not `list`. */
const USUAL: Readonly<Record<string, string>> = { scale: "status", backup: "now", mode: "show" };
/** The command that counts as a read although it can pause the mesh. */
export const COMPARING = "diff";
/** The default operation and verb of `what-if`. */
const OPERATION = "cascade";
const VERB = "sync";

/** The meaning of a command line. Throws UsageError if it cannot be parsed. */
export function meaningOf(line: string, commands: readonly Command[]): Meant {
  if (line === "") return { mood: "nothing", meaning: "nothing", args: {} };
  const [name, ...words] = wordsOf(line);
  const command = commands.find((known) => known.name === name);
  if (command === undefined) throw new Error(`no command is called ${name}`);
  const { args } = readWords(command, words);
  const given = defined(args);
  if (name === "help" && given.command !== undefined)
    return { mood: "help", meaning: String(given.command), args: {} };
  if (name === "watch") {
    const { line: inner, ...rest } = given;
    const { meaning, args: its } = meaningOf(String(inner), commands);
    return { mood: "watch", meaning, args: { ...its, ...rest } };
  }
  if (name === "what-if") {
    const { line: inner = OPERATION, ...rest } = given;
    const { meaning, args: its } = meaningOf(String(inner), commands);
    return { mood: "look", meaning: name, args: { ...its, ...rest, operation: meaning } };
  }
  const { action, dryRun, ...rest } = given;
  const isNamed = action !== undefined && action !== (USUAL[name] ?? "list");
  const meaning = isNamed
    ? `${name} ${action}`
    : name === "fork" && "stop" in rest
      ? "fork stop"
      : name;
  // `diff` takes a snapshot of the running mesh, but still counts as a read.
  const isOrder = name !== COMPARING && command.changesWith(given);
  const mood = dryRun === true ? "suppose" : isOrder ? "order" : "look";
  return { mood, meaning, args: rest };
}

/** The parameters available for a meaning in a mood. */
export function parametersOf(
  meaning: string,
  mood: Mood,
  commands: readonly Command[],
): Parameters {
  const of = (name: string): Parameters =>
    commands.find((command) => command.name === name)?.parameters ?? {};
  const own = of(meaning.split(" ")[0]);
  if (meaning === "what-if") return { ...of("scatter"), ...of("cascade"), ...own };
  return mood === "watch" ? { ...own, every: of("watch").every, times: of("watch").times } : own;
}

/** A command with unvalidated arguments. */
export interface Call {
  readonly command: string;
  readonly args: Values;
}

/** Converts a meaning back to a command and its arguments. */
export function callOf(
  { mood, meaning, args }: Meant,
  commands: readonly Command[],
): Call | undefined {
  const [name, action] = meaning.split(" ");
  const written = (inner: string, its: Values): string | undefined => {
    const command = commands.find((known) => known.name === inner);
    return command && writtenCommand(command, its);
  };
  if (mood === "help") return { command: "help", args: { command: name } };
  if (meaning === "what-if") {
    const { operation = OPERATION, kill, hours, every, faults, seed, verb = VERB, ...its } = args;
    const isPlain = Object.keys(its).length === 0 && operation === OPERATION && verb === VERB;
    const rest = written(String(operation), its)?.slice(String(operation).length);
    const line = isPlain ? undefined : `${operation} ${verb}${rest}`;
    return { command: name, args: { line, kill, hours, every, faults, seed } };
  }
  const { every, times, ...its } = args;
  const own = mood === "watch" ? its : args;
  const whole = {
    ...(action !== undefined && meaning !== "fork stop" && { action }),
    ...own,
    ...(mood === "suppose" && { dryRun: true }),
  };
  if (mood !== "watch") return { command: name, args: whole };
  const line = written(name, whole);
  return line === undefined ? undefined : { command: "watch", args: { line, every, times } };
}
