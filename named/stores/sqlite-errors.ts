import { MeshError } from "../../api/actor/errors.ts";

/** The error text for a store file that should contain agents, but is missing or empty. */
export const NO_STORE = "it is missing or empty";

/** MESH_JOURNAL_CORRUPT for {@link NO_STORE}, MESH_STORE_FULL on a full disk, and otherwise MESH_STORE. */
export function sqliteError(path: string, reason: string): MeshError {
  const text = `the store of named agents, ${path}: ${reason}`;
  if (reason === NO_STORE)
    return new MeshError(
      "MESH_JOURNAL_CORRUPT",
      `${text}, but the journal has used it; nothing was changed. To recover, copy the journal's directory back ` +
        "from a complete copy; restore a backup into a new directory (mesh-30k restore BACKUP --data DIR); or set " +
        "the journal aside and start empty (start --fresh, or fresh: true)",
    );
  return /disk is full|ENOSPC|EDQUOT/.test(reason)
    ? new MeshError("MESH_STORE_FULL", `${text}; free some disk space`)
    : new MeshError("MESH_STORE", text);
}
