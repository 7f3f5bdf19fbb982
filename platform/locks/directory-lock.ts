import {
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { MeshError } from "../../api/actor/errors.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { hasSqlite } from "../databases/sqlite.ts";
import { tryKernelLock } from "./kernel-lock.ts";
import { isHolderAlive, type LockHolder, ownLockText, parseLock } from "./lock-holder.ts";

/** What the name of a lock's second file, which the kernel locks, ends in. */
export const KERNEL_LOCK_SUFFIX = ".kernel-lock";
/** The locks that this thread holds, by real path. The garbage collector would release one that nothing refers to. */
const held = new Map<string, FolderLock>();
/** Retries for a lock whose holder has just died. */
const ATTEMPTS = 10;
/** How long the creator of a lock file has to write its process id into it, and the polling interval, ms. */
const EMPTY_MS = 2_000;
const LOOK_MS = 5;

/** A lock on a directory, held while a mesh runs. */
export interface FolderLock {
  release(): void;
}

/**
 * Locks a directory until the lock is released or this process ends. The directory is created when it is missing. Throws
 * MESH_DATA_IN_USE while it is locked, and MESH_DATA_UNWRITABLE when the lock's files cannot be written.
 *
 * The kernel holds the lock. The file at `path` has the holder's process id, because releases up to 0.4.0 know only that.
 */
export function lockFolder(path: string): FolderLock {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const key = join(realpathSync(dirname(path)), basename(path));
  if (held.has(key)) throw inUse(path, readHolder(path));
  const unlock = lockInKernel(key);
  if (unlock === undefined) throw inUse(path, readHolder(path));
  try {
    return hold(key, takePidFile(path), unlock);
  } catch (error) {
    unlock();
    throw error;
  }
}

function lockInKernel(path: string): (() => void) | undefined {
  // Without SQLite no mesh can use the directory, but `keys` and `certs` still work.
  if (!hasSqlite()) return () => {};
  try {
    return tryKernelLock(path + KERNEL_LOCK_SUFFIX);
  } catch (error) {
    throw error instanceof MeshError ? error : unwritable(path + KERNEL_LOCK_SUFFIX, error);
  }
}

/** Returns the open file. One that is empty, garbled or left by a dead process is taken over. */
function takePidFile(path: string): number {
  for (let tries = 0; tries < ATTEMPTS; tries++) {
    const file = tryCreate(path);
    if (file !== undefined) return file;
    const holder = awaitHolder(path);
    if (holder === undefined && !existsSync(path)) continue;
    if (holder !== undefined && isHolderAlive(holder, path)) throw inUse(path, holder);
    takeAway(path, holder);
  }
  throw inUse(path, undefined);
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

/** The file stays open while the lock is held, which distinguishes its holder from a process with the same id. */
function hold(path: string, file: number, unlock: () => void): FolderLock {
  const lock: FolderLock = {
    release() {
      if (held.get(path) !== lock) return;
      held.delete(path);
      // A disk that has become read-only keeps the file, which is stale from now on.
      attempt(() => rmSync(path, { force: true }));
      closeSync(file);
      unlock();
    },
  };
  held.set(path, lock);
  return lock;
}

/** Removes a dead process's lock, but not a new one that another process has created meanwhile. */
function takeAway(path: string, dead: LockHolder | undefined): void {
  const aside = `${path}.${process.pid}`;
  try {
    renameSync(path, aside);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
    throw error;
  }
  const taken = readHolder(aside);
  const isSame = taken?.text === dead?.text && taken?.file.ino === dead?.file.ino;
  if (isSame) rmSync(aside, { force: true });
  else renameSync(aside, path);
}

/** The open lock file; undefined when one exists already. */
function tryCreate(path: string): number | undefined {
  let file: number | undefined;
  try {
    file = openSync(path, "wx", 0o600);
    writeFileSync(file, ownLockText());
    return file;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return undefined;
    if (file !== undefined) {
      closeSync(file);
      rmSync(path, { force: true });
    }
    throw unwritable(path, error);
  }
}

function unwritable(path: string, error: unknown): MeshError {
  return new MeshError(
    "MESH_DATA_UNWRITABLE",
    `dataDir: cannot write ${path} (${(error as Error).message}); ` +
      "free some space on its disk, or check the permissions of the directory",
    { cause: error },
  );
}

/** Waits for an empty lock to be written. It is either being taken right now, or was left by a crash or full disk. */
function awaitHolder(path: string): LockHolder | undefined {
  const never = new Int32Array(new SharedArrayBuffer(4));
  for (let waitedMs = 0; ; waitedMs += LOOK_MS) {
    const holder = readHolder(path);
    if (holder?.text !== "" || waitedMs >= EMPTY_MS) return holder;
    Atomics.wait(never, 0, 0, LOOK_MS);
  }
}

function readHolder(path: string): LockHolder | undefined {
  let file: number | undefined;
  try {
    file = openSync(path, "r");
    return parseLock(readFileSync(file, "utf8"), fstatSync(file));
  } catch {
    return undefined;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

function inUse(path: string, holder: LockHolder | undefined): MeshError {
  let who = "another process, possibly in another container";
  if (holder !== undefined && isHolderAlive(holder, path))
    who = holder.pid === process.pid ? "another mesh in this process" : `process ${holder.pid}`;
  return new MeshError(
    "MESH_DATA_IN_USE",
    `dataDir: ${dirname(path)} is in use by ${who}; stop it, or give this mesh a separate directory`,
  );
}
