// npm runs `prepare` for `npm ci --omit=dev` too, where there is no compiler: that install must not fail.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../", import.meta.url));
const compiler = `${root}node_modules/typescript/bin/tsc`;

// npm 10 runs `prepare` even for `npm pack --ignore-scripts`, with which `init` packs the build that is running.
const isWanted = process.env.npm_config_ignore_scripts !== "true";

// Without the public entry point there is no package to build.
if (isWanted && existsSync(compiler) && existsSync(`${root}index.ts`)) {
  console.error("Compiling and bundling mesh-30k");
  const build = spawnSync(process.execPath, [`${root}scripts/build.mjs`, "--noCheck"], {
    stdio: "inherit",
    cwd: root,
  });
  process.exitCode = build.status ?? 1;
}
