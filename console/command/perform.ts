/** Runs one command from the CLI or the REPL and prints its result. */

import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { describeError, formatError } from "../../api/actor/error-details.ts";
import type { MeshError } from "../../api/actor/errors.ts";
import { hasAudit } from "../operator/audit-file.ts";
import { Authorizer } from "../operator/authorizer.ts";
import { ownerOf } from "../operator/role.ts";
import {
  ConfigError,
  codeOf,
  EXIT,
  exitCodeOf,
  NoMeshError,
  sentenceOf,
  UsageError,
} from "../terminal/exit.ts";
import { toPlain } from "../terminal/plain.ts";
import { paintFor } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { Ticker } from "../terminal/ticker.ts";
import type { Invocation } from "./arguments.ts";
import { type Command, checkArguments, type MeshCommand } from "./command.ts";
import { dataFolder } from "./config.ts";
import { type FrontEnd, paintOf, print, printJson, say } from "./front-end.ts";
import { helpOf, overview, usageOf } from "./help.ts";
import type { MeshConnection } from "./line.ts";

/** How long an offline command waits for the audit log's lock, and (below) the polling interval, ms. */
const TURN_MS = 10_000;
const LOOK_MS = 50;

/** Errors whose cause is in the user's own code, and is printed with its stack. */
const WITH_STACK: readonly string[] = ["MESH_AGENT_FAILED", "MESH_START_FAILED"];

/**
 * Output format: a page for people, plain JSON, `{"command":…,"data":…}`, or the data's members with `command` added
 * (data that is not an object goes under `data`).
 */
export type Form = "page" | "json" | "named-json" | "flat-json";

/** What {@link perform} needs besides the front end. */
export interface Performance {
  readonly command: Command;
  readonly invocation: Invocation;
  /** Words after the command, for commands that pass them on. */
  readonly words: readonly string[];
  readonly form: Form;
  readonly signal?: AbortSignal;
  /** Shared by all commands confirmed together. */
  readonly order?: string | undefined;
  /** Makes a full-screen command print once, because no user is there to exit it. */
  readonly once?: boolean;
  /** Connects to the mesh. Called only for commands that need one. */
  readonly reach: () => MeshConnection | Promise<MeshConnection>;
  /** Receives the data before it is printed. */
  readonly onData?: (data: unknown) => void;
}

/** Runs a command, prints its data and returns its exit code. Errors are thrown, not printed. */
export async function perform(face: FrontEnd, what: Performance): Promise<number> {
  const { command, invocation, form } = what;
  if (invocation.help) {
    if (form === "page") print(face, helpOf(command));
    else printData(face, command, { help: helpOf(command) }, form);
    return EXIT.ok;
  }
  if (command.needs === "none") {
    const data = await command.run(face, invocation.args, what.words);
    what.onData?.(data);
    if (form === "page") print(face, command.render(data, paintOf(face)));
    else printData(face, command, command.toJson(data), form);
    return command.exitCode(data);
  }
  const line = await reachOr(face, what, command);
  if (!("call" in line)) return finish(face, command, line.data, what);
  if (command.show !== undefined && what.once !== true)
    return command.show(face, line, invocation.args);
  const ticker = face.stderr.isTTY === true ? new Ticker(face.stderr) : undefined;
  let data: unknown;
  try {
    const onProgress = ticker && ((progress: string): void => ticker.show(progress));
    data = await line.call(command.name, invocation.args, what.signal, onProgress, what.order);
  } finally {
    // Clear the progress line before an error is printed, too.
    ticker?.done();
  }
  const code = finish(face, command, data, what);
  const isEnding = command.endsMesh === true && command.changesWith(invocation.args);
  // Wait for the mesh to exit, so that `stop && start` finds the data directory free.
  if (isEnding && line.pid !== process.pid && !line.gone.aborted) await once(line.gone, "abort");
  return code;
}

