/** Runs one command from the CLI or the REPL and prints its result. */

import { once } from "node:events";
import { describeError, formatError } from "../../base/api/actor/error-details.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import {
  ConfigError,
  codeOf,
  EXIT,
  errorMessageOf,
  exitCodeOf,
  NoMeshError,
  UsageError,
  usageError,
} from "../terminal/exit.ts";
import { Ticker } from "../terminal/progress.ts";
import { styleFor } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";
import type { Command, MeshCommand } from "./command.ts";
import { STANDARD_STREAM, withStreams } from "./file-streams.ts";
import { type FrontEnd, print, printJson, say, styleOf } from "./front-end.ts";
import { helpOf, overview, usageOf } from "./help.ts";
import { withInterruptionNotice } from "./interruption-notice.ts";
import type { CommandStreams, LaterResult, MeshConnection } from "./mesh-connection.ts";
import { mistypedJson } from "./mistyped-json.ts";
import { printingEntries } from "./streamed-entries.ts";
import type { TypedLine } from "./typed-line.ts";

/** Errors whose cause is in the user's own code, and is printed with its stack. */
const WITH_STACK: readonly string[] = ["MESH_AGENT_FAILED", "MESH_START_FAILED"];

/**
 * Output format: a page for people, plain JSON, `{"command":…,"data":…}`, or the data's members with `command` added
 * (data that is not an object goes under `data`).
 */
export type Form = "page" | "json" | "named-json" | "flat-json";

/** What {@link perform} needs besides the front end. */
export interface Performance extends TypedLine {
  readonly form: Form;
  readonly signal?: AbortSignal;
  /** Shared by all commands confirmed together. */
  readonly order?: string | undefined;
  /** Makes a full-screen command print once, because no user is there to exit it. */
  readonly once?: boolean;
  /** Connects to the mesh. Called only for commands that need one. */
  readonly reach: () => MeshConnection | Promise<MeshConnection>;
  /** Runs the command when `reach` finds no mesh, and returns its data. */
  readonly offline?: (
    command: MeshCommand,
    noMesh: NoMeshError,
    streams?: CommandStreams,
  ) => Promise<unknown>;
  /** Receives the data before it is printed. */
  readonly onData?: (data: unknown) => void;
  /** Lets the command return before a long wait, and receives its final result. */
  readonly onLater?: ((later: LaterResult) => void) | undefined;
}

/** Runs a command, prints its data and returns its exit code. Errors are thrown, not printed. */
export async function perform(frontEnd: FrontEnd, what: Performance): Promise<number> {
  const { command, invocation, form } = what;
  if (invocation.help) {
    if (form === "page") print(frontEnd, helpOf(command));
    else printData(frontEnd, command, { help: helpOf(command) }, form);
    return EXIT.ok;
  }
  if (command.needs === "none") {
    const data = await command.run(frontEnd, invocation.args, what.words);
    return finish(frontEnd, command, data, what);
  }
  checkMessage(what);
  const paths = command.streams?.(invocation.args);
  const notice = command.ifInterrupted?.(invocation.args);
  const call = (task: (streams?: CommandStreams) => Promise<unknown>): Promise<unknown> =>
    paths === undefined
      ? task()
      : withStreams(frontEnd, paths, (streams) =>
          notice === undefined
            ? task(printingEntries(frontEnd, command, form !== "page", streams))
            : withInterruptionNotice(frontEnd, notice, what.signal, streams, task),
        );
  // The summary must not become part of the command's output.
  const summary =
    paths?.output === STANDARD_STREAM ? { ...frontEnd, stdout: frontEnd.stderr } : frontEnd;
  let line: MeshConnection;
  try {
    line = await what.reach();
  } catch (error) {
    const { offline } = what;
    if (offline === undefined || !(error instanceof NoMeshError)) throw error;
    return finish(
      summary,
      command,
      await call((streams) => offline(command, error, streams)),
      what,
    );
  }
  if (command.show !== undefined && what.once !== true)
    return command.show(frontEnd, line, invocation.args);
  const ticker = frontEnd.stderr.isTTY === true ? new Ticker(frontEnd.stderr) : undefined;
  let hasReturned = false;
  const onProgress =
    ticker &&
    ((progress: string): void => {
      if (!hasReturned) ticker.show(progress);
    });
  const { signal, order, onLater } = what;
  const running = call((streams) =>
    line.call(command.name, invocation.args, signal, onProgress, order, streams, onLater),
  );
  if (command.isEndless) return untilInterrupted(running, signal);
  // Clear the progress line before an error is printed, too.
  const data = await running.finally(() => {
    hasReturned = true;
    ticker?.done();
  });
  const code = finish(summary, command, data, what);
  const isEnding = command.endsMesh?.(invocation.args) && command.changesWith(invocation.args);
  // Wait for the mesh to exit, so that `stop && start` finds the data directory free.
  if (isEnding && line.pid !== process.pid && !line.gone.aborted) await once(line.gone, "abort");
  return code;
}

