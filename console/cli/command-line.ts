/** Reads a command line, asks for confirmation where needed, and performs the command. */

import { fstatSync } from "node:fs";
import { createInterface } from "node:readline";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { isDiskFull } from "../../base/platform/files/disk-full.ts";
import { type Invocation, readWords } from "../command/arguments.ts";
import { dataFolder, type FrontEnd, printJson, say } from "../command/front-end.ts";
import { commandNamed } from "../command/help-commands.ts";
import type { MeshConnection } from "../command/mesh-connection.ts";
import { type Form, perform, report } from "../command/perform.ts";
import { StopSignals } from "../command/stop-signals.ts";
import { ControlClient } from "../control/control-client.ts";
import { EXIT, errorMessageOf, NoMeshError, problemOf, usageError } from "../terminal/exit.ts";
import { COMMANDS } from "./commands.ts";
import { keepOwner } from "./data/keep-owner.ts";
import type { runOffline } from "./offline.ts";

/** Conventional flags that map to commands. */
const ALIASES: Readonly<Record<string, string>> = {
  "--help": "help",
  "-h": "help",
  "--version": "version",
  "-v": "version",
};

/** What a command needs besides the control socket of a running mesh. */
export interface LocalParts extends Pick<FrontEnd, "createMesh" | "askModel"> {
  readonly runOffline: typeof runOffline;
}

/** The commands that need neither a mesh nor {@link LocalParts}. */
const SELF_CONTAINED: readonly string[] = ["help", "version"];

/** Ends a command that needs {@link LocalParts} and has none, before it has done anything. */
class NeedsLocalParts extends Error {}

/**
 * Runs a command line (without `node` and the script) and returns its exit code. Without `local`, it returns undefined
 * for a command that needs them. `surroundings` replace parts of the process environment.
 */
export async function runCommandLine(
  argv: readonly string[],
  local: LocalParts | undefined,
  surroundings: Partial<FrontEnd> = {},
): Promise<number | undefined> {
  const frontEnd: FrontEnd = { ...processFrontEnd(local), ...surroundings };
  using _ = surroundings.stdout === undefined ? guardProcess(frontEnd, argv[0]) : undefined;
  try {
    return await runLine(argv, frontEnd, local);
  } catch (error) {
    if (error instanceof NeedsLocalParts) return undefined;
    // Check `argv` directly, because the arguments may have failed to parse.
    if (argv.includes("--json")) printJson(frontEnd, { error: problemOf(error) });
    return report(frontEnd, error);
  }
}

async function runLine(
  argv: readonly string[],
  frontEnd: FrontEnd,
  local: LocalParts | undefined,
): Promise<number> {
  const [first = "help", ...words] = argv;
  const command = commandNamed(frontEnd.commands, ALIASES[first] ?? first);
  const invocation = readWords(command, words);
  const isLocal =
    command.needs === "none" && !invocation.help && !SELF_CONTAINED.includes(command.name);
  if (isLocal && local === undefined) throw new NeedsLocalParts();
  const configured: FrontEnd = { ...frontEnd, json: invocation.json, data: invocation.data };
  const data = invocation.data ?? (invocation.args.data as string | undefined);
  using _ = keepOwner(frontEnd, dataFolder(frontEnd, data));
  let line: MeshConnection | undefined;
  const reach = async (): Promise<MeshConnection> => {
    try {
      line ??= await ControlClient.connect(dataFolder(configured, configured.data), configured.env);
    } catch (error) {
      throw local === undefined && error instanceof NoMeshError ? new NeedsLocalParts() : error;
    }
    return line;
  };
  using stops =
    command.needs === "mesh" && command.isEndless ? new StopSignals(frontEnd) : undefined;
  const run = (to: FrontEnd, args: Invocation["args"], form: Form): Promise<number> =>
    perform(to, {
      ...(stops && { signal: stops.signal }),
      command,
      invocation: { ...invocation, args },
      words,
      form,
      reach,
      ...(local && {
        offline: (command, noMesh, streams) =>
          local.runOffline(configured, command, args, noMesh, streams),
      }),
    });
  try {
    const { args, help, json } = invocation;
    if (
      command.needs === "mesh" &&
      command.needsYes &&
      !help &&
      !args.yes &&
      command.changesWith(args)
    ) {
      if (frontEnd.stdin.isTTY !== true)
        throw usageError(
          command.name,
          "there is no terminal to ask at; check it with --dry-run, and confirm it with --yes",
        );
      await run({ ...configured, stdout: frontEnd.stderr }, { ...args, dryRun: true }, "page");
      if (!(await isConfirmed(frontEnd, "This cannot be undone."))) return EXIT.failure;
    }
    const isPerson = frontEnd.stdin.isTTY === true && !json;
    if (isPerson && command.needs === "mesh" && !help && command.changesWith(args)) {
      const question = await command.question?.(args, await reach());
      if (question !== undefined && !(await isConfirmed(frontEnd, question))) return EXIT.failure;
    }
    return await run(configured, args, json ? "json" : "page");
  } finally {
    line?.close();
  }
}

