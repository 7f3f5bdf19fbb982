import { closeSync, openSync } from "node:fs";
import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";
import { attempt } from "../../coordination/primitives/values.ts";

/** A prepared statement with positional parameters. */
export interface SqliteStatement {
  run(...parameters: readonly SqliteValue[]): unknown;
  get(...parameters: readonly SqliteValue[]): Record<string, SqliteValue> | undefined;
  all(...parameters: readonly SqliteValue[]): Record<string, SqliteValue>[];
}

/** The column types that the mesh uses. */
export type SqliteValue = string | number | Uint8Array | null;

/** An open database: the part of `node:sqlite` that the mesh uses. */
export interface SqliteDatabase {
  exec(sql: string): void;
  prepare(sql: string): SqliteStatement;
  close(): void;
}

/** Opens a database file, creating it unless `readOnly` is set. */
export function openSqlite(
  path: string,
  options: { readonly readOnly?: boolean } = {},
): SqliteDatabase {
  const { readOnly = false } = options;
  // With an import, every thread would load it, and an older Node would fail before the version check.
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  const db = new DatabaseSync(path, { readOnly }) as SqliteDatabase;
  // On macOS, a plain fsync leaves the data in the drive's cache. Other systems ignore this.
  db.exec("PRAGMA fullfsync = ON");
  return db;
}

/** Like {@link openSqlite}, but only its owner can read a new file. SQLite would make it world-readable. */
export function openPrivateSqlite(path: string): SqliteDatabase {
  closeSync(openSync(path, "a", 0o600));
  return openSqlite(path);
}

/** A `prepare` that keeps every statement, so the number of different texts must be bounded. */
export function cachedPrepare(db: SqliteDatabase): SqliteDatabase["prepare"] {
  const statements = new Map<string, SqliteStatement>();
  return (text) => getOrCreate(statements, text, () => db.prepare(text));
}

/** Runs `write` in a transaction. If that or the commit throws, nothing is written. */
export function transaction(db: SqliteDatabase, write: () => void): void {
  db.exec("BEGIN IMMEDIATE");
  try {
    write();
    db.exec("COMMIT");
  } catch (error) {
    // On a full disk SQLite may already have rolled back.
    attempt(() => db.exec("ROLLBACK"));
    throw error;
  }
}