/** Refuses a message that resembles JSON but is invalid, because its agent would get it as text. */
function checkMessage(what: Performance): void {
  const problem = mistypedJson(what);
  if (problem !== undefined)
    throw usageError(what.command.name, `nothing was sent: ${problem}`, "message");
}

async function untilInterrupted(running: Promise<unknown>, signal?: AbortSignal): Promise<number> {
  await running.catch((error) => {
    if (signal?.aborted !== true) throw error;
  });
  return EXIT.ok;
}

function finish(frontEnd: FrontEnd, command: Command, data: unknown, what: Performance): number {
  const isLocal = command.needs === "none";
  what.onData?.(data);
  if (what.form === "page") print(frontEnd, command.render(data, styleOf(frontEnd)));
  else printData(frontEnd, command, isLocal ? command.toJson(data) : data, what.form);
  if (isLocal) return command.exitCode(data);
  return command.failed(data) ? EXIT.failure : EXIT.ok;
}

/**
 * Prints an error and returns the exit code. The CLI follows a usage error with the usage; the REPL asks for the brief
 * form, because retrying there is cheap.
 */
export function report(
  frontEnd: FrontEnd,
  error: unknown,
  length: "full" | "brief" = "full",
): number {
  const { red } = styleFor(frontEnd.stderr, frontEnd.env);
  const problems = error instanceof ConfigError ? error.problems : [messageWithCode(error)];
  for (const problem of problems) say(frontEnd, `${red("error")}: ${problem}`);
  if (error instanceof UsageError && length === "full") say(frontEnd, usageHint(frontEnd, error));
  const cause = WITH_STACK.includes(codeOf(error)) ? (error as Error).cause : undefined;
  if (cause !== undefined)
    for (const line of formatError(describeError(cause)).split("\n"))
      say(frontEnd, `  ${escapeControls(line)}`);
  if (frontEnd.env.MESH_DEBUG === "1" && error instanceof Error) say(frontEnd, error.stack ?? "");
  return exitCodeOf(error);
}

/** Appends a foreign error code, such as that of an agent's refusal, unless the message already contains it. */
function messageWithCode(error: unknown): string {
  const message = errorMessageOf(error);
  const code = codeOf(error);
  const isOurs = /^(?:MESH|CONSOLE)_/.test(code);
  return isOurs || message.includes(code) ? message : `${message} (${escapeControls(code)})`;
}

function usageHint(frontEnd: FrontEnd, error: UsageError): string {
  const command = frontEnd.commands.find(({ name }) => name === error.command);
  if (command === undefined) return `\n${overview(frontEnd.commands)}`;
  return `Usage: ${usageOf(command)}\n\`mesh-30k ${command.name} --help\` shows the details.`;
}

function printData(frontEnd: FrontEnd, command: Command, data: unknown, form: Form): void {
  if (data === undefined) return;
  if (form === "json") printJson(frontEnd, data);
  else if (form === "flat-json" && isRecord(data)) {
    printJson(frontEnd, { command: command.name, ...data });
  } else printJson(frontEnd, { command: command.name, data });
}
