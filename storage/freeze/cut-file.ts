import { constants } from "node:fs";
import { open, readdir, rename, stat, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { type Cut, CutError } from "../../api/mesh/cut.ts";
import { makeFolder } from "../../platform/files/make-directory.ts";
import { decodeCut, encodeCut, isCut, MAX_CUT_BYTES } from "./cut-codec.ts";

/** Windows has neither such pipes nor O_NONBLOCK. */
const { O_RDONLY, O_NONBLOCK = 0 } = constants;
/** A cut's small chunks are combined into writes of about this size, bytes. */
const WRITE_BYTES = 1024 * 1024;
const PART = /\.(\d+)\.part$/;

/** The path of a frozen file in a data directory, named after the time of the freeze. */
export function frozenFile(dataDir: string, takenMs: number): string {
  // Not every file system allows colons in names.
  const name = new Date(takenMs).toISOString().replaceAll(":", "-");
  return join(dataDir, "frozen", `${name}.mesh`);
}

/** Throws CutError if the path holds anything other than a frozen mesh, since writing would destroy it. */
export async function assertReplaceable(path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined || (found.isFile() && found.size === 0)) return;
  const isOurs = found.isFile() && isCut(await beginningOf(path));
  if (!isOurs)
    throw new CutError(path, "expected a new file or a frozen mesh, found something else");
}

async function beginningOf(path: string): Promise<Uint8Array> {
  const file = await open(path, "r");
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(64), 0, 64, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}

/**
 * Writes a cut atomically (temporary file, sync, rename), so that after a crash the path has either its old contents or
 * the whole cut. Returns the length in bytes.
 */
export async function writeCut(path: string, cut: Cut): Promise<number> {
  await assertReplaceable(path);
  const directory = dirname(path);
  await makeFolder(directory);
  await sweep(directory);
  const part = `${path}.${process.pid}.part`;
  // Owner only, because agent states are private.
  const file = await open(part, "w", 0o600);
  let bytes = 0;
  try {
    for (const piece of gathered(encodeCut(cut))) {
      bytes += piece.length;
      if (bytes > MAX_CUT_BYTES) throw new CutError(path, `more than ${MAX_CUT_BYTES} bytes`);
      await file.writeFile(piece);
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
  const parent = await open(directory, "r");
  try {
    await parent.sync();
  } finally {
    await parent.close();
  }
  return bytes;
}

/** Reads a frozen mesh. Rejects with CutError when the file is not one, or is damaged. */
export async function readCut(path: string): Promise<Cut> {
  // Without O_NONBLOCK, opening a pipe would wait for a writer.
  const file = await open(path, O_RDONLY | O_NONBLOCK).catch((error: NodeJS.ErrnoException) => {
    throw error.code === "ENOENT"
      ? new CutError(path, "expected a frozen mesh, found no file")
      : error;
  });
  try {
    const found = await file.stat();
    // A device, or another file that reports no size, could be read forever.
    if (!found.isFile() || found.size === 0)
      throw new CutError(path, "expected a frozen mesh, found something else");
    const { size } = found;
    if (size > MAX_CUT_BYTES)
      throw new CutError(path, `expected at most ${MAX_CUT_BYTES} bytes, got ${size}`);
    return decodeCut(await file.readFile());
  } finally {
    await file.close();
  }
}

/** Removes temporary files left by dead processes. */
async function sweep(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    const pid = PART.exec(name)?.[1];
    if (pid !== undefined && !isAlive(Number(pid)))
      await unlink(join(directory, name)).catch(() => {});
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}

function* gathered(pieces: readonly Uint8Array[]): Iterable<Uint8Array> {
  let batch: Uint8Array[] = [];
  let bytes = 0;
  for (const piece of pieces) {
    batch.push(piece);
    bytes += piece.length;
    if (bytes < WRITE_BYTES) continue;
    yield Buffer.concat(batch);
    batch = [];
    bytes = 0;
  }
  if (bytes > 0) yield Buffer.concat(batch);
}
