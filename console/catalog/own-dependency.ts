/** What a new project must depend on to get the copy of mesh-30k that is running. */
import { existsSync, readFileSync } from "node:fs";
import { join, relative, resolve, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { packageUrl } from "../../base/platform/package-files.ts";

/** A git or tarball URL, or GitHub's `owner/repository`. Version ranges and tags do not match. */
const REMOTE_SOURCE = /^(?:git[+:@]|https?:|github:|gitlab:|bitbucket:|[\w-][\w.-]*\/)/;

/**
 * The entry for mesh-30k in the package.json of `directory`, or undefined if it has none.
 * Throws a SyntaxError if that file is not JSON.
 */
export function listedDependency(directory: string): string | undefined {
  const path = join(directory, "package.json");
  if (!existsSync(path)) return undefined;
  const { dependencies, devDependencies } = JSON.parse(readFileSync(path, "utf8"));
  return dependencies?.["mesh-30k"] ?? devDependencies?.["mesh-30k"];
}

/**
 * The entry for the package.json of a new project in `directory`: the tarball or the URL that the package at `root` was
 * installed from. Undefined if there is none, as in a clone. It is never a version range, because the package is on no
 * registry, and a package of this name there would be other code.
 */
export function ownDependency(
  directory: string,
  root: string = fileURLToPath(packageUrl("")),
): string | undefined {
  // The first one, because pnpm nests another inside it. `npx` installs into a project in its cache.
  const end = root.indexOf(`${sep}node_modules${sep}`);
  if (end < 0) return undefined;
  const installer = root.slice(0, end + 1);
  const source = listedDependency(installer) ?? "";
  if (!source.startsWith("file:")) return REMOTE_SOURCE.test(source) ? source : undefined;
  const path = source.startsWith("file://")
    ? fileURLToPath(source)
    : resolve(installer, source.slice("file:".length));
  if (!existsSync(path)) return undefined;
  return `file:${relative(directory, path).replaceAll(sep, "/")}`;
}
