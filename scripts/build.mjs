// Builds dist/ incrementally: compiles the package and, separately because the browser has different globals, the
// dashboard; meanwhile bundles the package; copies static files; and writes llms-full.txt.
// Exits with the first non-zero exit code.
// Arguments go to the compiler: `--noCheck` skips the type check, which is most of its time.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, cpSync, mkdirSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { buildIfChanged } from "./build-stamp.mjs";
import { writeFullText } from "./llms-full.mjs";

const root = fileURLToPath(new URL("../", import.meta.url));
const compiler = `${root}node_modules/typescript/bin/tsc`;
const flags = process.argv.slice(2);

/** By directory: the files that the package reads at run time, and that the compiler does not copy. */
const STATIC_FILES = {
  "console/dashboard": /\.(html|css|svg)$/,
  "console/grammar": /^(families\.txt|learned\.json\.gz)$/,
};

process.exitCode = await buildIfChanged(root, flags, build);
writeFullText();

async function compile() {
  let exitCode = 0;
  for (const project of ["tsconfig.build.json", "console/dashboard/tsconfig.json"]) {
    const run = spawn(process.execPath, [compiler, "-p", project, ...flags], {
      stdio: "inherit",
      cwd: root,
    });
    const [status] = await once(run, "close");
    exitCode ||= status ?? 1;
  }
  return exitCode;
}

async function build() {
  const compiled = compile();
  // Imported here, so that a build with nothing to do does not load the bundler.
  const { bundle } = await import("./bundle.mjs");
  // Also after a failure, so that the compiler reports its errors and does not outlive the build.
  await bundle(compiled).finally(() => compiled);
  for (const [directory, pattern] of Object.entries(STATIC_FILES)) {
    mkdirSync(`${root}dist/${directory}`, { recursive: true });
    for (const name of readdirSync(root + directory).filter((each) => pattern.test(each)))
      copyFileSync(`${root}${directory}/${name}`, `${root}dist/${directory}/${name}`);
  }
  // Users install the Python client by this path.
  cpSync(`${root}features/client/python`, `${root}client/python`, { recursive: true });
  return compiled;
}
