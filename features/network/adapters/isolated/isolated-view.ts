// Computes the files that an untrusted process can see: its module and dependencies, minus any private files among
// them.

import { existsSync, lstatSync, readdirSync, realpathSync } from "node:fs";
import { basename, dirname, join, resolve, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { InvalidOptionError } from "../../../../base/api/actor/errors.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import { compileCachesInUse } from "../../../../base/platform/compile-cache.ts";
import { packageUrl, runsFromSource } from "../../../../base/platform/package-files.ts";

/** The visible and hidden paths of an isolated process. */
export interface View {
  /** Working directory. */
  readonly cwd: string;
  /** Readable paths, including their contents. */
  readonly shown: readonly string[];
  /** Paths inside `shown` that are hidden. */
  readonly hidden: readonly string[];
  /** Compile caches inside `shown`, which have the strings of the program's private modules. */
  readonly caches: readonly string[];
}

const OPEN_MODULE =
  "a world-readable module (chmod go+r): owner-only files are hidden from isolated agents";
/** Maximum number of entries scanned under one directory. */
const MAX_ENTRIES = 100_000;
const OWN_FOLDER = `a dedicated directory of at most ${MAX_ENTRIES} files, for the module and in \`read\``;

/** Computes a module's view. `read` lists extra readable paths; `dataDir` is the mesh's data directory. */
export function viewOf(module: string, read: readonly string[], dataDir: string | undefined): View {
  const packageRoot = resolve(fileURLToPath(packageUrl("")));
  const program = runsFromSource()
    ? [packageRoot]
    : [join(packageRoot, "dist"), join(packageRoot, "package.json")];
  const file = module.startsWith("file:") ? fileURLToPath(module) : undefined;
  const own = file === undefined ? [] : [dirname(file)];
  const loose = [...own, ...read.map((path) => resolve(path))].flatMap(bothEnds);
  const secrets = loose.flatMap(secretsIn);
  if (dataDir && loose.some((folder) => isWithin(dataDir, folder))) secrets.push(dataDir);
  const hidden = outermost(secrets);
  if (file !== undefined && hidden.some((path) => path === file || isWithin(file, path)))
    throw new InvalidOptionError("agent.module", file, OPEN_MODULE);
  const shown = [...program, ...loose, ...[packageRoot, ...own].flatMap(packagePaths)];
  return { cwd: own[0] ?? packageRoot, shown: outermost(shown), hidden, caches: cachesIn(shown) };
}

/** Where programs commonly point `NODE_COMPILE_CACHE`, below `node_modules`. */
const PACKAGE_CACHE = join(".cache", "node");

function cachesIn(shown: readonly string[]): string[] {
  const inPackages = shown
    .filter((path) => basename(path) === "node_modules")
    .map((path) => join(path, PACKAGE_CACHE));
  const isShown = (path: string): boolean =>
    shown.some((folder) => path === folder || isWithin(path, folder));
  const inUse = compileCachesInUse().filter((path) => bothEnds(path).some(isShown));
  return [...new Set([...inPackages, ...inUse])];
}

/** Finds owner-only entries and special files under a directory: keys, tokens, data directories and sockets. */
function secretsIn(folder: string): string[] {
  const found: string[] = [];
  const folders = [folder];
  let entries = 0;
  if (folder === "/") throw new InvalidOptionError("agent.module", folder, OWN_FOLDER);
  while (folders.length > 0) {
    const at = folders.pop() as string;
    // It may be no directory, or unreadable for this process too.
    for (const name of attempt(() => readdirSync(at), [])) {
      if (++entries > MAX_ENTRIES) throw new InvalidOptionError("agent.module", folder, OWN_FOLDER);
      const path = join(at, name);
      const stats = lstatSync(path, { throwIfNoEntry: false });
      // A symlink's target is visible only if its own location is.
      if (stats === undefined || stats.isSymbolicLink()) continue;
      const isPlain = stats.isFile() || stats.isDirectory();
      if (!isPlain || (stats.mode & 0o077) === 0) found.push(path);
      else if (stats.isDirectory() && name !== "node_modules") folders.push(path);
    }
  }
  return found;
}

/** A path and, if it exists, its real path. */
function bothEnds(path: string): string[] {
  return existsSync(path) ? [path, realpathSync(path)] : [path];
}

/** The `node_modules` directories above a directory, and the nearest `package.json`, which sets the module type. */
function packagePaths(folder: string): string[] {
  const found: string[] = [];
  let kind: string | undefined;
  for (let at = resolve(folder); ; at = dirname(at)) {
    const packages = join(at, "node_modules");
    if (existsSync(packages)) found.push(...bothEnds(packages));
    const description = join(at, "package.json");
    if (kind === undefined && existsSync(description)) kind = description;
    if (at === dirname(at)) return kind === undefined ? found : [...found, kind];
  }
}

/** Sorts the paths and removes those nested inside another. */
export function outermost(paths: readonly string[]): string[] {
  const all = [...new Set(paths)].sort();
  return all.filter((path) => !all.some((folder) => isWithin(path, folder)));
}

function isWithin(path: string, folder: string): boolean {
  return path.startsWith(folder.endsWith(sep) ? folder : `${folder}${sep}`);
}
