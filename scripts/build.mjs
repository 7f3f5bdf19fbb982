// Builds dist/ incrementally: compiles the package and, separately because the browser has different globals, the
// dashboard; copies the dashboard's static files; and trains the plain-language model. Exits with the first non-zero
// exit code.
import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bundle } from "./bundle.mjs";
import { learnWords } from "./learn-words.mjs";

const root = fileURLToPath(new URL("../", import.meta.url));
const compiler = `${root}node_modules/typescript/bin/tsc`;

for (const project of ["tsconfig.build.json", "dashboard/tsconfig.json"]) {
  const run = spawnSync(process.execPath, [compiler, "-p", project], {
    stdio: "inherit",
    cwd: root,
  });
  if (run.status !== 0) process.exitCode ||= run.status ?? 1;
}
await bundle();
for (const name of existsSync(`${root}dist/dashboard`) ? readdirSync(`${root}dashboard`) : []) {
  if (/\.(html|css|svg)$/.test(name)) {
    copyFileSync(`${root}dashboard/${name}`, `${root}dist/dashboard/${name}`);
  }
}
// After type errors, the compiled training code may be missing or wrong.
if (!process.exitCode) await learnWords();
