/**
 * Fills a new or empty data directory through a temporary one, so that it never has a state without its other files.
 * A new directory appears by a rename. One that exists is filled from inside, because it may be a volume or a link.
 */
import {
  constants,
  existsSync,
  lstatSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
} from "node:fs";
import { access, mkdir, readdir, rename, rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { removeAbandonedParts } from "../../../platform/files/abandoned-parts.ts";
import { flushDirectory, syncDirectory } from "../../../platform/files/atomic-write.ts";
import { JOURNAL_LOCK, RESTORE_PART } from "../../../platform/files/data-paths.ts";
import { lockFolder } from "../../../platform/files/directory-lock.ts";
import { makeFolder } from "../../../platform/files/make-directory.ts";
import { ConsoleError, errorMessageOf } from "../../terminal/exit.ts";

/** Entries that are no data. A new ext4 volume has `lost+found`. */
const IGNORED: ReadonlySet<string> = new Set(["lost+found", JOURNAL_LOCK, RESTORE_PART]);
/** A copy that is under way may still add a file, which takes a retry. */
const REMOVE_ALL = { recursive: true, force: true, maxRetries: 3 } as const;

/** What {@link fillDirectory} puts into a data directory. */
export interface Filling {
  /** Writes synced files into the temporary directory. */
  write(part: string): Promise<void>;
  /** The entry that arrives after all others. */
  readonly last: string;
  /** Until disposal, calls `cleanUp` before the process ends. */
  readonly beforeEnd?: ((cleanUp: () => void) => Disposable) | undefined;
}

/** For errors: the command that fills a directory, and its flag that names the directory. */
export interface TargetUse {
  readonly command: string;
  readonly flag: string;
}

/** Rejects with CONSOLE_DATA_USED unless `data` is absent or empty, and can be written. */
export async function checkTarget(data: string, use?: TargetUse): Promise<void> {
  await checkUnused(data, use);
  let nearest = data;
  while (lstatSync(nearest, { throwIfNoEntry: false }) === undefined) nearest = dirname(nearest);
  if (!existsSync(nearest))
    throw unusable(data, `leads nowhere (${nearest} is a broken link)`, use);
  await access(nearest, constants.W_OK).catch((error: unknown) => {
    throw unusable(data, `cannot be written (${errorMessageOf(error)})`, use);
  });
}

/** Rejects with CONSOLE_DATA_USED if something else fills `data` meanwhile, and MESH_DATA_IN_USE if it is locked. */
export function fillDirectory(data: string, filling: Filling): Promise<void> {
  return existsSync(data) ? fillFromInside(data, filling) : createByRename(data, filling);
}

async function fillFromInside(data: string, { write, last, beforeEnd }: Filling): Promise<void> {
  const part = join(data, RESTORE_PART);
  // Keeps out a mesh and other restores, so a temporary directory that is there has been abandoned.
  const lock = lockFolder(join(data, JOURNAL_LOCK));
  using _ = beforeEnd?.(() => {
    rmSync(part, REMOVE_ALL);
    lock.release();
  });
  try {
    await rm(part, REMOVE_ALL);
    await mkdir(part, { mode: 0o700 });
    await write(part);
    await checkUnused(data);
  } catch (error) {
    await rm(part, REMOVE_ALL).finally(lock.release);
    throw error;
  }
  // Synchronous, so that no signal is handled halfway. After a failure, `part` stays to mark the directory as unfinished.
  try {
    for (const name of readdirSync(part))
      if (name !== last) renameSync(join(part, name), join(data, name));
    syncDirectory(data);
    renameSync(join(part, last), join(data, last));
    rmdirSync(part);
    syncDirectory(data);
  } finally {
    lock.release();
  }
}

async function createByRename(data: string, { write, beforeEnd }: Filling): Promise<void> {
  const part = `${data}.${process.pid}.part`;
  using _ = beforeEnd?.(() => rmSync(part, REMOVE_ALL));
  await makeFolder(dirname(data));
  // Only a clean-up, so a parent that cannot be listed does not stop the restore.
  await removeAbandonedParts(dirname(data), basename(data), { recursive: true }).catch(() => {});
  await mkdir(part, { mode: 0o700 });
  try {
    await write(part);
    await flushDirectory(part);
    // `rename` replaces an empty directory and fails on any other.
    await rename(part, data).catch(async (error: unknown) => {
      await checkUnused(data);
      throw error;
    });
    await flushDirectory(dirname(data));
  } catch (error) {
    await rm(part, REMOVE_ALL);
    throw error;
  }
}

async function checkUnused(data: string, use?: TargetUse): Promise<void> {
  const names = await readdir(data).catch((error: NodeJS.ErrnoException): string[] => {
    if (error.code === "ENOENT") return [];
    throw unusable(data, `cannot be listed (${errorMessageOf(error)})`, use);
  });
  const first = names.find((name) => !IGNORED.has(name));
  if (first === undefined) return;
  const unfinished = names.includes(RESTORE_PART) ? ", and a restore there has not finished" : "";
  throw unusable(data, `is in use (it has ${first}${unfinished})`, use);
}

function unusable(
  data: string,
  problem: string,
  { command, flag }: TargetUse = { command: "restore", flag: "--data" },
): ConsoleError {
  const message = `${command}: ${data} ${problem}: expected an empty or a new directory (${flag})`;
  return new ConsoleError("CONSOLE_DATA_USED", message);
}
