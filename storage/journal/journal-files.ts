import {
  closeSync,
  fdatasyncSync,
  fstatSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import { replaceFile, syncDirectory, syncFile } from "../../base/platform/files/atomic-write.ts";

/** The journal's subdirectory in a data directory. */
export const JOURNAL_DIRECTORY = "journal";

/** An append-only file. Every method throws the file system's errors. */
export interface JournalFile {
  /** Appends all of `bytes`. */
  append(bytes: Uint8Array): void;
  /** Returns when everything appended is on disk. */
  sync(): void;
  /** Truncates the file to `bytes`; the next append starts there. */
  truncate(bytes: number): void;
  close(): void;
}

/** Read access to a journal's files. */
export interface JournalReader {
  /** Names of the files in the directory. */
  list(): readonly string[];
  /** All bytes of a file, at the start of a new buffer, or of `spare` if that suits. */
  read(name: string, spare?: ArrayBufferLike): Uint8Array;
  /** See {@link JournalFolder.part}. Files in memory need none. */
  part?(name: string, offset: number, length: number): Uint8Array | undefined;
}

/** The file system port of the journal, for one directory. Synchronous, because the writer has a dedicated thread. */
export interface JournalFiles extends JournalReader {
  /** Creates a file, which must not exist yet. */
  create(name: string): JournalFile;
  remove(name: string): void;
  /** Returns when all bytes of a file that is not open are on disk. */
  syncFile(name: string): void;
  /** Returns when the directory's entries are on disk. */
  syncDirectory(): void;
}

/** The additional operations that a multi-node mesh needs on the same directory. */
export interface JournalFolder extends JournalFiles {
  /** At most `length` bytes of a file, from `offset`; undefined if the file does not exist. Throws other errors. */
  part(name: string, offset: number, length: number): Uint8Array | undefined;
  /** Replaces a file atomically. Returns when the new bytes are on disk. */
  replace(name: string, bytes: Uint8Array): void;
}

/**
 * Reads one of the small files that a node has next to its journal; undefined if it is missing. Throws
 * MESH_JOURNAL_CORRUPT if it cannot be read, or `parse` throws.
 */
export function readNodeFile<T>(
  files: JournalReader,
  name: string,
  parse: (bytes: Uint8Array) => T,
): T | undefined {
  if (!files.list().includes(name)) return undefined;
  try {
    return parse(files.read(name));
  } catch (cause) {
    // A running node may have just removed it.
    if (Object(cause).code === "ENOENT") return undefined;
    const text = `${JOURNAL_DIRECTORY}/${name} in the data directory is damaged; start this node with a new data directory`;
    throw new MeshError("MESH_JOURNAL_CORRUPT", text, { cause });
  }
}

/** Opens a journal directory on the real file system, creating it if necessary. */
export function openJournalFiles(directory: string): JournalFolder {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  // Sync the parent too, or a crash could lose the directory with everything in it.
  syncDirectory(dirname(directory));
  return {
    list: () => readdirSync(directory),
    read: (name, spare) => readWhole(join(directory, name), spare),
    create: (name) => createFile(join(directory, name)),
    remove: (name) => rmSync(join(directory, name)),
    syncFile: (name) => syncFile(join(directory, name)),
    syncDirectory: () => syncDirectory(directory),
    part: (name, offset, length) => readPart(join(directory, name), offset, length),
    replace: (name, bytes) => replaceFile(join(directory, name), bytes),
  };
}

function readWhole(path: string, spare: ArrayBufferLike | undefined): Uint8Array {
  const file = openSync(path, "r");
  try {
    const { size } = fstatSync(file);
    const fits = spare !== undefined && spare.byteLength >= size;
    const bytes = new Uint8Array(fits ? spare : new ArrayBuffer(size), 0, size);
    let length = 0;
    // A running writer may truncate the file meanwhile.
    for (let read = -1; read !== 0 && length < size; length += read)
      read = readSync(file, bytes, length, size - length, length);
    return bytes.subarray(0, length);
  } finally {
    closeSync(file);
  }
}

function readPart(path: string, offset: number, length: number): Uint8Array | undefined {
  let file: number;
  try {
    file = openSync(path, "r");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
  try {
    const bytes = new Uint8Array(length);
    return bytes.subarray(0, readSync(file, bytes, 0, length, offset));
  } finally {
    closeSync(file);
  }
}

function createFile(path: string): JournalFile {
  const file = openSync(path, "wx", 0o600);
  let end = 0;
  return {
    append(bytes) {
      for (let written = 0; written < bytes.length;)
        written += writeSync(file, bytes, written, bytes.length - written, end + written);
      end += bytes.length;
    },
    sync: () => fdatasyncSync(file),
    truncate(bytes) {
      ftruncateSync(file, bytes);
      end = bytes;
    },
    close: () => closeSync(file),
  };
}
