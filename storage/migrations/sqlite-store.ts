/** The tables of the agents' SQLite file, and the steps from each of its formats to the next. */
import { crc32 } from "node:zlib";
import type { SqliteDatabase } from "../../base/platform/databases/sqlite.ts";
import { StructureError } from "../../base/platform/databases/sqlite-damage.ts";

/** The format that this release writes, in `PRAGMA user_version`. It is the first with checksums. */
export const FORMAT = 3;
/** The first format with table rows and index fields. */
export const FORMAT_WITH_TABLES = 2;

/** The checksum of rows from an earlier format. It is not NULL, because SQLite reads some damaged rows as NULLs. */
export const NO_CHECKSUM: number = 2 ** 32;

const KIND = (row: string): string => `substr(${row}.name, 1, instr(${row}.name, x'3a') - 1)`;
/**
 * Names are UTF-8 in blobs, because a key may contain NUL. The table `kinds` counts the agents of each kind, so that
 * counting needs no scan.
 */
const SCHEMA = `
  CREATE TABLE agents (
    name BLOB NOT NULL UNIQUE,
    hash INTEGER NOT NULL,
    revision INTEGER NOT NULL,
    due_ms REAL,
    profile BLOB,
    record BLOB NOT NULL
  );
  CREATE INDEX agents_due ON agents (due_ms, name, hash) WHERE due_ms IS NOT NULL;
  CREATE TABLE bodies (
    name BLOB NOT NULL,
    revision INTEGER NOT NULL,
    body BLOB NOT NULL,
    UNIQUE (name, revision)
  );
  CREATE TABLE kinds (kind BLOB PRIMARY KEY, agents INTEGER NOT NULL) WITHOUT ROWID;
  CREATE TRIGGER agents_insert AFTER INSERT ON agents BEGIN
    INSERT INTO kinds VALUES (${KIND("new")}, 1) ON CONFLICT (kind) DO UPDATE SET agents = agents + 1;
  END;
  CREATE TRIGGER agents_delete AFTER DELETE ON agents BEGIN
    UPDATE kinds SET agents = agents - 1 WHERE kind = ${KIND("old")};
  END;
`;

const TABLES_SCHEMA = `
  ALTER TABLE agents ADD COLUMN fields BLOB;
  CREATE TABLE table_rows (name BLOB NOT NULL, key BLOB NOT NULL, value BLOB NOT NULL, UNIQUE (name, key));
  CREATE TABLE index_entries (entry BLOB PRIMARY KEY, name BLOB NOT NULL) WITHOUT ROWID;
`;

/**
 * No checksum can show that a row is missing. So each table has a second index of its keys, in other pages, and a key
 * is absent only if both indexes lack it. `meta` has one row: see `actors/thread/store-progress.ts` for its counts.
 */
const CHECKSUMS_SCHEMA = (forEarlierRows: number | null): string => `
  ALTER TABLE agents ADD COLUMN head_checksum INTEGER DEFAULT ${forEarlierRows};
  ALTER TABLE agents ADD COLUMN checksum INTEGER DEFAULT ${forEarlierRows};
  ALTER TABLE bodies ADD COLUMN checksum INTEGER DEFAULT ${forEarlierRows};
  ALTER TABLE table_rows ADD COLUMN checksum INTEGER DEFAULT ${forEarlierRows};
  CREATE INDEX agents_keys ON agents (name);
  CREATE INDEX bodies_keys ON bodies (name, revision);
  CREATE INDEX table_rows_keys ON table_rows (name, key);
  CREATE TABLE meta (journal_batch INTEGER NOT NULL, commits INTEGER NOT NULL, schema_checksum INTEGER NOT NULL);
`;

/** Brings a file of an earlier format, or an empty one (0), to {@link FORMAT}. Call it in a transaction. */
export function migrate(db: SqliteDatabase, format: number): void {
  const checksums = CHECKSUMS_SCHEMA(format === 0 ? null : NO_CHECKSUM);
  for (const step of [SCHEMA, TABLES_SCHEMA, checksums].slice(format)) db.exec(step);
  db.exec(`INSERT INTO meta VALUES (0, 0, ${schemaChecksum(db)}); PRAGMA user_version = ${FORMAT}`);
}

/** The file's format; 0 for an empty file. Throws if it is a later one, or if the schema is damaged. */
export function readFormat(db: SqliteDatabase): number {
  const format = Number(db.prepare("PRAGMA user_version").get()?.user_version);
  if (format > FORMAT)
    throw new Error(
      `it has format ${format}, and this release reads up to ${FORMAT}; run the release that wrote it, or if ` +
        "there is none, mesh-30k salvage --to DIR",
    );
  const isIntact =
    format === FORMAT
      ? db.prepare(`SELECT 1 FROM meta WHERE schema_checksum = ${schemaChecksum(db)}`).get()
      : !db.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'meta'").get();
  if (!isIntact) throw new StructureError("its schema has changed");
  return format;
}

function schemaChecksum(db: SqliteDatabase): number {
  const rows = db
    .prepare(
      "SELECT hex(sql) AS text FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name",
    )
    .all();
  return crc32(rows.map(({ text }) => text).join());
}
