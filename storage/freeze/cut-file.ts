import { createHash } from "node:crypto";
import { closeSync, constants, fstatSync, openSync, read } from "node:fs";
import { open, rename, stat, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { type Cut, CutError } from "../../base/api/mesh/cut.ts";
import { removeAbandonedParts } from "../../base/platform/files/abandoned-parts.ts";
import { flushDirectory } from "../../base/platform/files/atomic-write.ts";
import {
  closeChunks,
  fileChunks,
  IN_MEMORY_BYTES,
  readRange,
} from "../../base/platform/files/file-chunks.ts";
import { makeFolder } from "../../base/platform/files/make-directory.ts";
import { turnOfEventLoop } from "../../base/platform/scheduler.ts";
import {
  decodeCut,
  encodeCut,
  isCut,
  MAX_CUT_BYTES,
  type StoredSection,
  storedOffset,
  TABLE_END,
} from "./cut-codec.ts";

/** Windows has neither such pipes nor O_NONBLOCK. */
const { O_RDONLY, O_NONBLOCK = 0 } = constants;
/** Stored agents that stay in the file are read in chunks of this size, bytes. */
const CHUNK_BYTES = 1024 * 1024;
/** Stored bytes between two syncs. One sync of the whole file would hold up the journal's. */
const SYNC_BYTES = 16 * 1024 * 1024;
/** Stored bytes between two reports of progress. */
const PROGRESS_BYTES = 128 * 1024 * 1024;

/** The path of a frozen file in a data directory, named after the time of the freeze. */
export function frozenFile(dataDir: string, takenMs: number): string {
  // Not every file system allows colons in names.
  const name = new Date(takenMs).toISOString().replaceAll(":", "-");
  return join(dataDir, "frozen", `${name}.mesh`);
}

/** Throws CutError if the path holds anything other than a frozen mesh, since writing would destroy it. */
export async function assertReplaceable(path: string): Promise<void> {
  const found = await stat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT" && error.code !== "ENOTDIR") throw error;
  });
  if (found === undefined || (found.isFile() && found.size === 0)) return;
  const isOurs = found.isFile() && isCut(await beginningOf(path));
  if (!isOurs)
    throw new CutError(path, "expected a new file or a frozen mesh, found something else");
}

async function beginningOf(path: string): Promise<Uint8Array> {
  const file = await open(path, "r");
  const { buffer, bytesRead } = await file.read(Buffer.alloc(64)).finally(() => file.close());
  return buffer.subarray(0, bytesRead);
}

/**
 * Writes a cut atomically (temporary file, sync, rename), so that after a crash the path has either its old contents or
 * the whole cut. Returns the length in bytes. `onProgress` is called after every 128 MiB of stored agents.
 */
export async function writeCut(
  path: string,
  cut: Cut,
  onProgress?: (bytes: number, totalBytes: number) => void,
): Promise<number> {
  await assertReplaceable(path);
  const directory = dirname(path);
  await makeFolder(directory);
  await removeAbandonedParts(directory);
  const part = `${path}.${process.pid}.part`;
  // Owner only, because agent states are private.
  const file = await open(part, "w", 0o600);
  let bytes = 0;
  try {
    const stored = cut.stored && (await sectionOf(cut.stored));
    const pieces = encodeCut(cut, stored);
    bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    if (bytes > MAX_CUT_BYTES) throw new CutError(path, `more than ${MAX_CUT_BYTES} bytes`);
    for (const piece of pieces) await file.writeFile(piece);
    const total = bytes + (stored?.length ?? 0);
    for (const chunk of stored?.chunks ?? []) {
      await file.writeFile(chunk);
      if ((bytes + chunk.length) % SYNC_BYTES < chunk.length) await file.datasync();
      bytes += chunk.length;
      if (bytes % PROGRESS_BYTES < chunk.length) onProgress?.(bytes, total);
    }
    await file.sync();
    await file.close();
    await rename(part, path);
  } catch (error) {
    await file.close().catch(() => {});
    await unlink(part).catch(() => {});
    throw error;
  }
  // The rename is durable only once the directory is synced.
  await flushDirectory(directory);
  return bytes;
}

/**
 * Reads a frozen mesh. More than 8 MiB of stored named agents stay in the file, which is kept open while the cut is in use: it
 * may be deleted or replaced, but not overwritten in place. Rejects with CutError when the file is not one, or is damaged.
 */
export async function readCut(path: string): Promise<Cut> {
  const fd = openFrozenFile(path);
  let chunks: readonly Uint8Array[] | undefined;
  try {
    const found = fstatSync(fd);
    // A device, or another file that reports no size, could be read forever.
    if (!found.isFile() || found.size === 0)
      throw new CutError(path, "expected a frozen mesh, found something else");
    const { size } = found;
    const offset = storedOffset(readRange(fd, { at: 0, length: Math.min(size, TABLE_END) }));
    const end =
      Number.isInteger(offset) && offset > 0 && size - offset > IN_MEMORY_BYTES ? offset : size;
    if (end > MAX_CUT_BYTES)
      throw new CutError(path, `expected at most ${MAX_CUT_BYTES} bytes, got ${end}`);
    const front = Buffer.allocUnsafeSlow(end);
    for (let at = 0, count = 1; at < end && count > 0; at += count)
      count = (await promisify(read)(fd, front, at, end - at, at)).bytesRead;
    const ranges = Array.from({ length: Math.ceil((size - end) / CHUNK_BYTES) }, (_, i) => {
      const at = end + i * CHUNK_BYTES;
      return { at, length: Math.min(CHUNK_BYTES, size - at) };
    });
    chunks = fileChunks(fd, ranges);
    return decodeCut(front, end < size ? await sectionOf(chunks) : undefined);
  } catch (error) {
    if (chunks === undefined) closeSync(fd);
    else closeChunks(chunks);
    throw error;
  }
}

function openFrozenFile(path: string): number {
  try {
    // Without O_NONBLOCK, opening a pipe would wait for a writer.
    return openSync(path, O_RDONLY | O_NONBLOCK);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    throw new CutError(path, "expected a frozen mesh, found no file");
  }
}

/** Lets other work in between two chunks. */
async function sectionOf(chunks: readonly Uint8Array[]): Promise<StoredSection> {
  const hash = createHash("sha256");
  let length = 0;
  for (const chunk of chunks) {
    if (length > 0) await turnOfEventLoop();
    hash.update(chunk);
    length += chunk.length;
  }
  return { chunks, length, digest: hash.digest() };
}
