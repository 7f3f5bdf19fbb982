/** Parses and validates a line typed in a REPL or given to `start --run`. */

import { UsageError, usageError } from "../terminal/exit.ts";
import { type Invocation, readWords } from "./arguments.ts";
import type { Command } from "./command.ts";
import { commandNamed } from "./help-commands.ts";
import { wordsOf } from "./words.ts";

/** A parsed command for a mesh that is already connected. */
export interface TypedLine {
  readonly command: Command;
  readonly invocation: Invocation;
  /** The words after the command's name. */
  readonly words: readonly string[];
}

/** Whether a command makes sense inside a REPL. */
export function isForRepl(command: Command): boolean {
  return command.needs === "mesh" || command.inRepl;
}

/** Parses a line. Throws UsageError if the command is unknown, malformed or not available in a REPL. */
export function readTyped(commands: readonly Command[], line: string): TypedLine {
  const [name = "", ...words] = wordsOf(line);
  const command = commandNamed(commands, name.replace(/^\./, ""));
  if (!isForRepl(command)) {
    throw new UsageError(`${command.name}: not available in a REPL: run it on the command line`);
  }
  const invocation = readWords(command, words);
  if (invocation.data !== undefined) {
    throw usageError(command.name, `--data: this REPL is already connected to a mesh`);
  }
  return { command, invocation, words };
}

/** Parses the `line` argument of the command `asker`, and reports errors against that argument. */
export function readLineOf(asker: string, commands: readonly Command[], line: string): TypedLine {
  try {
    return readTyped(commands, line);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    throw usageError(asker, `line: ${error.message}`, "line");
  }
}
