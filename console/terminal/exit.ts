/**
 * Exit codes and the errors that carry them. Any other error exits with 1. Users see only an error's message, or also
 * its stack with MESH_DEBUG=1.
 */

import { escapeLines } from "./text-width.ts";

/** Error codes that count as usage errors, including invalid options that only the mesh can detect. */
const USAGE_CODES: readonly string[] = [
  "MESH_INVALID_OPTION",
  "MESH_AGENT_MODULE",
  "CONSOLE_USAGE",
  "CONSOLE_CONFIG",
];

/** Exit codes of `mesh-30k`. Usage and configuration errors (64 and 78 in sysexits) share 2, as the fix is alike. */
export const EXIT = {
  ok: 0,
  failure: 1,
  /** Unknown command or flag, wrong argument, wrong configuration. */
  usage: 2,
  /** No mesh is running in the data directory. */
  unavailable: 69,
  /** A second SIGINT, or one before there was a mesh to drain. */
  interrupted: 130,
  /** A second SIGTERM, or one before there was a mesh to drain. */
  terminated: 143,
} as const;

/** An error with an exit code. `code` is stable and is sent over the control socket. */
export class ConsoleError extends Error {
  readonly code: string;
  readonly exitCode: number;

  constructor(code: string, message: string, exitCode: number = EXIT.failure) {
    super(message);
    this.name = new.target.name;
    this.code = code;
    this.exitCode = exitCode;
  }
}

/** An invalid command line: an unknown command or flag, or an invalid argument. */
export class UsageError extends ConsoleError {
  /** The command whose usage to show, if known. */
  readonly command: string | undefined;
  /** The invalid argument, if the error concerns one. */
  readonly field: string | undefined;

  constructor(message: string, command?: string, field?: string) {
    super("CONSOLE_USAGE", message, EXIT.usage);
    this.command = command;
    this.field = field;
  }
}

/** A {@link UsageError} whose message is `command: problem`. `field` names the invalid argument. */
export function usageError(command: string, problem: string, field?: string): UsageError {
  return new UsageError(`${command}: ${problem}`, command, field);
}

/** Invalid settings. Each problem names the key, the value, what was expected and the source. */
export class ConfigError extends ConsoleError {
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    super("CONSOLE_CONFIG", problems.join("\n"), EXIT.usage);
    this.problems = problems;
  }
}

/** No mesh is reachable in the data directory. */
export class NoMeshError extends ConsoleError {
  constructor(message: string) {
    super("CONSOLE_NO_MESH", message, EXIT.unavailable);
  }
}

/** An error received over the control socket, with its original code. */
export class RemoteError extends ConsoleError {
  constructor(code: string, message: string) {
    super(code, message, exitCodeOf({ code }));
  }
}

/** The exit code for any thrown value. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof ConsoleError) return error.exitCode;
  return USAGE_CODES.includes(codeOf(error)) ? EXIT.usage : EXIT.failure;
}

/** The code given to errors that have none. */
export const UNEXPECTED_CODE = "CONSOLE_FAILURE";

/** The error's code, or {@link UNEXPECTED_CODE}. */
export function codeOf(error: unknown): string {
  const code = (error as { code?: unknown } | null | undefined)?.code;
  return typeof code === "string" ? code : UNEXPECTED_CODE;
}

/** An error in the JSON form that all front ends use. */
export function problemOf(error: unknown): { readonly code: string; readonly message: string } {
  return { code: codeOf(error), message: errorMessageOf(error) };
}

/** The error's message with control characters escaped, because agents control the text of their errors. */
export function errorMessageOf(error: unknown): string {
  return escapeLines(error instanceof Error ? error.message || error.name : String(error));
}
