/** Lists of bytes that are too large for memory. They are arrays, whose items are read from an open file at each access. */

import { randomUUID } from "node:crypto";
import { close, readSync } from "node:fs";
import { join } from "node:path";
import { attempt } from "../../coordination/primitives/values.ts";
import { createScratchFile } from "./scratch-file.ts";

/** Where a chunk is in a file, bytes. */
export interface FileRange {
  readonly at: number;
  readonly length: number;
}

/** Up to this many bytes, a list is better kept in memory. */
export const IN_MEMORY_BYTES: number = 8 * 1024 * 1024;

/** The descriptor of each list whose file is open. */
const files = new WeakMap<readonly Uint8Array[], number>();
const unused = new FinalizationRegistry<number>(closeInBackground);

/** Opens a private file that has no name, and so disappears when it is closed. Undefined if the directory takes none. */
export function openUnnamedFile(directory: string): number | undefined {
  return attempt(() => createScratchFile(join(directory, `${randomUUID()}.part`), "wx+"));
}

/**
 * Closes a file that is no longer needed, on another thread. Closing a file without a name frees its space, which takes
 * most of a second for each gigabyte.
 */
export function closeInBackground(fd: number): void {
  // An error could only concern data that will not be read.
  close(fd, () => {});
}

/**
 * A list of these chunks. It takes over the file `fd`, and closes it when the list is collected. Reading an item throws if the file
 * cannot be read, or has become shorter.
 */
export function fileChunks(
  fd: number,
  parts: readonly (Uint8Array | FileRange)[],
): readonly Uint8Array[] {
  const chunks: Uint8Array[] = [];
  for (const [i, part] of parts.entries()) {
    if (part instanceof Uint8Array) chunks[i] = part;
    else
      Object.defineProperty(chunks, i, {
        enumerable: true,
        get: () => readRange(files.get(chunks) ?? -1, part),
      });
  }
  files.set(chunks, fd);
  unused.register(chunks, fd, chunks);
  if (parts.every((part) => part instanceof Uint8Array)) closeChunks(chunks);
  return chunks;
}

/** Closes the file of a list that will not be read again, if it has one. */
export function closeChunks(chunks: readonly Uint8Array[] = []): void {
  const fd = files.get(chunks);
  files.delete(chunks);
  if (unused.unregister(chunks)) closeInBackground(fd as number);
}

/** Reads a range of a file. Throws if the file ends before it does. */
export function readRange(fd: number, { at, length }: FileRange): Buffer {
  const bytes = Buffer.allocUnsafeSlow(length);
  if (readSync(fd, bytes, 0, length, at) === length) return bytes;
  throw new Error(`a file that is in use has become shorter than ${at + length} bytes`);
}
