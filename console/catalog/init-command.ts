/** `init`: writes the project of the getting-started guide. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { MIN_NODE } from "../../base/platform/node-version.ts";
import { packageUrl } from "../../base/platform/package-files.ts";
import { type FrontEndCommand, frontEndCommand } from "../command/command.ts";
import { flagOption } from "../command/parameters.ts";
import { text } from "../command/values.ts";
import { ConsoleError, errorMessageOf, usageError } from "../terminal/exit.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { listedDependency, ownDependency } from "./own-dependency.ts";
import { linkInto, ownRoot, packInto } from "./own-package.ts";
import { CHAT, PLAIN, REACT, type Starter, TREE, TREE_TYPESCRIPT, TYPESCRIPT } from "./starters.ts";

const IGNORE_FILES = [".gitignore", ".dockerignore"];
const IGNORED = `node_modules
**/.mesh-30k
dist
.git
**/.env*
# Backups, exports and frozen files have the agents' states. A backup is a directory that is named after its time.
backups
**/????-??-??T??-??-??.???Z*
**/*.mesh
*.jsonl
`;

/** `init [DIRECTORY] [--tree] [--typescript] [--react] [--chat]`. Fails with CONSOLE_INIT. */
export const initCommand: FrontEndCommand = frontEndCommand({
  name: "init",
  help: "Write a small project: a web app with a stored agent, or with --tree a plant under a supervision tree.",
  details:
    "Run it in a shell, not at the prompt. In a clone, type `node runtime init DIR`: the project then gets the package " +
    "as a tarball, and runs at once through a link to the clone. Your agents are in the project's kinds.js, or with --tree in plant.js. " +
    "Overwrites no code, and downloads nothing. An existing package.json, Dockerfile, AGENTS.md or ignore file is kept as it is.",
  parameters: {
    directory: {
      schema: text("the path of a directory").optional(),
      help: "where to write it (default: here)",
      place: "positional",
      value: "dir",
    },
    tree: flagOption(
      "write a plant of fixed agents: two roles, a mesh.yaml, a program that cascades, and a test",
    ),
    typescript: flagOption("write the plain project or the plant in TypeScript"),
    react: flagOption("write the page in React, built by Vite"),
    chat: flagOption("write a chat with a language model, in React and on the AI SDK"),
  },
  examples: [
    "init",
    "init plant --tree",
    "init lamps",
    "init lamps --typescript",
    "init lamps --react",
    "init assistant --chat",
  ],
  run: ({ cwd, env }, args) => {
    const directory = resolve(cwd, args.directory ?? ".");
    const starter = chooseStarter(args);
    try {
      assertRoomFor(directory, starter.sources);
      mkdirSync(directory, { recursive: true });
      // First, so that a failure leaves no files that would make the next `init` refuse.
      const { dependency, tarball } = providePackage(directory, env);
      const files = writeProject(directory, starter, dependency);
      const installs = installsOfMissing(directory, starter, dependency);
      const next = nextCommands(starter, installs, tarball !== undefined);
      if (tarball !== undefined) files.push(tarball);
      return { directory, files, next, warnings: warningsFor(directory, starter) };
    } catch (error) {
      throw new ConsoleError("CONSOLE_INIT", `init: ${directory}: ${errorMessageOf(error)}`);
    }
  },
  render: ({ directory, files, next, warnings }) =>
    `wrote ${files.join(", ")} in ${escapeControls(directory)}\n` +
    warnings.map((warning) => `warning: ${warning}\n`).join("") +
    `next, in that directory: ${next}`,
});

function chooseStarter(
  flags: Partial<Record<"tree" | "typescript" | "react" | "chat", boolean | undefined>>,
): Starter {
  if (!flags.typescript && !flags.tree) return flags.chat ? CHAT : flags.react ? REACT : PLAIN;
  if (!flags.chat && !flags.react)
    return flags.tree ? (flags.typescript ? TREE_TYPESCRIPT : TREE) : TYPESCRIPT;
  const flag = flags.tree ? "tree" : "typescript";
  const other = flags.chat ? "--chat" : "--react";
  throw usageError("init", `--${flag} does not combine with ${other}; leave one of them out`, flag);
}

/** How a project gets mesh-30k. */
interface Provided {
  /** The entry for its package.json. */
  readonly dependency: string;
  /** The file that was written into the project, if there was no other source to name. */
  readonly tarball?: string;
}

