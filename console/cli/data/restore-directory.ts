/**
 * Fills a new or empty data directory through a temporary one inside it, because the data directory may be a volume or a
 * link. No mesh starts there until the temporary directory is gone.
 */

import {
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
} from "node:fs";
import { access, readdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import {
  readIfPresent,
  replaceFile,
  syncDirectory,
} from "../../../base/platform/files/atomic-write.ts";
import { JOURNAL_LOCK, RESTORE_PART } from "../../../base/platform/files/data-paths.ts";
import { makeFolder } from "../../../base/platform/files/make-directory.ts";
import { KERNEL_LOCK_SUFFIX, lockFolder } from "../../../base/platform/locks/directory-lock.ts";
import { JOURNAL_DIRECTORY } from "../../../storage/journal/journal-files.ts";
import { ConsoleError, errorMessageOf } from "../../terminal/exit.ts";

/** Entries that are no data. A new ext4 volume has `lost+found`. */
const IGNORED: ReadonlySet<string> = new Set([
  "lost+found",
  JOURNAL_LOCK,
  JOURNAL_LOCK + KERNEL_LOCK_SUFFIX,
  RESTORE_PART,
]);
/** In the temporary directory: the names of the entries that are being moved out of it, one on each line. */
const MOVING = "moving.txt";
/** A copy that is under way may still add a file, which takes a retry. */
const REMOVE_ALL = { recursive: true, force: true, maxRetries: 3 } as const;

/** What {@link fillDirectory} puts into a data directory. */
export interface Filling {
  /** Writes synced files into the temporary directory. */
  write(part: string): Promise<void>;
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
export async function fillDirectory(data: string, { write, beforeEnd }: Filling): Promise<void> {
  const part = join(data, RESTORE_PART);
  const isNew = !existsSync(data);
  await makeFolder(dirname(data));
  // Keeps out a mesh and other restores, so a temporary directory that is there has been abandoned.
  const lock = lockFolder(join(data, JOURNAL_LOCK));
  const wasUnfinished = existsSync(part);
  function undo(): void {
    if (!wasUnfinished) rmSync(part, REMOVE_ALL);
    lock.release();
    // This fails, as it should, if something else has filled the directory meanwhile.
    if (isNew) attempt(() => rmdirSync(data));
  }
  function empty(): void {
    for (const name of readdirSync(part)) rmSync(join(part, name), REMOVE_ALL);
  }
  // An interrupted command reports no failure, and its owner may start the app next. The mark refuses that start.
  using _ = beforeEnd?.(() => {
    if (!wasUnfinished) attempt(empty);
    lock.release();
  });
  try {
    mkdirSync(part, { recursive: true, mode: 0o700 });
    for (const name of leftoversIn(data)) rmSync(join(data, name), REMOVE_ALL);
    empty();
    syncDirectory(data);
    if (isNew) syncDirectory(dirname(data));
    await write(part);
    await checkUnused(data);
  } catch (error) {
    undo();
    throw error;
  }
  try {
    moveEntries(part, data);
  } finally {
    lock.release();
  }
}

/** Synchronous, so that no signal is handled halfway. After a failure, `part` stays to mark the directory as unfinished. */
function moveEntries(part: string, data: string): void {
  const names = readdirSync(part).filter((name) => name !== JOURNAL_DIRECTORY);
  replaceFile(join(part, MOVING), Buffer.from(names.join("\n")));
  for (const name of names) renameSync(join(part, name), join(data, name));
  syncDirectory(data);
  // A journal arrives last, because a directory that has one counts as complete.
  if (existsSync(join(part, JOURNAL_DIRECTORY)))
    renameSync(join(part, JOURNAL_DIRECTORY), join(data, JOURNAL_DIRECTORY));
  // One rename ends both the list and the mark.
  renameSync(part, `${part}.done`);
  rmSync(`${part}.done`, REMOVE_ALL);
  syncDirectory(data);
}

/** The entries that a killed restore has moved into `data`. None once a mesh has used them. */
function leftoversIn(data: string): string[] {
  const moving = readIfPresent(join(data, RESTORE_PART, MOVING))?.split("\n");
  if (moving === undefined || existsSync(join(data, JOURNAL_DIRECTORY))) return [];
  return readdirSync(data).filter((name) => moving.includes(name));
}

async function checkUnused(data: string, use?: TargetUse): Promise<void> {
  const names = await readdir(data).catch((error: NodeJS.ErrnoException): string[] => {
    if (error.code === "ENOENT") return [];
    throw unusable(data, `cannot be listed (${errorMessageOf(error)})`, use);
  });
  const leftovers = leftoversIn(data);
  const first = names.find((name) => !IGNORED.has(name) && !leftovers.includes(name));
  if (first === undefined) return;
  const unfinished = names.includes(RESTORE_PART) ? ", and a restore there has not finished" : "";
  throw unusable(data, `is not empty (it has ${first}${unfinished})`, use);
}

function unusable(
  data: string,
  problem: string,
  { command, flag }: TargetUse = { command: "restore", flag: "--data" },
): ConsoleError {
  const message = `${command}: ${data} ${problem}: expected an empty or a new directory (${flag})`;
  return new ConsoleError("CONSOLE_DATA_USED", message);
}
