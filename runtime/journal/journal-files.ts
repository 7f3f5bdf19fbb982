import {
  closeSync,
  fdatasyncSync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { replaceFile } from "../machine/replaced-file.ts";

/** Of a data folder. */
export const JOURNAL_FOLDER = "journal";

/** A file that is only written at its end. Every method throws what the system has to say. */
export interface JournalFile {
  /** Writes all of `bytes` behind what is there. */
  append(bytes: Uint8Array): void;
  /** Returns when everything appended is on disk. */
  sync(): void;
  /** Cuts the file to its first `bytes`, where the next append goes. */
  truncate(bytes: number): void;
  close(): void;
}

/** What it takes to read a journal. */
export interface JournalReader {
  /** Names of the files in the folder. */
  list(): readonly string[];
  /** All bytes of a file, at the start of a buffer of its own. */
  read(name: string): Uint8Array;
}

/** All that the journal asks of a file system, of one folder. Synchronous: its writer is a thread of its own. */
export interface JournalFiles extends JournalReader {
  /** Makes a file that must not exist. */
  create(name: string): JournalFile;
  remove(name: string): void;
  /** Returns when it is on disk which files there are. */
  syncFolder(): void;
}

/** What a node among others asks of the same folder besides. */
export interface JournalFolder extends JournalFiles {
  /** At most `length` bytes of a file from `offset` on; undefined when it cannot be had. */
  part(name: string, offset: number, length: number): Uint8Array | undefined;
  /** Whatever happens, the name stands for the old bytes or the new. Returns when they are on disk. */
  replace(name: string, bytes: Uint8Array): void;
}

/** The real files of a folder, which is made when it is missing. */
export function openJournalFiles(folder: string): JournalFolder {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  // The folder itself must survive too, or what is synced in it is nowhere.
  syncPath(dirname(folder));
  return {
    list: () => readdirSync(folder),
    read: (name) => new Uint8Array(readFileSync(join(folder, name))),
    create: (name) => createFile(join(folder, name)),
    remove: (name) => rmSync(join(folder, name)),
    syncFolder: () => syncPath(folder),
    part: (name, offset, length) => readPart(join(folder, name), offset, length),
    replace: (name, bytes) => replaceFile(join(folder, name), bytes),
  };
}

function readPart(path: string, offset: number, length: number): Uint8Array | undefined {
  let file: number;
  try {
    file = openSync(path, "r");
  } catch {
    return undefined;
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
      for (let written = 0; written < bytes.length; )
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

function syncPath(path: string): void {
  const folder = openSync(path, "r");
  try {
    fsyncSync(folder);
  } finally {
    closeSync(folder);
  }
}
