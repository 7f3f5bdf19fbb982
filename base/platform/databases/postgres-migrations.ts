/** Versioned PostgreSQL schemas: migrating them, and writing them as SQL for a database's owner. */

import { MeshError } from "../../api/actor/errors.ts";
import type { PgClient, PgFailure } from "./postgres.ts";

/** The schema that every store has. It contains the conflict log. */
export const SCHEMA_NAME = "mesh_30k";

/** Key of the advisory lock for migrations: "m3" and "30k" as numbers. */
const MIGRATION_LOCK = "3030, 30000";

/** Tables that are versioned together. */
export interface Schema {
  readonly name: string;
  /** In order. Never edit a released migration; add a new one instead. */
  readonly migrations: readonly string[];
  /**
   * Migrations from this version on only add things. Existing databases have recorded them under a
   * negative number.
   */
  readonly additiveFrom?: number;
  /** The file in `deploy/` that has it as SQL. */
  readonly file: string;
  /** What {@link WRITER_ROLE} may do with the tables, each as in a GRANT statement. */
  readonly grants: readonly string[];
}

/** A role for the mesh with the minimum privileges: it cannot change the log's entries. */
export const WRITER_ROLE = "mesh_writer";

function migrationsTable({ name }: Schema): string {
  return `CREATE TABLE IF NOT EXISTS ${name}.migrations (version INTEGER PRIMARY KEY, done_at TIMESTAMPTZ NOT NULL DEFAULT now())`;
}

/** A schema and the writer role as SQL, for the owner of a database that lacks it or has an older one. */
export function schemaSql(schema: Schema): string {
  const { name, migrations, grants } = schema;
  const steps = migrations.map(
    (step, before) =>
      `DO $step$ BEGIN IF NOT EXISTS (SELECT FROM ${name}.migrations WHERE abs(version) = ${before + 1}) THEN\n` +
      `${step.replace(/^ {2}/gm, "").trim()}\n` +
      `INSERT INTO ${name}.migrations (version) VALUES (${recordedAs(schema, before + 1)});\nEND IF; END $step$;\n`,
  );
  return [
    `-- The tables of the schema ${name}, and a role with the privileges that a mesh needs, no more. For the`,
    "-- database's owner, also after an upgrade: psql -v ON_ERROR_STOP=1 -f FILE mesh. Made by `npm run docs:sql`.",
    "BEGIN;",
    "SET LOCAL client_min_messages = warning;",
    `SELECT pg_advisory_xact_lock(${MIGRATION_LOCK});`,
    `CREATE SCHEMA IF NOT EXISTS ${name};`,
    `${migrationsTable(schema)};\n`,
    ...steps,
    "DO $$ BEGIN",
    `IF to_regrole('${WRITER_ROLE}') IS NULL THEN CREATE ROLE ${WRITER_ROLE}; END IF;`,
    ...[`USAGE ON SCHEMA ${name}`, `SELECT ON ${name}.migrations`, ...grants].map(
      (grant) => `GRANT ${grant} TO ${WRITER_ROLE};`,
    ),
    "EXCEPTION WHEN insufficient_privilege THEN",
    `RAISE WARNING '%: connect the mesh as the owner, or have the role ${WRITER_ROLE} created and run this again', SQLERRM;`,
    "END $$;",
    "COMMIT;\n",
  ].join("\n");
}

/** The version of a schema; 0 if there are no tables. */
export async function schemaVersion(
  db: Pick<PgClient, "query">,
  { name }: Schema,
): Promise<number> {
  // Query the catalog directly: within a transaction, a session caches failed name lookups.
  const { rows } = await db.query(
    `SELECT EXISTS (SELECT 1 FROM pg_catalog.pg_tables
       WHERE schemaname = '${name}' AND tablename = 'migrations') AS made`,
  );
  if (rows[0].made !== true) return 0;
  const { rows: last } = await db.query(
    `SELECT coalesce(max(abs(version)), 0) AS version FROM ${name}.migrations`,
  );
  return Number(last[0].version);
}

/**
 * Migrates a schema to this program's version in one transaction. Of concurrent callers one migrates, and the others
 * wait for it. Rejects with MESH_STORE if a newer program created the tables.
 */
export async function migrate(db: PgClient, schema: Schema): Promise<void> {
  try {
    await applyMigrations(db, schema);
  } catch (cause) {
    const { code, message } = cause as PgFailure;
    if (code !== "42501") throw cause;
    const text =
      `store: expected a role that may read and append in ${schema.name}, or one that may create and migrate its ` +
      `tables; the database's owner can run deploy/${schema.file}: ${message}`;
    throw new MeshError("MESH_STORE", text, { cause });
  }
}

function recordedAs({ additiveFrom = Number.POSITIVE_INFINITY }: Schema, version: number): number {
  return version >= additiveFrom ? -version : version;
}

async function applyMigrations(db: PgClient, schema: Schema): Promise<void> {
  const { name, migrations } = schema;
  if ((await mustKnow(db, schema)) === migrations.length) return;
  await db.transaction(async () => {
    await db.query(`SELECT pg_advisory_xact_lock(${MIGRATION_LOCK})`);
    const version = await mustKnow(db, schema);
    if (version === 0) {
      await db.query(`CREATE SCHEMA IF NOT EXISTS ${name}`);
      await db.query(migrationsTable(schema));
    }
    for (let next = version + 1; next <= migrations.length; next++) {
      await db.query(migrations[next - 1]);
      await db.query(`INSERT INTO ${name}.migrations (version) VALUES ($1)`, [
        recordedAs(schema, next),
      ]);
    }
  });
}

async function mustKnow(db: Pick<PgClient, "query">, schema: Schema): Promise<number> {
  const version = await schemaVersion(db, schema);
  const known = schema.migrations.length;
  if (version <= known) return version;
  throw new MeshError(
    "MESH_STORE",
    `store: expected tables of version ${known} or less, got ${version}: a newer mesh-30k created them`,
  );
}
