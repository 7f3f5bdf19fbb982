/** Running one command for a person: by hand on the command line, or line by line in a REPL. */

import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { describeError, formatError } from "../../actors/error-details.ts";
import type { MeshError } from "../../actors/errors.ts";
import { hasAudit } from "../operator/audit-file.ts";
import { Gate } from "../operator/gate.ts";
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
import { paintFor } from "../terminal/paint.ts";
import { toPlain } from "../terminal/plain.ts";
import { tame } from "../terminal/text-width.ts";
import { Ticker } from "../terminal/ticker.ts";
import type { Invocation } from "./arguments.ts";
import { type Command, checkArguments, type MeshCommand } from "./command.ts";
import { dataFolder } from "./config.ts";
import { type Face, paintOf, print, printJson, say } from "./face.ts";
import { helpOf, overview, usageOf } from "./help.ts";
import type { MeshLine } from "./line.ts";

/** Where no mesh runs a command waits so long for another one to end, and looks so often, ms. */
const TURN_MS = 10_000;
const LOOK_MS = 50;

/** Errors whose cause is in the user's own code, and is printed with its stack. */
const WITH_STACK: readonly string[] = ["MESH_AGENT_FAILED", "MESH_START_FAILED"];

/**
 * How data is printed: as a page for people, or as JSON: as it is, as `{"command":…,"data":…}`, or with the
 * name of its command among its members (what has no members is then `data`).
 */
export type Form = "page" | "json" | "named-json" | "flat-json";

/** What {@link perform} needs beside the face. */
export interface Performance {
  readonly command: Command;
  readonly invocation: Invocation;
  /** Words after the command, for commands that pass them on. */
  readonly words: readonly string[];
  readonly form: Form;
  readonly signal?: AbortSignal;
  /** The same for all that one yes does. */
  readonly order?: string | undefined;
  /** Nobody is there to leave a screen: a command that has one tells once, as any other. */
  readonly once?: boolean;
  /** The mesh; called only for commands that need one. */
  readonly reach: () => MeshLine | Promise<MeshLine>;
  /** Hears the data before it is printed. */
  readonly onData?: (data: unknown) => void;
}

/** Runs a command, prints its data and gives its exit code; what goes wrong is thrown. */
export async function perform(face: Face, what: Performance): Promise<number> {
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
    // Also above an error: the line of progress makes room for it.
    ticker?.done();
  }
  const code = finish(face, command, data, what);
  const isEnding = command.endsMesh === true && command.changesWith(invocation.args);
  // So that `stop && start` finds the data folder free.
  if (isEnding && line.pid !== process.pid && !line.gone.aborted) await once(line.gone, "abort");
  return code;
}

/** A line to the mesh or, where none runs and the command can do without, its data. */
async function reachOr(
  face: Face,
  { reach, invocation }: Performance,
  command: MeshCommand,
): Promise<MeshLine | { readonly data: unknown }> {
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

/** What changes something where no mesh runs stands in the audit log too, if a mesh has begun one there. */
async function writtenDown(
  command: MeshCommand,
  args: Record<string, unknown>,
  { dataDir, env }: { readonly dataDir: string; readonly env: Face["env"] },
  act: () => Promise<unknown>,
): Promise<unknown> {
  if (!command.changesWith(args) || !hasAudit(dataDir)) return act();
  const gate = new Gate({ dataDir, env });
  await openInTurn(gate);
  try {
    const deed = { command: command.name, args, need: command.needOf(args), changes: true };
    return await gate.run(ownerOf("offline"), deed, act, (data) => command.failed(data));
  } finally {
    gate.closeLog();
  }
}

/** Another command may be writing that log just now. */
async function openInTurn(gate: Gate): Promise<void> {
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
  face: Face,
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
 * Says what went wrong; gives the exit code. On the command line a wrong usage is followed by the right
 * one; in a REPL, where the next try is a key away, the sentence is enough.
 */
export function report(face: Face, error: unknown, length: "full" | "brief" = "full"): number {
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
        .map((line) => `  ${tame(line)}`)
        .join("\n"),
    );
  if (face.env.MESH_DEBUG === "1" && error instanceof Error) say(face, error.stack ?? "");
  return exitCodeOf(error);
}

/** Adds a code that is not one of ours and that the message does not name: that of an agent's refusal. */
function sentenceWithCode(error: unknown): string {
  const sentence = sentenceOf(error);
  const code = codeOf(error);
  const isOurs = /^(?:MESH|CONSOLE)_/.test(code);
  return isOurs || sentence.includes(code) ? sentence : `${sentence} (${tame(code)})`;
}

function usageHint(face: Face, error: UsageError): string {
  const command = face.commands.find(({ name }) => name === error.command);
  if (command === undefined) return `\n${overview(face.commands)}`;
  return `Usage: ${usageOf(command)}\n\`mesh-30k ${command.name} --help\` tells more.`;
}

function printData(face: Face, command: Command, data: unknown, form: Form): void {
  if (data === undefined) return;
  if (form === "json") printJson(face, data);
  else if (form === "flat-json" && isRecord(data)) {
    printJson(face, { command: command.name, ...data });
  } else printJson(face, { command: command.name, data });
}

function isRecord(data: unknown): data is Record<string, unknown> {
  return typeof data === "object" && data !== null && !Array.isArray(data);
}
