import { MeshError } from "../../../base/api/actor/errors.ts";
import { DAMAGE } from "../../../base/platform/databases/sqlite-damage.ts";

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
