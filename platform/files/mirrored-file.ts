import { existsSync } from "node:fs";
import { mkdir, readdir, readlink, rmdir, symlink, unlink, writeFile } from "node:fs/promises";
import { dirname, join, parse, relative, sep } from "node:path";

/** The entries that a module may need from a directory that cannot be listed. */
const OF_A_CLOSED_FOLDER = ["node_modules", "package.json"];

/**
 * Writes `text` under the new directory `root` so that it resolves the same imports as the module `file`. The
 * directories down to that file are recreated there, and their other entries are symlinked. Node resolves symlinks
 * before loading, so the module's imports are not loaded twice. Returns the path of the written file.
 */
export async function mirrorFile(root: string, file: string, text: string): Promise<string> {
  let original = parse(file).root;
  let mirror = root;
  for (const step of relative(original, file).split(sep)) {
    await mkdir(mirror, { recursive: true, mode: 0o700 });
    const names = await readdir(original).catch(() => OF_A_CLOSED_FOLDER);
    await Promise.all(
      names
        .filter((name) => name !== step)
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
  if (!isInPackage(dirname(root))) return;
  await writeFile(join(root, "package.json"), "{}", { flag: "wx" }).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code !== "EEXIST") throw error;
    },
  );
}

function isInPackage(folder: string): boolean {
  if (existsSync(join(folder, "package.json"))) return true;
  const above = dirname(folder);
  return above !== folder && isInPackage(above);
}
