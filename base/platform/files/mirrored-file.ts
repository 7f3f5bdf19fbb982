import {
  mkdir,
  readdir,
  readlink,
  realpath,
  rmdir,
  symlink,
  unlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join, parse, relative, sep } from "node:path";
import { neededBy, packageOf, RESOLVED_BY_NODE } from "./mirror-links.ts";

/**
 * Writes `text` under the new directory `root` so that it resolves the same imports as the module `file`. The
 * directories down to that file are recreated there, and the entries that the module may need are symlinked. Node
 * resolves symlinks before loading, so the module's imports are not loaded twice. Returns the path of
 * the written file.
 */
export async function mirrorFile(root: string, file: string, text: string): Promise<string> {
  await mkdir(root, { recursive: true, mode: 0o700 });
  const isNeeded = neededBy(file, text, await realpath(root));
  let original = parse(file).root;
  let mirror = root;
  for (const step of relative(original, file).split(sep)) {
    await mkdir(mirror, { recursive: true, mode: 0o700 });
    const names = await readdir(original).catch(() => RESOLVED_BY_NODE);
    await Promise.all(
      names
        .filter((name) => name !== step && isNeeded(original, name))
        .map((name) => symlink(join(original, name), join(mirror, name))),
    );
    original = join(original, step);
    mirror = join(mirror, step);
  }
  await endPackages(root);
  await writeFile(mirror, text);
  return mirror;
}

/**
 * Deletes what {@link mirrorFile} has made under `root` for one of `files`. Returns the paths of all other entries, which
 * stay. Rejects with the file system's errors.
 */
export async function removeMirror(root: string, files: readonly string[]): Promise<string[]> {
  const top = parse(files[0] ?? root).root;
  const left: string[] = [];
  const clear = async (directory: string): Promise<void> => {
    const before = left.length;
    const entries = await readdir(directory, { withFileTypes: true });
    await Promise.all(
      entries.map(async (entry) => {
        const path = join(directory, entry.name);
        const original = join(top, relative(root, path));
        if (entry.isDirectory()) return clear(path);
        const isMade = entry.isSymbolicLink()
          ? (await readlink(path)) === original
          : files.includes(original) || path === join(root, "package.json");
        if (isMade) await unlink(path);
        else left.push(path);
      }),
    );
    if (left.length === before) await rmdir(directory);
  };
  await clear(root);
  return left.sort();
}

/** Adds an empty package.json, so that a module without a package does not join one that happens to contain `root`. */
async function endPackages(root: string): Promise<void> {
  if (packageOf(dirname(root)) === undefined) return;
  await writeFile(join(root, "package.json"), "{}", { flag: "wx" }).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code !== "EEXIST") throw error;
    },
  );
}