function providePackage(directory: string, env: NodeJS.ProcessEnv): Provided {
  const dependency = listedDependency(directory) ?? ownDependency(directory);
  if (dependency !== undefined) return { dependency };
  const tarball = packInto(directory, env);
  linkInto(directory);
  return { dependency: `file:${tarball}`, tarball };
}

function packagesOf(starter: Starter): string[] {
  return Object.keys({ ...starter.dependencies, ...starter.devDependencies });
}

/** The commands that complete a package.json which `init` has kept. A package that it lists keeps its version. */
function installsOfMissing(directory: string, starter: Starter, dependency: string): string[] {
  const manifest = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
  const listed = { ...manifest.dependencies, ...manifest.devDependencies };
  const install = (command: string, packages: Starter["dependencies"] = {}): string[] => {
    const missing = Object.entries(packages)
      .filter(([name]) => listed[name] === undefined)
      .map(([name, version]) => `"${name}@${version}"`);
    return missing.length === 0 ? [] : [[command, ...missing].join(" ")];
  };
  return [
    ...install("npm install", { ...starter.dependencies, "mesh-30k": dependency }),
    ...install("npm install --save-dev", starter.devDependencies),
  ];
}

/** Throws if the directory has files that conflict with the project. */
function assertRoomFor(directory: string, sources: readonly string[]): void {
  if (directory === ownRoot())
    throw new Error("it is mesh-30k's own directory; name a new one, as in: init ../lamps");
  const exists = (name: string): boolean => existsSync(join(directory, name));
  const taken = sources.map((path) => basename(path)).filter(exists);
  if (taken.length > 0)
    throw new Error(`it already has ${taken.join(", ")}; name a new directory, as in: init lamps`);
  if (
    exists("package.json") &&
    JSON.parse(readFileSync(join(directory, "package.json"), "utf8")).type !== "module"
  )
    throw new Error('its package.json lacks "type": "module"; run: npm pkg set type=module');
}

/** Returns the names of the files that it wrote. */
function writeProject(directory: string, starter: Starter, dependency: string): string[] {
  const manifest = {
    private: true,
    type: "module",
    engines: { node: `>=${MIN_NODE}` },
    scripts: starter.scripts,
    dependencies: { "mesh-30k": dependency, ...starter.dependencies },
    devDependencies: starter.devDependencies,
  };
  const files = [
    ...[...starter.sources, ...starter.optional].map((path) => [
      basename(path),
      readFileSync(packageUrl(`examples/${path}`), "utf8"),
    ]),
    ["package.json", `${JSON.stringify(manifest, null, 2)}\n`],
    ...IGNORE_FILES.map((name) => [name, IGNORED]),
  ].filter(([name]) => !existsSync(join(directory, name)));
  for (const [name, content] of files)
    writeFileSync(join(directory, name), content, { flag: "wx" });
  return files.map(([name]) => name);
}

/** The commands to type next. `isLinked` says that node_modules already has mesh-30k. */
function nextCommands(starter: Starter, installs: readonly string[], isLinked: boolean): string {
  const isReady = isLinked && packagesOf(starter).length === 0;
  const install = installs.length > 0 || isReady ? installs : ["npm install"];
  return [...install, ...starter.firstCommands].join(" && ");
}

/** What the user must add to the files that `init` has kept. */
function warningsFor(directory: string, starter: Starter): string[] {
  const read = (name: string): string => readFileSync(join(directory, name), "utf8");
  const warnings = IGNORE_FILES.filter(
    (name) => !/^\s*(\*\*\/|\/)?\*?\.env\*?\s*$/m.test(read(name)),
  ).map(
    (name) => `${name} does not list .env, which the server reads secrets from; add the line .env*`,
  );
  const { scripts } = JSON.parse(read("package.json"));
  const missing = Object.entries(starter.scripts)
    .filter(([name, command]) => scripts?.[name] !== command)
    .map(([name, command]) => `"scripts.${name}=${command}"`);
  // The other starters' commands are short enough to type.
  if ([TYPESCRIPT, TREE, TREE_TYPESCRIPT].includes(starter) && missing.length > 0)
    warnings.push(
      `package.json lacks the starter's scripts; to set them, run: npm pkg set ${missing.join(" ")}`,
    );
  return warnings;
}
