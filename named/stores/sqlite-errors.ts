import { MeshError } from "../../api/actor/errors.ts";

/** The file's pages or indexes contradict each other, although SQLite has not noticed. */
export class StructureError extends Error {}

/** What SQLite and its drivers say of a damaged file. The store's statements violate no constraint of an intact one. */
const DAMAGE =
  /malformed|not a database|unsupported file format|no such (table|column|index)|constraint failed|too large to be represented/;

/** SQLITE_IOERR_SHORT_READ: a page lies beyond the end of the file. */
const SHORT_READ = 522;

/** Whether an error means that the file's structure is damaged, so that a retry cannot help. */
export function isStructural(error: unknown): error is Error {
  if (error instanceof MeshError) return false;
  const { errcode, rawCode } = Object(error);
  if ((errcode ?? rawCode) === SHORT_READ) return true;
  return error instanceof StructureError || (error instanceof Error && DAMAGE.test(error.message));
}

/** For a store that cannot be used as a whole: MESH_STORE if SQLite cannot read it, and otherwise MESH_JOURNAL_CORRUPT. */
export function storeDamaged(path: string, reason: string): MeshError {
  return new MeshError(
    DAMAGE.test(reason) ? "MESH_STORE" : "MESH_JOURNAL_CORRUPT",
    `the store of named agents, ${path}: ${reason}; nothing was changed. To recover, copy what is intact into a ` +
      "new directory (mesh-30k salvage --to DIR); restore a backup into one (mesh-30k restore BACKUP --data DIR); " +
      "or set the journal aside and start empty (start --fresh, or fresh: true)",
  );
}

/** MESH_STORE_FULL on a full disk, and otherwise MESH_STORE. */
export function sqliteError(path: string, reason: string): MeshError {
  const text = `the store of named agents, ${path}: ${reason}`;
  return /disk is full|ENOSPC|EDQUOT/.test(reason)
    ? new MeshError("MESH_STORE_FULL", `${text}; free some disk space`)
    : new MeshError("MESH_STORE", text);
}
