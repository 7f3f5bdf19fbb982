/** `init`: writes the project of the getting-started guide. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { packageUrl } from "../../platform/package-files.ts";
import { type FrontEndCommand, frontEndCommand } from "../command/command.ts";
import { flagOption } from "../command/parameters.ts";
import { text } from "../command/values.ts";
import { ConsoleError, errorMessageOf } from "../terminal/exit.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { listedDependency, ownDependency } from "./own-dependency.ts";
import { linkInto, ownRoot, packInto } from "./own-package.ts";

/** The files of each project, under `examples/`, and what its package.json has besides. */
const KINDS = ["starter/kinds.js", "starter/kinds.test.js"];
const PLAIN = {
  sources: [...KINDS, "starter/server.js", "starter/index.html"],
  dockerfile: "starter/Dockerfile",
  manifest: {},
};
const REACT = {
  sources: [
    ...KINDS,
    ...["server.js", "index.html", "main.jsx", "vite.config.js"].map(
      (name) => `starter-react/${name}`,
    ),
  ],
  dockerfile: "starter-react/Dockerfile",
  manifest: {
    scripts: { start: "node server.js --built", build: "vite build" },
    dependencies: { express: "^5.3.0", react: "^19.3.1", "react-dom": "^19.3.1" },
    devDependencies: { "@vitejs/plugin-react": "^6.4.0", vite: "^8.3.8" },
  },
};

const CHAT = {
  sources: [
    ...[
      "kinds.js",
      "kinds.test.js",
      "accounts.js",
      "scripted-model.js",
      "server.js",
      "index.html",
      "style.css",
      "main.jsx",
      "hooks.js",
      "chat.jsx",
      "message.jsx",
      "tool-card.jsx",
    ].map((name) => `starter-chat/${name}`),
    "starter-react/vite.config.js",
  ],
  dockerfile: REACT.dockerfile,
  manifest: {
    ...REACT.manifest,
    dependencies: {
      "@ai-sdk/anthropic": "^4.0.119",
      "@ai-sdk/openai": "^4.0.133",
      ai: "^7.1.5",
      ...REACT.manifest.dependencies,
      "react-markdown": "^10.1.0",
      "remark-gfm": "^4.0.1",
      zod: "^4.6.7",
    },
  },
};

/** For git and for Docker. */
const IGNORED = `node_modules
**/.mesh-30k
dist
.git
.env*
# Backups, exports and frozen files have the agents' states. A backup is a directory that is named after its time.
backups
**/????-??-??T??-??-??.???Z*
**/*.mesh
*.jsonl
`;

/** `init [DIRECTORY] [--react] [--chat]`. Fails with CONSOLE_INIT. */
export const initCommand: FrontEndCommand = frontEndCommand({
  name: "init",
  help: "Write a small project: a stored agent, a server, a web page, a test and a Dockerfile.",
  details:
    "Run it in a shell, not at the prompt. In a clone, type `node runtime init DIR`: the project then gets the package " +
    "as a tarball, and runs at once through a link to the clone. Your agents are in the project's kinds.js. " +
    "Overwrites no code, and downloads nothing. An existing package.json, Dockerfile, AGENTS.md or ignore file is kept as it is.",
  parameters: {
    directory: {
      schema: text("the path of a directory").optional(),
      help: "where to write it (default: here)",
      place: "positional",
      value: "dir",
    },
    react: flagOption("write the page in React, built by Vite"),
    chat: flagOption("write a chat with a language model, in React and on the AI SDK"),
  },
  examples: ["init", "init lamps", "init lamps --react", "init assistant --chat"],
  run: ({ cwd, env }, args) => {
    const directory = resolve(cwd, args.directory ?? ".");
    try {
      const { manifest, sources, dockerfile } = args.chat ? CHAT : args.react ? REACT : PLAIN;
      assertRoomFor(directory, sources);
      mkdirSync(directory, { recursive: true });
      // First, so that a failure leaves no files that would make the next `init` refuse.
      const { dependency, tarball } = providePackage(directory, env);
      const files = writeProject(directory, sources, dockerfile, manifest, dependency);
      const packages = files.includes("package.json")
        ? []
        : packagesToAdd(directory, manifest, dependency);
      const steps = ["node --test", "node --watch server.js"];
      // The link is all that the plain project needs.
      const isReady =
        tarball !== undefined && packages.length === 0 && !("dependencies" in manifest);
      if (!isReady) steps.unshift(["npm install", ...packages].join(" "));
      if (tarball !== undefined) files.push(tarball);
      return { directory, files, next: steps.join(" && ") };
    } catch (error) {
      throw new ConsoleError("CONSOLE_INIT", `init: ${directory}: ${errorMessageOf(error)}`);
    }
  },
  render: ({ directory, files, next }) =>
    `wrote ${files.join(", ")} in ${escapeControls(directory)}\n` +
    `next, in that directory: ${next}`,
});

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

/** The arguments of `npm install` that complete a package.json which `init` has kept. */
function packagesToAdd(
  directory: string,
  more: Partial<typeof REACT.manifest>,
  dependency: string,
): string[] {
  const names = Object.keys({ ...more.dependencies, ...more.devDependencies });
  if (listedDependency(directory) !== undefined) return names;
  return [...names, `"mesh-30k@${dependency}"`];
}

/** Throws if the directory has files that conflict with the project. */
function assertRoomFor(directory: string, sources: string[]): void {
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
function writeProject(
  directory: string,
  sources: string[],
  dockerfile: string,
  more: Partial<typeof REACT.manifest>,
  dependency: string,
): string[] {
  const manifest = {
    private: true,
    type: "module",
    scripts: {
      start: "node server.js",
      dev: "node --watch server.js",
      test: "node --test",
      ...more.scripts,
    },
    dependencies: { "mesh-30k": dependency, ...more.dependencies },
    devDependencies: more.devDependencies,
  };
  const files = [
    ...[...sources, dockerfile, "starter/AGENTS.md"].map((path) => [
      basename(path),
      readFileSync(packageUrl(`examples/${path}`), "utf8"),
    ]),
    ["package.json", `${JSON.stringify(manifest, null, 2)}\n`],
    [".gitignore", IGNORED],
    [".dockerignore", IGNORED],
  ].filter(([name]) => !existsSync(join(directory, name)));
  for (const [name, content] of files)
    writeFileSync(join(directory, name), content, { flag: "wx" });
  return files.map(([name]) => name);
}