/** Connects to the mesh. If none is running and the command works offline, runs it and returns its data instead. */
async function reachOr(
  face: FrontEnd,
  { reach, invocation }: Performance,
  command: MeshCommand,
): Promise<MeshConnection | { readonly data: unknown }> {
  try {
    return await reach();
  } catch (error) {
    if (!(error instanceof NoMeshError)) throw error;
    const args = checkArguments(command, invocation.args);
    const ticker = face.stderr.isTTY === true ? new Ticker(face.stderr) : undefined;
    try {
      const dataDir = dataFolder(face, face.data);
      const asker = {
        env: face.env,
        ...(ticker && { tell: (progress: string) => ticker.show(progress) }),
      };
      const act = async (): Promise<unknown> => {
        const told = command.withoutMesh(dataDir, args, asker);
        if (told === undefined) throw error;
        return toPlain(await told);
      };
      return { data: await writtenDown(command, args, { dataDir, env: face.env }, act) };
    } finally {
      ticker?.done();
    }
  }
}

/** Records an offline change in the audit log, if the data directory has one. */
async function writtenDown(
  command: MeshCommand,
  args: Record<string, unknown>,
  { dataDir, env }: { readonly dataDir: string; readonly env: FrontEnd["env"] },
  act: () => Promise<unknown>,
): Promise<unknown> {
  if (!command.changesWith(args) || !hasAudit(dataDir)) return act();
  const gate = new Authorizer({ dataDir, env });
  await openInTurn(gate);
  try {
    const deed = { command: command.name, args, need: command.needOf(args), changes: true };
    return await gate.run(ownerOf("offline"), deed, act, (data) => command.failed(data));
  } finally {
    gate.closeLog();
  }
}

/** Opens the audit log, retrying while another command holds it. */
async function openInTurn(gate: Authorizer): Promise<void> {
  for (let waitedMs = 0; ; waitedMs += LOOK_MS) {
    try {
      return gate.openLog();
    } catch (error) {
      if ((error as MeshError).code !== "MESH_DATA_IN_USE" || waitedMs >= TURN_MS) throw error;
      await setTimeout(LOOK_MS);
    }
  }
}

function finish(
  face: FrontEnd,
  command: MeshCommand,
  data: unknown,
  { form, onData }: Performance,
): number {
  onData?.(data);
  if (form === "page") print(face, command.render(data, paintOf(face)));
  else printData(face, command, data, form);
  return command.failed(data) ? EXIT.failure : EXIT.ok;
}

/**
 * Prints an error and returns the exit code. The CLI follows a usage error with the usage; the REPL asks for the brief
 * form, because retrying there is cheap.
 */
export function report(face: FrontEnd, error: unknown, length: "full" | "brief" = "full"): number {
  const { red } = paintFor(face.stderr, face.env);
  const problems = error instanceof ConfigError ? error.problems : [sentenceWithCode(error)];
  for (const problem of problems) say(face, `${red("error")}: ${problem}`);
  if (error instanceof UsageError && length === "full") say(face, usageHint(face, error));
  const cause = WITH_STACK.includes(codeOf(error)) ? (error as Error).cause : undefined;
  if (cause !== undefined)
    say(
      face,
      formatError(describeError(cause))
        .split("\n")
        .map((line) => `  ${escapeControls(line)}`)
        .join("\n"),
    );
  if (face.env.MESH_DEBUG === "1" && error instanceof Error) say(face, error.stack ?? "");
  return exitCodeOf(error);
}

/** Appends a foreign error code, such as that of an agent's refusal, unless the message already contains it. */
function sentenceWithCode(error: unknown): string {
  const sentence = sentenceOf(error);
  const code = codeOf(error);
  const isOurs = /^(?:MESH|CONSOLE)_/.test(code);
  return isOurs || sentence.includes(code) ? sentence : `${sentence} (${escapeControls(code)})`;
}

function usageHint(face: FrontEnd, error: UsageError): string {
  const command = face.commands.find(({ name }) => name === error.command);
  if (command === undefined) return `\n${overview(face.commands)}`;
  return `Usage: ${usageOf(command)}\n\`mesh-30k ${command.name} --help\` tells more.`;
}

function printData(face: FrontEnd, command: Command, data: unknown, form: Form): void {
  if (data === undefined) return;
  if (form === "json") printJson(face, data);
  else if (form === "flat-json" && isRecord(data)) {
    printJson(face, { command: command.name, ...data });
  } else printJson(face, { command: command.name, data });
}

function isRecord(data: unknown): data is Record<string, unknown> {
  return typeof data === "object" && data !== null && !Array.isArray(data);
}
