/**
 * Two tables that list what is pending in an SQLite conflict log, so that finding it does not read the log's history.
 * They are indexes: triggers derive them from the log.
 */

import { type SqliteDatabase, transaction } from "../../../base/platform/databases/sqlite.ts";

/** Adds the conflicts that match a condition on `c`, unless their latest resolution has resolved them. */
function addUnresolved(condition: string): string {
  return `INSERT OR REPLACE INTO unresolved (conflict_id, seq, type, state)
    SELECT * FROM (
      SELECT c.conflict_id, c.seq, c.type, coalesce((
        SELECT json_extract(r.body, '$.resolution.state') FROM log r
        WHERE r.conflict_id = c.conflict_id AND r.kind = 'resolution' ORDER BY r.seq DESC LIMIT 1), 'open') AS state
      FROM log c WHERE c.kind = 'conflict' AND ${condition})
    WHERE state <> 'resolved'`;
}

/** Adds the inbox items that match a condition on `c`, unless a note has ended them. */
function addOpenItems(condition: string): string {
  return `INSERT INTO open_items (item_id)
    SELECT c.item_id FROM log c WHERE ${condition} GROUP BY c.item_id
    HAVING NOT max(json_extract(c.body, '$.note.act') IN ('approved', 'denied', 'closed'))`;
}

const TABLES = `
  CREATE TABLE unresolved (conflict_id TEXT PRIMARY KEY, seq INTEGER NOT NULL, type TEXT, state TEXT) WITHOUT ROWID;
  CREATE INDEX unresolved_state ON unresolved (state, seq, type);
  CREATE TRIGGER log_unresolved AFTER INSERT ON log WHEN new.kind IN ('conflict', 'resolution') BEGIN
    DELETE FROM unresolved WHERE conflict_id = new.conflict_id;
    ${addUnresolved("c.conflict_id = new.conflict_id")};
  END;
  ${addUnresolved("c.conflict_id IS NOT NULL")};

  CREATE TABLE open_items (item_id TEXT PRIMARY KEY) WITHOUT ROWID;
  CREATE TRIGGER log_open_items AFTER INSERT ON log WHEN new.item_id IS NOT NULL BEGIN
    DELETE FROM open_items WHERE item_id = new.item_id;
    ${addOpenItems("c.item_id = new.item_id")};
  END;
  ${addOpenItems("c.item_id IS NOT NULL")};
`;

/** Whether a log has the tables. They are added when it is first opened for writing. */
export function hasPendingTables(db: SqliteDatabase): boolean {
  return db.prepare("SELECT 1 FROM sqlite_master WHERE name = 'unresolved'").get() !== undefined;
}

/** Creates and fills the tables if they are missing, which reads the whole log once. Throws SQLite's errors. */
export function addPendingTables(db: SqliteDatabase): void {
  if (!hasPendingTables(db)) transaction(db, () => db.exec(TABLES));
}
