/** Help pages, generated from the command table. */
import { flagsOf, frontEndFlags } from "./arguments.ts";
import { type Command, isRequired, type Parameter } from "./command.ts";

const WIDTH = 96;

/** All commands, one line each, grouped by task. */
export function overview(commands: readonly Command[]): string {
  const width = Math.max(...commands.map(({ name }) => name.length));
  const rows = commands.flatMap(({ name, help, group }, at) => [
    ...(at === 0 || group !== commands[at - 1].group ? ["", `${group ?? "Other commands"}:`] : []),
    `  ${name.padEnd(width)}  ${help}`,
  ]);
  return [
    "Usage: mesh-30k <command> [arguments]",
    ...rows,
    "",
    "`mesh-30k <command> --help` explains a command. Data goes to stdout, messages to stderr.",
    "--json prints machine-readable data. NO_COLOR and FORCE_COLOR control colour.",
    "",
    "Exit codes: 0 done, 1 failed, 2 wrong usage or configuration, 69 no running mesh,",
    "130 stopped by a second Ctrl-C.",
  ].join("\n");
}

/** The help page of one command. */
export function helpOf(command: Command): string {
  const places = Object.entries(command.parameters).filter(([, { place }]) => place !== undefined);
  const flags = flagsOf({ ...command.parameters, ...frontEndFlags(command) });
  const lines = [`Usage: ${usageOf(command)}`, "", ...wrapped(command.help)];
  if (command.details !== undefined) lines.push("", ...wrapped(command.details));
  if (places.length > 0) {
    lines.push("", "Arguments:", ...columns(places.map(([name, { help }]) => [`<${name}>`, help])));
  }
  const rows = [...flags].map(([flag, parameter]) => [
    writtenFlag(flag, parameter),
    parameter.help,
  ]);
  lines.push("", "Options:", ...columns(rows));
  lines.push("", "Examples:", ...command.examples.map((example) => `  mesh-30k ${example}`));
  return lines.join("\n");
}

/** `mesh-30k tell <address> <message…> [options]`. */
export function usageOf(command: Command): string {
  const words = Object.entries(command.parameters)
    .filter(([, { place }]) => place !== undefined)
    .map(([name, parameter]) => {
      const word = parameter.place === "rest" ? `<${name}…>` : `<${name}>`;
      return isRequired(parameter) ? word : `[${word.slice(1, -1)}]`;
    });
  return ["mesh-30k", command.name, ...words, "[options]"].join(" ");
}

function writtenFlag(flag: string, { value }: Parameter): string {
  if (flag === "help") return "-h, --help";
  return value === undefined ? `--${flag}` : `--${flag} <${value}>`;
}

function columns(rows: readonly (readonly string[])[]): string[] {
  // A long flag gets a line of its own rather than pushing all help to the right.
  const width = Math.min(28, Math.max(...rows.map(([left]) => left.length)));
  return rows.flatMap(([left, help]) => {
    const [first, ...more] = wrapped(help, WIDTH - width - 4);
    const blank = `  ${" ".repeat(width)}  `;
    const head =
      left.length > width ? [`  ${left}`, blank + first] : [`  ${left.padEnd(width)}  ${first}`];
    return [...head, ...more.map((line) => blank + line)];
  });
}

function wrapped(message: string, width = WIDTH): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of message.split(" ")) {
    if (line !== "" && line.length + 1 + word.length > width) {
      lines.push(line);
      line = word;
    } else line = line === "" ? word : `${line} ${word}`;
  }
  lines.push(line);
  return lines;
}