/** Asks at the terminal. The end of input is a no. */
async function isConfirmed(frontEnd: FrontEnd, warning: string): Promise<boolean> {
  frontEnd.stderr.write(`${warning} Continue? [y/N] `);
  const answers = createInterface({ input: frontEnd.stdin, terminal: false });
  const { value = "" } = await answers[Symbol.asyncIterator]().next();
  answers.close();
  const isYes = /^y(es)?$/i.test(value.trim());
  if (!isYes) say(frontEnd, "nothing was changed");
  return isYes;
}

function processFrontEnd(local: LocalParts | undefined): FrontEnd {
  const lack = (): never => {
    throw new NeedsLocalParts();
  };
  return {
    stdin: process.stdin,
    stdout: process.stdout,
    stderr: process.stderr,
    env: process.env,
    cwd: process.cwd(),
    commands: COMMANDS,
    signals: process,
    stdinEnds: stdinEnds(),
    json: false,
    data: undefined,
    createMesh: local?.createMesh ?? lack,
    askModel: local?.askModel ?? lack,
    exit: (code) => process.exit(code),
  };
}

/** Whether end of input means that the writer is done: true for a pipe or file, false for a terminal or /dev/null. */
function stdinEnds(): boolean {
  // Throws if stdin is closed, so that there is no writer.
  const stdin = attempt(() => fstatSync(0));
  return stdin !== undefined && (stdin.isFIFO() || stdin.isFile() || stdin.isSocket());
}

/**
 * Reports uncaught errors without a stack trace, and exits normally when the reader closes the pipe. Output to a full
 * disk is dropped, except the result of a command other than `start`, which then fails.
 */
function guardProcess(frontEnd: FrontEnd, command: string | undefined): Disposable {
  const onError = (error: unknown): void => {
    report(frontEnd, new Error(`unexpected: ${errorMessageOf(error)}`, { cause: error }));
    if (frontEnd.env.MESH_DEBUG === "1")
      process.stderr.write(`${(error as Error)?.stack ?? error}\n`);
    process.exit(EXIT.failure);
  };
  const onClosed = (error: NodeJS.ErrnoException): void => {
    // `mesh-30k agents | head`: the reader has seen enough.
    if (error.code === "EPIPE") process.exit(EXIT.ok);
    else onError(error);
  };
  const unlessFull = (error: NodeJS.ErrnoException): void => {
    if (!isDiskFull(error)) onClosed(error);
  };
  process.on("uncaughtException", onError);
  process.stdout.on("error", command === "start" ? unlessFull : onClosed);
  process.stderr.on("error", unlessFull);
  return { [Symbol.dispose]: () => void process.off("uncaughtException", onError) };
}
