/** Chooses what a module's mirror links to. A backup tool may follow the links, so they are as few as will do. */

import { existsSync } from "node:fs";
import { dirname, join, resolve, sep } from "node:path";

/** What Node looks for in every directory above a module. */
export const RESOLVED_BY_NODE: readonly string[] = ["node_modules", "package.json"];

/** The gap between two strings of a list, as in `join(here, "..", "shared")`. */
const STRING_GAP = /["'`]\s*,\s*["'`]/g;
/** A string that begins with a relative path, up to its end, a substitution or a URL's query. */
const RELATIVE_PATH = /(?<=["'`])\.\.?(?:\/[^"'`$?#\n]*|(?=["'`]))/g;
/** An import that the package's `imports` resolve, or a CommonJS module's own place. */
const UNNAMED_PATH = /(?:from|import|require)[\s(]*["'`]#|__dirname|__filename/;

/** The nearest directory at or above this one that has a package.json. */
export function packageOf(directory: string): string | undefined {
  if (existsSync(join(directory, "package.json"))) return directory;
  const above = dirname(directory);
  return above === directory ? undefined : packageOf(above);
}

/**
 * Returns whether the module `file`, whose source is `text`, may need an entry of a directory above it. It may need its
 * whole package, or without one its directory. Beyond that it needs what Node looks for, and what its source names.
 * The entry that leads to the mirror `root` would form a cycle, so it is needed only if the source has its name, or can
 * reach it without one.
 */
export function neededBy(
  file: string,
  text: string,
  root: string,
): (directory: string, name: string) => boolean {
  const here = dirname(file);
  const project = packageOf(here) ?? here;
  const paths = text.replace(STRING_GAP, "/").match(RELATIVE_PATH) ?? [];
  const named = paths.map((path) => resolve(here, path));
  const words = new Set(text.split(/["'`/]/));
  // Such a module can climb without a relative path, as with `dirname(import.meta.dirname)`.
  const knowsItsPlace = text.includes("import.meta");
  const mayComputePaths = knowsItsPlace || UNNAMED_PATH.test(text);
  return (directory, name) => {
    const entry = join(directory, name);
    if (RESOLVED_BY_NODE.includes(name) || named.some((path) => isWithin(path, entry))) return true;
    if (!isWithin(directory, project) && !named.includes(directory))
      return knowsItsPlace && words.has(name);
    if (words.has(name)) return true;
    const isFileSystemRoot = dirname(directory) === directory;
    return !isFileSystemRoot && (mayComputePaths || !isWithin(root, entry));
  };
}

function isWithin(path: string, directory: string): boolean {
  return join(path, sep).startsWith(join(directory, sep));
}
