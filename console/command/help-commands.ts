/** Commands about the console itself: help, version. */

import { didYouMean } from "../../base/coordination/nearest.ts";
import { packageVersion } from "../../base/platform/version.ts";
import { UsageError } from "../terminal/exit.ts";
import { facts } from "../terminal/table.ts";
import { argumentsSchema, type Command, type FrontEndCommand, frontEndCommand } from "./command.ts";
import { helpOf, overview } from "./help.ts";
import { text } from "./values.ts";

/** `help [command]`; with --json the table of commands, arguments as JSON Schema. */
export const helpCommand: FrontEndCommand = frontEndCommand({
  name: "help",
  help: "List all commands, or show the help for one.",
  parameters: {
    command: {
      schema: text("the name of a command").optional(),
      help: "the command to explain",
      place: "positional",
      complete: "command",
    },
  },
  examples: ["help", "help start", "help --json"],
  inRepl: true,
  run: (frontEnd, { command }) => {
    if (command === undefined)
      return { page: overview(frontEnd.commands), commands: frontEnd.commands };
    const found = commandNamed(frontEnd.commands, command);
    return { page: helpOf(found), commands: [found] };
  },
  render: ({ page }) => page,
  toJson: ({ commands }) => commands.map(describe),
});

/** `version`. */
export const versionCommand: FrontEndCommand = frontEndCommand({
  name: "version",
  help: "Print the version of mesh-30k and of Node.",
  parameters: {},
  examples: ["version", "version --json"],
  inRepl: true,
  run: () => ({
    version: packageVersion(),
    node: process.versions.node,
    platform: `${process.platform}-${process.arch}`,
  }),
  render: ({ version, node, platform }, style) =>
    facts(Object.entries({ "mesh-30k": version, node, platform }), style),
});

/** Finds a command by name. Throws a UsageError that suggests the closest name. */
export function commandNamed(commands: readonly Command[], name: string): Command {
  const found = commands.find((command) => command.name === name);
  if (found !== undefined) return found;
  const names = commands.map((command) => command.name);
  throw new UsageError(`unknown command "${name}"${didYouMean(name, names) || "; help lists all"}`);
}

function describe(command: Command): unknown {
  return {
    name: command.name,
    help: command.help,
    group: command.group,
    needs: command.needs,
    changes: command.needs === "mesh" && command.changes,
    arguments: argumentsSchema(command),
    examples: command.examples,
  };
}
