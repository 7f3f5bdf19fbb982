/** Gives a new project the copy of mesh-30k that is running, without a registry or a network. */
import { spawnSync } from "node:child_process";
import { lstatSync, mkdirSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { packageUrl } from "../../base/platform/package-files.ts";
import { packageVersion } from "../../base/platform/version.ts";

const IS_WINDOWS = process.platform === "win32";

/**
 * Packs the package into `directory`, and returns the tarball's name. A project that depends on this file can be
 * committed, moved or built into an image, unlike one that depends on the path of a clone. Throws if npm fails.
 */
export function packInto(directory: string, env: NodeJS.ProcessEnv): string {
  const root = ownRoot();
  // Without scripts, because `prepack` deletes the build that is running.
  const packed = spawnSync("npm", ["pack", "--ignore-scripts", "--offline", "--loglevel=error"], {
    cwd: root,
    // A variable needs no quoting for the shell, which npm requires on Windows.
    env: { ...env, npm_config_pack_destination: directory, npm_config_update_notifier: "false" },
    shell: IS_WINDOWS,
    encoding: "utf8",
  });
  if (packed.status !== 0) {
    const reason = packed.error?.message ?? packed.stderr.trim();
    throw new Error(
      `npm pack failed in ${root} (${reason}); check that npm is on the PATH and runs`,
    );
  }
  return `mesh-30k-${packageVersion()}.tgz`;
}

/**
 * Links the package and its command into the `node_modules` of `directory`, so that the project runs before its first
 * `npm install`, which replaces the links. A package that is already there is kept.
 */
export function linkInto(directory: string): void {
  const modules = join(directory, "node_modules");
  if (isTaken(join(modules, "mesh-30k"))) return;
  mkdirSync(join(modules, ".bin"), { recursive: true });
  symlinkSync(ownRoot(), join(modules, "mesh-30k"), "junction");
  // Without the command, `npx mesh-30k` would ask the registry. On Windows, only npm can write it.
  const command = join(modules, ".bin", "mesh-30k");
  if (!IS_WINDOWS && !isTaken(command)) symlinkSync("../mesh-30k/runtime/index.js", command);
}

/** The directory of the package that is running. */
export function ownRoot(): string {
  return resolve(fileURLToPath(packageUrl("")));
}

/** Unlike `existsSync`, this is also true for a broken link. */
function isTaken(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}
