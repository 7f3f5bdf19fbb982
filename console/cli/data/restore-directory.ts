/** Fills a new or empty data directory through a temporary one, so that it never has a state without its other files. */
import { existsSync } from "node:fs";
import { mkdir, readdir, rename, rm, rmdir } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { isAbandonedPart, removeAbandonedParts } from "../../../platform/files/abandoned-parts.ts";
import { flushDirectory } from "../../../platform/files/atomic-write.ts";
import { makeFolder } from "../../../platform/files/make-directory.ts";
import { ConsoleError, errorMessageOf } from "../../terminal/exit.ts";

/** The name of the temporary directory inside a data directory, before its `.PID.part`. */
const INSIDE = "restore";
/** A new ext4 volume has this. */
const LOST_AND_FOUND = "lost+found";

/**
 * The temporary directory in which this process would restore `data` now. It is inside a directory that exists, because
 * that may be a volume or a link, which a rename cannot replace.
 */
export function restorePartOf(data: string): string {
  return `${existsSync(data) ? join(data, INSIDE) : data}.${process.pid}.part`;
}

/** Rejects with CONSOLE_DATA_USED unless `data` is absent, or has only `part` and what killed restores have left. */
export async function checkUnused(data: string, part?: string): Promise<void> {
  let problem: string;
  try {
    const names = await readdir(data);
    const first = names.find(
      (name) =>
        name !== LOST_AND_FOUND && join(data, name) !== part && !isAbandonedPart(name, INSIDE),
    );
    if (first === undefined) return;
    problem = `is in use (it has ${first})`;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
    problem = `cannot be listed (${errorMessageOf(error)})`;
  }
  const message = `restore: ${data} ${problem}: expected an empty or a new directory (--data)`;
  throw new ConsoleError("CONSOLE_DATA_USED", message);
}

/**
 * Has `write` fill the temporary directory `part` with synced files, and moves them to `data`; the entry named `last`
 * arrives after all others. Rejects with CONSOLE_DATA_USED if something else fills `data` meanwhile.
 */
export async function fillDirectory(
  { data, part, last }: { readonly data: string; readonly part: string; readonly last: string },
  write: () => Promise<void>,
): Promise<void> {
  await makeFolder(dirname(part));
  // Only a clean-up, so a directory that cannot be listed does not stop the restore.
  for (const path of [data, join(data, INSIDE)])
    await removeAbandonedParts(dirname(path), basename(path), { recursive: true }).catch(() => {});
  await mkdir(part, { mode: 0o700 });
  try {
    await write();
    await flushDirectory(part);
    await checkUnused(data, part);
    if (dirname(part) === data) await moveUp(part, last);
    else await moveBeside(part, data);
  } catch (error) {
    await rm(part, { recursive: true, force: true });
    throw error;
  }
}

async function moveUp(part: string, last: string): Promise<void> {
  const data = dirname(part);
  for (const name of await readdir(part))
    if (name !== last) await rename(join(part, name), join(data, name));
  await flushDirectory(data);
  await rename(join(part, last), join(data, last));
  await rmdir(part);
  await flushDirectory(data);
}

async function moveBeside(part: string, data: string): Promise<void> {
  // `rename` replaces an empty directory and fails on any other.
  await rename(part, data).catch(async (error: unknown) => {
    await checkUnused(data);
    throw error;
  });
  await flushDirectory(dirname(data));
}
