import {
  closeSync,
  fsyncSync,
  linkSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  unlinkSync,
  writeSync,
} from "node:fs";
import { open } from "node:fs/promises";
import { dirname } from "node:path";

/**
 * Replaces a file atomically, with owner-only permissions. After a crash of the process or machine, the path has either
 * the old or the new contents. Returns when the bytes are on disk.
 */
export function replaceFile(path: string, bytes: Uint8Array): void {
  const part = writePart(path, bytes);
  try {
    renameSync(part, path);
  } catch (error) {
    unlinkSync(part);
    throw error;
  }
  syncDirectory(dirname(path));
}

/** Creates an owner-only file unless it exists. If several processes race, one wins and all see its contents. */
export function makeFile(path: string, bytes: Uint8Array): void {
  const part = writePart(path, bytes);
  try {
    linkSync(part, path);
  } catch (error) {
    // Not every file system supports hard links.
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") renameSync(part, path);
  } finally {
    rmSync(part, { force: true });
  }
  syncDirectory(dirname(path));
}

/** Writes the bytes to a temporary file beside `path`, and returns its name. On a full disk it leaves none. */
function writePart(path: string, bytes: Uint8Array): string {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const part = `${path}.${process.pid}.part`;
  try {
    writeSynced(openSync(part, "w", 0o600), bytes);
  } catch (error) {
    rmSync(part, { force: true });
    throw error;
  }
  return part;
}

/** Syncs a directory, which makes the names of new files durable. */
export function syncDirectory(path: string): void {
  if (!isWindows()) syncOpened(openSync(path, "r"));
}

/** Syncs a file that is not open. */
export function syncFile(path: string): void {
  syncOpened(openSync(path, syncFlags()));
}

/** Like {@link syncDirectory}, but does not block the thread. */
export async function flushDirectory(path: string): Promise<void> {
  if (!isWindows()) await flushFile(path);
}

/** Like {@link syncFile}, but does not block the thread. */
export async function flushFile(path: string): Promise<void> {
  const file = await open(path, syncFlags());
  await file.sync().finally(() => file.close());
}

/** Windows syncs only what is open for writing, and so no directory. */
const isWindows = (): boolean => process.platform === "win32";
const syncFlags = (): string => (isWindows() ? "r+" : "r");

function syncOpened(file: number): void {
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

/** Writes all the bytes to an open file, syncs it and closes it. */
export function writeSynced(file: number, bytes: Uint8Array): void {
  try {
    for (let at = 0; at < bytes.length;) at += writeSync(file, bytes, at);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

/** The text of a file; undefined if it does not exist. Throws other errors of the file system. */
export function readIfPresent(path: string, encoding: BufferEncoding = "utf8"): string | undefined {
  try {
    return readFileSync(path, encoding);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}
