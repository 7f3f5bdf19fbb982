import {
  mkdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { MeshError } from "../../api/actor/errors.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { tryKernelLock } from "./kernel-lock.ts";

/** What the name of a lock's second file, which the kernel locks, ends in. */
export const KERNEL_LOCK_SUFFIX = ".kernel-lock";
/** The locks that this thread holds, by real path. The garbage collector would release one that nothing refers to. */
const held = new Map<string, FolderLock>();

/** A lock on a directory, held while a mesh runs. */
export interface FolderLock {
  release(): void;
}

/**
 * Locks a directory until the lock is released or this process ends. The directory is created when it is missing. Throws
 * MESH_DATA_IN_USE while it is locked, and MESH_DATA_UNWRITABLE when it or the lock's files cannot be written.
 *
 * The kernel holds the lock. The file at `path` names the holder, for the error of the next process.
 */
export function lockFolder(path: string): FolderLock {
  createFolder(dirname(path));
  const key = join(realpathSync(dirname(path)), basename(path));
  const unlock = held.has(key) ? undefined : lockInKernel(key);
  if (unlock === undefined) throw inUse(path);
  try {
    writeHolder(path);
  } catch (error) {
    unlock();
    throw error;
  }
  return hold(key, unlock);
}

function createFolder(folder: string): void {
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
  } catch (error) {
    throw new MeshError(
      "MESH_DATA_UNWRITABLE",
      `dataDir: cannot create the directory ${folder} (${(error as Error).message}); ` +
        "choose a path that is not a file, in a directory that this user may write to",
      { cause: error },
    );
  }
}

function lockInKernel(path: string): (() => void) | undefined {
  try {
    return tryKernelLock(path + KERNEL_LOCK_SUFFIX);
  } catch (error) {
    throw unwritable(path + KERNEL_LOCK_SUFFIX, error);
  }
}

function writeHolder(path: string): void {
  try {
    rmSync(path, { force: true });
    writeFileSync(path, `${process.pid} ${pidNamespace()}\n`, { flag: "wx", mode: 0o600 });
  } catch (error) {
    attempt(() => rmSync(path, { force: true }));
    throw unwritable(path, error);
  }
}

/** Runs `act` under the lock, which is held until a promise that it returns has settled. Throws like {@link lockFolder}. */
export function whileLocked<T>(path: string, act: () => T): T {
  const { release } = lockFolder(path);
  let result: T | undefined;
  try {
    result = act();
    return result instanceof Promise ? (result.finally(release) as T) : result;
  } finally {
    if (!(result instanceof Promise)) release();
  }
}

function hold(path: string, unlock: () => void): FolderLock {
  const lock: FolderLock = {
    release() {
      if (held.get(path) !== lock) return;
      held.delete(path);
      // A disk that has become read-only keeps the file, which is stale from now on.
      attempt(() => rmSync(path, { force: true }));
      unlock();
    },
  };
  held.set(path, lock);
  return lock;
}

function unwritable(path: string, error: unknown): MeshError {
  return new MeshError(
    "MESH_DATA_UNWRITABLE",
    `dataDir: cannot write ${path} (${(error as Error).message}); ` +
      "free some space on its disk, or check the permissions of the directory",
    { cause: error },
  );
}

/** A process id means something only within its namespace, and each container has its own. Empty except on Linux. */
function pidNamespace(): string {
  return attempt(() => readlinkSync("/proc/self/ns/pid"), "");
}

function describeHolder(path: string): string {
  const text = attempt(() => readFileSync(path, "utf8"), "");
  const [, pid, namespace] = /^(\d+) (\S*)\n$/.exec(text) ?? [];
  if (namespace !== pidNamespace()) return "another process, possibly in another container";
  return Number(pid) === process.pid ? "another mesh in this process" : `process ${pid}`;
}

function inUse(path: string): MeshError {
  const text = `dataDir: ${dirname(path)} is in use by ${describeHolder(path)}; stop it, or give this mesh a separate directory`;
  return new MeshError("MESH_DATA_IN_USE", text);
}
