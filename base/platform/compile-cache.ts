/**
 * Node's cache of compiled modules. Each thread would otherwise parse megabytes at every start.
 *
 * A cache has the strings of every module that the program loads, private ones too. So it must not be in `node_modules`
 * or in the package, which isolated agents can read.
 */
import { existsSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import * as modules from "node:module";
import { homedir } from "node:os";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { attempt } from "../coordination/primitives/values.ts";
import { runsFromSource } from "./package-files.ts";

/** Most files in the cache. It has one for each path that a thread has loaded, and is emptied beyond this. */
const MAX_FILES = 5_000;
/** The subdirectory that each release of Node makes in a cache. One that a Node before 22.8 has left is named by a hash. */
const RELEASE_DIRECTORY = /^(v\d+\.\d+\.\d+-.+|[0-9a-f]{8})$/;

/** Deno has none of these. */
interface CompileCache {
  enableCompileCache?(directory: string): unknown;
  flushCompileCache?(): void;
  getCompileCacheDir?(): string | undefined;
}

const cache = modules as CompileCache;

/**
 * Caches the modules that this thread loads from now on, unless it has a cache already. Never throws: a start without
 * the cache is only slower. Coverage is less exact with cached code.
 */
export function useCompileCache(): void {
  if (runsFromSource() || process.env.NODE_V8_COVERAGE || process.env.NODE_DISABLE_COMPILE_CACHE)
    return;
  attempt(() => {
    if (cache.getCompileCacheDir?.() === undefined && cache.enableCompileCache && makePrivate())
      cache.enableCompileCache(directory());
  });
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

/** The directories in which this thread, and the threads that it starts, may cache modules. */
export function compileCachesInUse(): string[] {
  const own = cache.getCompileCacheDir?.();
  const inherited = process.env.NODE_COMPILE_CACHE;
  return [...(own ? [dirname(own)] : []), ...(inherited ? [resolve(inherited)] : [])];
}

/**
 * Deletes Node's files in a cache directory. Threads that already use the cache then write no more to it, and those that
 * this thread starts later do not get it. Throws if a file cannot be deleted.
 */
export function emptyCompileCache(path: string): void {
  const inherited = process.env.NODE_COMPILE_CACHE;
  if (inherited && resolve(inherited) === path) delete process.env.NODE_COMPILE_CACHE;
  if (!existsSync(path)) return;
  for (const name of readdirSync(path).filter((each) => RELEASE_DIRECTORY.test(each)))
    rmSync(join(path, name), { recursive: true, force: true, maxRetries: 3 });
}

/**
 * Creates the cache's directory, and says whether only this user can use it. The cache is executable, so in Node's
 * default directory another user could plant code. Under `sudo`, the home directory may be another user's.
 */
function makePrivate(): boolean {
  const isOwn = (path: string): boolean => statSync(path).uid === process.getuid?.();
  const caches = cacheHome();
  if (!isOwn(existsSync(caches) ? caches : dirname(caches))) return false;
  mkdirSync(directory(), { recursive: true, mode: 0o700 });
  return isOwn(directory()) && (statSync(directory()).mode & 0o077) === 0;
}

function cacheHome(): string {
  const named = process.env.XDG_CACHE_HOME ?? "";
  return isAbsolute(named) ? named : join(homedir(), ".cache");
}

function directory(): string {
  return join(cacheHome(), "mesh-30k", "compile-cache");
}
