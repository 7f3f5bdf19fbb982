import { closeSync, openSync } from "node:fs";
import { createRequire } from "node:module";
import { MeshError } from "../../api/actor/errors.ts";
import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { isNodeAtLeast } from "../node-version.ts";
import { gated, installExitGate } from "./exit-gate.ts";

/** A prepared statement with positional parameters. */
export interface SqliteStatement {
  run(...parameters: readonly SqliteValue[]): unknown;
  get(...parameters: readonly SqliteValue[]): Record<string, SqliteValue> | undefined;
  all(...parameters: readonly SqliteValue[]): Record<string, SqliteValue>[];
}

/** The column types that the mesh uses. */
export type SqliteValue = string | number | Uint8Array | null;

/** An open database: the synchronous API that `node:sqlite` and `libsql` have in common. */
export interface SqliteDatabase {
  exec(sql: string): void;
  prepare(sql: string): SqliteStatement;
  close(): void;
}

/**
 * Opens a database file, creating it unless `readOnly` is set. Uses Node's built-in SQLite (22.13 and later), or else
 * the `libsql` package. Throws MESH_NO_SQLITE when neither is available.
 */
export function openSqlite(
  path: string,
  options: { readonly readOnly?: boolean } = {},
): SqliteDatabase {
  const { readOnly = false } = options;
  const own = ownSqlite();
  const db = own ? new own.DatabaseSync(path, { readOnly }) : openPackaged(path, readOnly);
  // On macOS, a plain fsync leaves the data in the drive's cache. Other systems ignore this.
  db.exec("PRAGMA fullfsync = ON");
  return db;
}

function openPackaged(path: string, readonly: boolean): SqliteDatabase {
  const db = gated(() => new (packagedSqlite())(path, { readonly }));
  return {
    exec: (sql) => gated(() => db.exec(sql)),
    prepare(sql) {
      const statement = gated(() => db.prepare(sql));
      return {
        run: (...parameters) => gated(() => statement.run(...parameters)),
        get: (...parameters) => gated(() => statement.get(...parameters)),
        all: (...parameters) => gated(() => statement.all(...parameters)),
      };
    },
    close: () => gated(() => db.close()),
  };
}

/** Call it before starting a thread that may open a database, so that the process can exit while that thread works. */
export function prepareSqliteThread(): void {
  if (!isNodeAtLeast(OWN_FROM)) installExitGate();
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

interface OwnSqlite {
  readonly DatabaseSync: new (path: string, options: { readOnly: boolean }) => SqliteDatabase;
}
type PackagedSqlite = new (path: string, options: { readonly: boolean }) => SqliteDatabase;

/** The first Node version whose SQLite needs no flag. */
const OWN_FROM = "22.13";

/** Whether Node has SQLite or `libsql` is installed. Loads neither. */
export function hasSqlite(): boolean {
  if (isNodeAtLeast(OWN_FROM)) return true;
  return Boolean(attempt(() => createRequire(import.meta.url).resolve("libsql")));
}

/** False with libsql on Windows: libsql keeps a closed database open, and Windows cannot replace an open file. */
export function canReplaceClosedFile(): boolean {
  return process.platform !== "win32" || isNodeAtLeast(OWN_FROM);
}

function ownSqlite(): OwnSqlite | undefined {
  if (!isNodeAtLeast(OWN_FROM)) return undefined;
  // Loading it warns that it is experimental, in plain text on the stream of the JSON log.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return process.getBuiltinModule("node:sqlite") as OwnSqlite | undefined;
  } finally {
    process.emitWarning = emitWarning;
  }
}

function packagedSqlite(): PackagedSqlite {
  const load = createRequire(import.meta.url);
  try {
    return load("libsql") as PackagedSqlite;
  } catch (error) {
    throw new MeshError(
      "MESH_NO_SQLITE",
      "a mesh with a data directory needs SQLite: install the package libsql, or run on Node 22.13 or later",
      { cause: error },
    );
  }
}
