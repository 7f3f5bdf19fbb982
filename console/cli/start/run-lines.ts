/** The commands of `start --run`. All are parsed before the mesh starts, then run in order. */
import { type FrontEnd, printJson } from "../../command/front-end.ts";
import type { MeshConnection } from "../../command/mesh-connection.ts";
import { type Form, perform, report } from "../../command/perform.ts";
import { readTyped, type TypedLine } from "../../command/typed-line.ts";
import { EXIT, errorMessageOf, problemOf, UsageError } from "../../terminal/exit.ts";

/** Parses the lines. Throws UsageError for the first invalid one, so that no mesh is started in vain. */
export function readRun(
  { commands, json }: Pick<FrontEnd, "commands" | "json">,
  lines: readonly string[],
): TypedLine[] {
  return lines.map((line) => {
    const refuse = (why: string): UsageError =>
      new UsageError(
        `run: expected a command of a running mesh, got ${JSON.stringify(line)}: ${why}`,
        "start",
      );
    let typed: TypedLine;
    try {
      typed = readTyped(commands, line);
    } catch (error) {
      throw error instanceof UsageError ? refuse(errorMessageOf(error)) : error;
    }
    const { command, invocation } = typed;
    const isScreen = command.needs === "mesh" && command.show !== undefined;
    if (isScreen && !invocation.help && !invocation.json && !json) {
      throw refuse(`${command.name} needs an interactive terminal; with --json it prints once`);
    }
    return typed;
  });
}

/**
 * Runs the lines in order. A failure does not stop the remaining lines, but an abort does. Returns the number of lines
 * that failed or did not run.
 */
export async function runLines(
  frontEnd: FrontEnd,
  mesh: MeshConnection,
  lines: readonly TypedLine[],
  signal: AbortSignal,
): Promise<number> {
  let failed = 0;
  for (const line of lines) {
    if (signal.aborted || (await runOne(frontEnd, mesh, line, signal)) !== EXIT.ok) failed++;
  }
  return failed;
}

async function runOne(
  frontEnd: FrontEnd,
  mesh: MeshConnection,
  line: TypedLine,
  signal: AbortSignal,
): Promise<number> {
  const { command, invocation } = line;
  const form: Form = frontEnd.json ? "flat-json" : invocation.json ? "json" : "page";
  const configured: FrontEnd = { ...frontEnd, json: form !== "page", meshSize: mesh.size };
  try {
    // `say` reads the members from `meshSize`.
    if (command.needs === "none") await mesh.updateMembers();
    return await perform(configured, { ...line, form, signal, once: true, reach: () => mesh });
  } catch (error) {
    if (frontEnd.json) printJson(frontEnd, { command: command.name, error: problemOf(error) });
    return report(frontEnd, error, "brief");
  }
}
