// Writes docs/cli.md from the command table.
//   npm run docs:cli              writes it
//   npm run docs:cli -- --print   prints it instead
import { writeFileSync } from "node:fs";
import { COMMANDS } from "../console/cli/commands.ts";
import { isFlag } from "../console/command/arguments.ts";
import { usageOf } from "../console/command/help.ts";
import { flagOf } from "../console/command/settings.ts";

const HEAD = `# CLI reference

Run \`mesh-30k COMMAND\`, or \`node runtime COMMAND\` in a clone. At the [console](console.md) prompt, omit \`mesh-30k\`.
\`mesh-30k COMMAND --help\` explains each argument and option. \`npm run docs:cli\` generates this page from the command table.

| Option | Commands | Effect |
| --- | --- | --- |
| \`--json\` | All | Prints JSON on stdout. An error is \`{"error": {"code", "message"}}\`. |
| \`--data DIR\` | Those that use a running mesh | Selects the mesh by its data directory: \`MESH_DATA\`, or \`.mesh-30k\` by default. Commands connect through a Unix socket there, open to its owner only. |
| \`--dry-run\` | Those that change the mesh | Shows the affected agents and operations, and changes nothing. |

The exit code is 0 for success, 1 for failure, 2 for wrong usage or configuration, 69 if no mesh is running, and 130 after a
second Ctrl-C.

In scripts, repeat \`start --run COMMAND\` to run commands in order on a new mesh, which then stops. With \`--json\`, each
command prints one line. The exit code is 1 if any command failed, such as a cascade that missed its quorum.
`;

const code = (text) => `\`${text}\``;

function commandSection(command) {
  const options = Object.entries(command.parameters)
    .filter(([, parameter]) => isFlag(parameter))
    .map(([name, { value }]) => `--${flagOf(name)}${value === undefined ? "" : ` <${value}>`}`);
  return [
    `### ${command.name}`,
    "",
    command.help,
    "",
    `- Usage: ${code(usageOf(command))}`,
    ...(options.length === 0 ? [] : [`- Options: ${options.map(code).join(", ")}`]),
    "- Examples:",
    ...command.examples.map((example) => `  - ${code(example)}`),
    "",
  ].join("\n");
}

const groups = [...new Set(COMMANDS.map(({ group }) => group))].map((title) => ({
  title,
  commands: COMMANDS.filter(({ group }) => group === title),
}));
const contents = groups.map(
  ({ title, commands }) =>
    `| ${title} | ${commands.map(({ name }) => `[${name}](#${name})`).join(", ")} |\n`,
);
const page = [
  HEAD,
  `| Task | Commands |\n| --- | --- |\n${contents.join("")}`,
  ...groups.flatMap(({ title, commands }) => [`## ${title}\n`, ...commands.map(commandSection)]),
].join("\n");

if (process.argv.includes("--print")) process.stdout.write(page);
else writeFileSync(new URL("../docs/cli.md", import.meta.url), page);
