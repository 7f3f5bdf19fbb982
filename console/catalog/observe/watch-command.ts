/** `watch`: repeats a read-only command until the user quits. */

import { type Command, type MeshCommand, meshCommand } from "../../command/command.ts";
import { type FrontEnd, print, printJson, styleOf } from "../../command/front-end.ts";
import { LiveView } from "../../command/live-view.ts";
import type { MeshConnection } from "../../command/mesh-connection.ts";
import { countOption, durationOption } from "../../command/parameters.ts";
import { readLineOf } from "../../command/typed-line.ts";
import { text } from "../../command/values.ts";
import { EXIT, type UsageError, usageError } from "../../terminal/exit.ts";
import { formatDuration } from "../../terminal/format.ts";
import { toPlain } from "../../terminal/plain.ts";
import { jsonText } from "../../terminal/text-width.ts";

const DEFAULT_MS = 2_000;

/** A command that is watched. */
interface WatchedCommand {
  readonly command: MeshCommand;
  readonly args: Record<string, unknown>;
}

/** `watch COMMAND …`. */
export const watchCommand: MeshCommand = meshCommand({
  name: "watch",
  help: "Repeat a read-only command every two seconds until q, Ctrl-C or --times.",
  details:
    "Quote the watched command with its flags, or put it after --. On a terminal, the output is redrawn in " +
    "place; otherwise each result follows the last. --json prints one JSON document per line. Commands that " +
    "change the mesh are refused.",
  parameters: {
    line: {
      schema: text("a command"),
      help: "the command with its arguments",
      place: "rest",
      complete: "command",
    },
    every: durationOption(100, 86_400_000, "interval between runs (default: 2s)"),
    times: countOption(1, 1_000_000, "stop after this many runs"),
  },
  examples: [
    "watch status",
    "watch --every 1s --times 10 'agents --slow --limit 5'",
    "watch -- kpis",
  ],
  changes: false,
  // For one-off callers without a terminal: returns the watched command's own result.
  run: ({ commands, perform }, { line }): Promise<unknown> => {
    const { command, args } = readOnlyCommand(commands, line);
    return perform(command.name, args);
  },
  render: (data) => jsonText(data, 2),
  show: showWatch,
});

/** Parses the watched command. Throws UsageError unless it is a read-only mesh command that is not full-screen. */
function readOnlyCommand(commands: readonly Command[], line: string): WatchedCommand {
  const { command, invocation } = readLineOf("watch", commands, line);
  const refuse = (why: string): UsageError => usageError("watch", `${command.name} ${why}`, "line");
  if (command.needs !== "mesh") throw refuse("does not report on a running mesh");
  if (command.show !== undefined) throw refuse("already refreshes automatically");
  if (invocation.help) throw refuse("--help never changes");
  if (command.changesWith(invocation.args)) throw refuse("changes the mesh");
  return { command, args: invocation.args };
}

async function showWatch(
  frontEnd: FrontEnd,
  line: MeshConnection,
  args: { line: string; every?: number | undefined; times?: number | undefined },
): Promise<number> {
  const watched = readOnlyCommand(frontEnd.commands, args.line);
  const isScreen =
    frontEnd.stdout.isTTY === true && frontEnd.stdin.isTTY === true && !frontEnd.json;
  const everyMs = args.every ?? DEFAULT_MS;
  const footer = `every ${formatDuration(everyMs)}: ${args.line} · q quit`;
  let pictures = 0;
  let failed = false;
  using view = new LiveView(frontEnd, line, isScreen ? () => {} : undefined);
  const onData = (data: unknown): void => {
    if (pictures === args.times) return;
    pictures++;
    failed = watched.command.failed(data);
    if (frontEnd.json) printJson(frontEnd, toPlain(data));
    else if (isScreen) view.draw(watched.command.render(data, styleOf(frontEnd)), footer);
    else print(frontEnd, watched.command.render(data, styleOf(frontEnd)));
    if (pictures === args.times) view.resolve();
  };
  const unwatch = line.watch(watched.command.name, watched.args, everyMs, onData, view.reject);
  await view.promise.finally(unwatch);
  // Exit with the result of the watched command's last run.
  return failed ? EXIT.failure : EXIT.ok;
}
