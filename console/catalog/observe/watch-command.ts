/** `watch`: repeats a read-only command until the user quits. */

import { emitKeypressEvents } from "node:readline";
import { Deferred } from "../../../platform/promises.ts";
import { type Command, changesWith, type MeshCommand, meshCommand } from "../../command/command.ts";
import { type FrontEnd, print, printJson, styleOf } from "../../command/front-end.ts";
import type { MeshConnection } from "../../command/mesh-connection.ts";
import { countOption, durationOption } from "../../command/parameters.ts";
import { readLineOf } from "../../command/typed-line.ts";
import { text } from "../../command/values.ts";
import { EXIT, UsageError } from "../../terminal/exit.ts";
import { formatDuration } from "../../terminal/format.ts";
import { toPlain } from "../../terminal/plain.ts";
import { ENTER_SCREEN, LEAVE_SCREEN, screenFrame } from "../../terminal/screen.ts";
import { jsonText } from "../../terminal/text-width.ts";

const DEFAULT_MS = 2_000;

/** A command that is watched. */
interface WatchedCommand {
  readonly command: MeshCommand;
  readonly args: Record<string, unknown>;
}

interface WatchArguments {
  readonly line: string;
  readonly every?: number | undefined;
  readonly times?: number | undefined;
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
  show: (frontEnd, line, args) => showWatch(frontEnd, line, args),
});

/** Parses the watched command. Throws UsageError unless it is a read-only mesh command that is not full-screen. */
function readOnlyCommand(commands: readonly Command[], line: string): WatchedCommand {
  const { command, invocation } = readLineOf("watch", commands, line);
  const refuse = (why: string): UsageError =>
    new UsageError(`watch: ${command.name} ${why}`, "watch", "line");
  if (command.needs !== "mesh") throw refuse("does not report on a running mesh");
  if (command.show !== undefined) throw refuse("already refreshes automatically");
  if (invocation.help) throw refuse("--help never changes");
  if (changesWith(command, invocation.args)) throw refuse("changes the mesh");
  return { command, args: invocation.args };
}

async function showWatch(
  frontEnd: FrontEnd,
  line: MeshConnection,
  args: WatchArguments,
): Promise<number> {
  const watched = readOnlyCommand(frontEnd.commands, args.line);
  const isScreen =
    frontEnd.stdout.isTTY === true && frontEnd.stdin.isTTY === true && !frontEnd.json;
  const screen = isScreen ? new Screen(frontEnd, args) : undefined;
  let pictures = 0;
  let failed = false;
  const { promise, resolve, reject } = new Deferred<void>();
  const end = (): void => resolve();
  const onGone = (): void => reject(line.gone.reason);
  const { signals } = frontEnd;
  signals.on("SIGINT", end).on("SIGTERM", end);
  line.gone.addEventListener("abort", onGone);
  if (line.gone.aborted) onGone();
  screen?.open(end);
  const unwatch = line.watch(
    watched.command.name,
    watched.args,
    args.every ?? DEFAULT_MS,
    (data) => {
      if (args.times !== undefined && pictures >= args.times) return;
      pictures++;
      failed = watched.command.failed(data);
      if (frontEnd.json) printJson(frontEnd, toPlain(data));
      else if (screen !== undefined) screen.draw(watched.command.render(data, styleOf(frontEnd)));
      else print(frontEnd, watched.command.render(data, styleOf(frontEnd)));
      if (pictures === args.times) end();
    },
    reject,
  );
  try {
    await promise;
    // Exit with the result of the watched command's last run.
    return failed ? EXIT.failure : EXIT.ok;
  } finally {
    unwatch();
    screen?.close();
    line.gone.removeEventListener("abort", onGone);
    signals.off("SIGINT", end).off("SIGTERM", end);
  }
}

/** Draws in the alternate screen buffer. Each frame overwrites the last in one write to avoid flicker. */
class Screen {
  readonly #frontEnd: FrontEnd;
  readonly #title: string;
  #end: () => void = () => {};
  readonly #onKey = (_: unknown, key: Key | undefined): void => {
    if (key?.name === "q" || key?.name === "escape" || (key?.ctrl === true && key.name === "c"))
      this.#end();
  };
  // Restores the terminal even if something else exits the process.
  readonly #giveBack = (): unknown => this.#frontEnd.stdout.write(LEAVE_SCREEN);

  constructor(frontEnd: FrontEnd, { line, every = DEFAULT_MS }: WatchArguments) {
    this.#frontEnd = frontEnd;
    this.#title = `every ${formatDuration(every)}: ${line} · q quit`;
  }

  open(end: () => void): void {
    const { stdin, stdout, signals } = this.#frontEnd;
    this.#end = end;
    emitKeypressEvents(stdin);
    stdin.setRawMode?.(true);
    stdin.resume();
    stdin.on("keypress", this.#onKey);
    signals.on("exit", this.#giveBack);
    stdout.write(ENTER_SCREEN);
  }

  draw(page: string): void {
    const { stdout } = this.#frontEnd;
    // A terminal of unknown size reports 0.
    const width = stdout.columns || 80;
    const height = stdout.rows || 24;
    const lines = page.split("\n").slice(0, height - 1);
    while (lines.length < height - 1) lines.push("");
    lines.push(styleOf(this.#frontEnd).dim(this.#title));
    stdout.write(screenFrame(lines, width));
  }

  close(): void {
    const { stdin, stdout, signals } = this.#frontEnd;
    signals.off("exit", this.#giveBack);
    stdin.off("keypress", this.#onKey);
    stdin.pause();
    stdin.setRawMode?.(false);
    stdout.write(LEAVE_SCREEN);
  }
}

/** A keypress as node:readline reports it. */
interface Key {
  readonly name?: string;
  readonly ctrl?: boolean;
}
