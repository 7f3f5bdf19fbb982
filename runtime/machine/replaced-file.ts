import {
  closeSync,
  fsyncSync,
  linkSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  unlinkSync,
  writeSync,
} from "node:fs";
import { dirname } from "node:path";

/**
 * Puts bytes in a file's place, for its owner alone, so that whenever this process or its machine ends, the path names
 * the old ones or the new. Returns when they are on disk.
 */
export function replaceFile(path: string, bytes: Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const part = writePart(path, bytes);
  try {
    renameSync(part, path);
  } catch (error) {
    unlinkSync(part);
    throw error;
  }
  syncFolder(dirname(path));
}

/** Makes a file where there is none, for its owner alone. Of several who do so at once one succeeds, for all. */
export function makeFile(path: string, bytes: Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const part = writePart(path, bytes);
  try {
    linkSync(part, path);
  } catch (error) {
    // Not every disk has links.
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") renameSync(part, path);
  } finally {
    rmSync(part, { force: true });
  }
  syncFolder(dirname(path));
}

/** Writes the bytes to a temporary file beside `path`, and returns its name. On a full disk it leaves none. */
function writePart(path: string, bytes: Uint8Array): string {
  const part = `${path}.${process.pid}.part`;
  try {
    writeSynced(openSync(part, "w", 0o600), bytes);
  } catch (error) {
    rmSync(part, { force: true });
    throw error;
  }
  return part;
}

/** Makes the names of new files last. */
export function syncFolder(path: string): void {
  const folder = openSync(path, "r");
  try {
    fsyncSync(folder);
  } finally {
    closeSync(folder);
  }
}

/** Writes all of them to an open file, and closes it. */
export function writeSynced(file: number, bytes: Uint8Array): void {
  try {
    for (let at = 0; at < bytes.length; ) at += writeSync(file, bytes, at);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}
