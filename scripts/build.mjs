// Builds dist/ incrementally: compiles the package and, separately because the browser has different globals, the
// dashboard; copies the dashboard's static files; writes llms-full.txt; and meanwhile trains the plain-language model.
// Exits with the first non-zero exit code.
// Arguments go to the compiler: `--noCheck` skips the type check, which is most of its time.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, existsSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bundle } from "./bundle.mjs";
import { writeFullText } from "./llms-full.mjs";

const root = fileURLToPath(new URL("../", import.meta.url));
const compiler = `${root}node_modules/typescript/bin/tsc`;

// Training makes millions of short-lived strings, which a larger young generation collects more cheaply.
const training = once(
  spawn(process.execPath, ["--max-semi-space-size=64", `${root}scripts/learn-words.mjs`], {
    stdio: "inherit",
  }),
  "exit",
);

for (const project of ["tsconfig.build.json", "console/dashboard/tsconfig.json"]) {
  const run = spawnSync(process.execPath, [compiler, "-p", project, ...process.argv.slice(2)], {
    stdio: "inherit",
    cwd: root,
  });
  if (run.status !== 0) process.exitCode ||= run.status ?? 1;
}
await bundle();
writeFullText();
for (const name of existsSync(`${root}dist/console/dashboard`)
  ? readdirSync(`${root}console/dashboard`)
  : []) {
  if (/\.(html|css|svg)$/.test(name)) {
    copyFileSync(`${root}console/dashboard/${name}`, `${root}dist/console/dashboard/${name}`);
  }
}
const [status] = await training;
process.exitCode ||= status ?? 1;
