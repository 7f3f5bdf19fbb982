/** Node's cache of compiled modules, from Node 22 on. Each thread would otherwise parse megabytes at every start. */
import { readdirSync, rmSync, statSync } from "node:fs";
import * as modules from "node:module";
import { fileURLToPath } from "node:url";
import { attempt } from "../coordination/primitives/values.ts";
import { packageUrl, runsFromSource } from "./package-files.ts";

/** Most files in the cache. It has one for each path that a thread has loaded, and is emptied beyond this. */
const MAX_FILES = 5_000;

interface CompileCache {
  enableCompileCache?(directory: string): unknown;
  flushCompileCache?(): void;
}

const cache = modules as CompileCache;

/**
 * Caches the modules that this thread loads from now on, unless it has a cache already. Never throws: a start without
 * the cache is only slower.
 *
 * The cache is executable, so it is kept in the package, and only by the package's owner. In Node's default directory,
 * another user could plant code. Coverage is less exact with cached code.
 */
export function useCompileCache(): void {
  if (runsFromSource() || process.env.NODE_V8_COVERAGE) return;
  const owner = attempt(() => statSync(packageUrl("dist/chunks")).uid);
  if (owner === process.getuid?.()) cache.enableCompileCache?.(directory());
}

/** Writes what this thread has compiled so far, which Node otherwise does only at a graceful exit. */
export function saveCompileCache(): void {
  cache.flushCompileCache?.();
}

/** Empties a cache that has outgrown its limit. Never throws. */
export function limitCompileCache(): void {
  attempt(() => {
    if (readdirSync(directory(), { recursive: true }).length > MAX_FILES)
      rmSync(directory(), { recursive: true });
  });
}

/** A build or an upgrade of the package deletes it. */
function directory(): string {
  return fileURLToPath(packageUrl("dist/chunks/compile-cache"));
}
