/** `init`: writes the project of the getting-started guide. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { packageUrl } from "../../platform/package-files.ts";
import { packageVersion } from "../../platform/version.ts";
import { type FrontEndCommand, frontEndCommand } from "../command/command.ts";
import { text } from "../command/values.ts";
import { ConsoleError, errorMessageOf } from "../terminal/exit.ts";
import { escapeControls } from "../terminal/text-width.ts";

const SOURCES = ["kinds.js", "kinds.test.js", "server.js", "index.html"];

/** `init [DIRECTORY]`. Fails with CONSOLE_INIT. */
export const initCommand: FrontEndCommand = frontEndCommand({
  name: "init",
  help: "Write a small project: a stored agent, a server, a web page and a test.",
  details:
    "Overwrites nothing, and installs nothing. An existing package.json or .gitignore is kept as it is.",
  parameters: {
    directory: {
      schema: text("the path of a directory").optional(),
      help: "where to write it (default: here)",
      place: "positional",
      value: "dir",
    },
  },
  examples: ["init", "init lamps"],
  run: ({ cwd }, args) => {
    const directory = resolve(cwd, args.directory ?? ".");
    try {
      return { directory, files: writeProject(directory) };
    } catch (error) {
      throw new ConsoleError("CONSOLE_INIT", `init: ${directory}: ${errorMessageOf(error)}`);
    }
  },
  render: ({ directory, files }) =>
    `wrote ${files.join(", ")} in ${escapeControls(directory)}\n` +
    "next, in that directory: npm install mesh-30k && node --test && node --watch server.js",
});

/** Returns the names of the files that it wrote. */
function writeProject(directory: string): string[] {
  const exists = (name: string): boolean => existsSync(join(directory, name));
  const taken = SOURCES.filter(exists);
  if (taken.length > 0)
    throw new Error(`it already has ${taken.join(", ")}; name a new directory, as in: init lamps`);
  if (
    exists("package.json") &&
    JSON.parse(readFileSync(join(directory, "package.json"), "utf8")).type !== "module"
  )
    throw new Error('its package.json lacks "type": "module"; run: npm pkg set type=module');
  const manifest = {
    private: true,
    type: "module",
    scripts: { start: "node server.js", dev: "node --watch server.js", test: "node --test" },
    dependencies: { "mesh-30k": `^${packageVersion()}` },
  };
  const files = [
    ...SOURCES.map((name) => [name, readFileSync(packageUrl(`examples/starter/${name}`), "utf8")]),
    ["package.json", `${JSON.stringify(manifest, null, 2)}\n`],
    [".gitignore", "node_modules/\n.mesh-30k/\n"],
  ].filter(([name]) => !exists(name));
  mkdirSync(directory, { recursive: true });
  for (const [name, content] of files)
    writeFileSync(join(directory, name), content, { flag: "wx" });
  return files.map(([name]) => name);
}
