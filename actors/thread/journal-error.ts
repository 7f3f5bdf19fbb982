import { getSystemErrorName } from "node:util";
import { MeshError } from "../../base/api/actor/errors.ts";

const SENTENCES: Readonly<Record<string, string>> = {
  ENOSPC: "no space is left on the disk",
  EDQUOT: "the disk quota is exceeded",
  EROFS: "the file system is read-only",
  EIO: "the disk reports an error",
};

/** The error for a journal that cannot be written; `errno` is the positive system error number. */
export function diskError(errno: number): MeshError {
  return new MeshError(
    "MESH_JOURNAL_DISK",
    `journal: ${reasonOf(errno)}; durable messages are refused until it can be written again`,
  );
}

/** The error for a stop that could not save everything; `errno` is the positive system error number, or 0. */
export function unsavedError(errno: number): MeshError {
  const reason = errno === 0 ? "its writer did not finish" : reasonOf(errno);
  return new MeshError(
    "MESH_JOURNAL_DISK",
    `journal: the mesh has stopped, but could not save its latest changes: ${reason}. ` +
      "Free or repair the disk; the next start continues from what was saved before",
  );
}

/** The error for a start that could not sync the journal; `cause` is the file system's error. */
export function unsyncedError(cause: unknown): MeshError {
  const reason = reasonOf(Math.abs((cause as NodeJS.ErrnoException).errno ?? 0));
  return new MeshError(
    "MESH_JOURNAL_DISK",
    `journal: the mesh cannot start: ${reason}. Free or repair the disk, and start again`,
    { cause },
  );
}

function reasonOf(errno: number): string {
  const name = errno === 0 ? "EIO" : getSystemErrorName(-errno);
  return `${SENTENCES[name] ?? "the journal cannot be written"} (${name})`;
}
