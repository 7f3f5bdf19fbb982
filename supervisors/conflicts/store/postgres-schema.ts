/**
 * The PostgreSQL schema of the conflict log, and its migrations. The writer computes the search columns next to each
 * entry's text, because the text may contain what PostgreSQL's JSON rejects (`\u0000`).
 *
 * - `log`: one hash chain per node (`node`, `seq`, `hash`, `body`, `signature`). `place` orders all nodes' entries.
 * - `held`: the quarantine. Its rows may be deleted, while the log entries about them stay.
 *
 * The database itself enforces the chain. For any user, it rejects an entry that does not follow its node's last one by
 * number and hash, and every update, delete and truncate.
 */

import { MeshError } from "../../../api/actor/errors.ts";
import type { PgClient, PgFailure } from "../../../platform/databases/postgres.ts";
import { entryOf, type LogDialect } from "./sql-log.ts";

export const SCHEMA_NAME = "mesh_30k";
export const POSTGRES_DIALECT: LogDialect = Object.freeze({
  log: `${SCHEMA_NAME}.log`,
  held: `${SCHEMA_NAME}.held`,
  order: "place",
  state: (alias: string) => `${alias}.state`,
  act: (alias: string) => `${alias}.act`,
});

/** Key of the advisory lock for migrations: "m3" and "30k" as numbers. */
const MIGRATION_LOCK = "3030, 30000";

const FIRST = `
  CREATE TABLE ${SCHEMA_NAME}.log (
    place BIGINT GENERATED ALWAYS AS IDENTITY UNIQUE,
    node TEXT COLLATE "C" NOT NULL,
    seq BIGINT NOT NULL,
    hash TEXT COLLATE "C" NOT NULL,
    body TEXT NOT NULL,
    kind TEXT COLLATE "C" NOT NULL,
    conflict_id TEXT COLLATE "C",
    at_ms DOUBLE PRECISION,
    agent TEXT COLLATE "C",
    type TEXT COLLATE "C",
    priority INTEGER,
    item_id TEXT COLLATE "C",
    state TEXT COLLATE "C",
    act TEXT COLLATE "C",
    PRIMARY KEY (node, seq)
  );
  CREATE INDEX log_conflict ON ${SCHEMA_NAME}.log (conflict_id, kind, place) WHERE conflict_id IS NOT NULL;
  CREATE INDEX log_kind ON ${SCHEMA_NAME}.log (kind, place);
  CREATE INDEX log_at ON ${SCHEMA_NAME}.log (at_ms) WHERE at_ms IS NOT NULL;
  CREATE INDEX log_agent ON ${SCHEMA_NAME}.log (agent, place) WHERE agent IS NOT NULL;
  CREATE INDEX log_item ON ${SCHEMA_NAME}.log (item_id, place) WHERE item_id IS NOT NULL;

  CREATE FUNCTION ${SCHEMA_NAME}.log_refuse() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    RAISE EXCEPTION 'the log of conflicts is append-only: % is refused', TG_OP
      USING ERRCODE = 'integrity_constraint_violation';
  END $$;
  CREATE FUNCTION ${SCHEMA_NAME}.log_chain() RETURNS trigger LANGUAGE plpgsql AS $$
  DECLARE
    last_seq BIGINT;
    last_hash TEXT;
  BEGIN
    SELECT l.seq, l.hash INTO last_seq, last_hash FROM ${SCHEMA_NAME}.log l
      WHERE l.node = NEW.node ORDER BY l.seq DESC LIMIT 1;
    IF NEW.seq <> coalesce(last_seq, 0) + 1 THEN
      RAISE EXCEPTION 'the log of conflicts is append-only: entry % of node % does not follow entry %',
        NEW.seq, NEW.node, coalesce(last_seq, 0) USING ERRCODE = 'integrity_constraint_violation';
    END IF;
    IF NEW.hash <> encode(sha256(convert_to(
      coalesce(last_hash, repeat('0', 64)) || NEW.seq || E'\\n' || NEW.body, 'UTF8')), 'hex') THEN
      RAISE EXCEPTION 'the hash of entry % of node % is not that of its text behind entry %',
        NEW.seq, NEW.node, coalesce(last_seq, 0) USING ERRCODE = 'integrity_constraint_violation';
    END IF;
    RETURN NEW;
  END $$;
  CREATE TRIGGER log_no_change BEFORE UPDATE OR DELETE ON ${SCHEMA_NAME}.log
    FOR EACH ROW EXECUTE FUNCTION ${SCHEMA_NAME}.log_refuse();
  CREATE TRIGGER log_no_truncate BEFORE TRUNCATE ON ${SCHEMA_NAME}.log
    FOR EACH STATEMENT EXECUTE FUNCTION ${SCHEMA_NAME}.log_refuse();
  CREATE TRIGGER log_chained BEFORE INSERT ON ${SCHEMA_NAME}.log
    FOR EACH ROW EXECUTE FUNCTION ${SCHEMA_NAME}.log_chain();
  ALTER TABLE ${SCHEMA_NAME}.log ENABLE ALWAYS TRIGGER log_no_change;
  ALTER TABLE ${SCHEMA_NAME}.log ENABLE ALWAYS TRIGGER log_no_truncate;
  ALTER TABLE ${SCHEMA_NAME}.log ENABLE ALWAYS TRIGGER log_chained;

  CREATE TABLE ${SCHEMA_NAME}.held (
    conflict_id TEXT COLLATE "C" PRIMARY KEY,
    node TEXT COLLATE "C" NOT NULL,
    at_ms DOUBLE PRECISION NOT NULL,
    bytes BIGINT NOT NULL,
    data TEXT NOT NULL
  );
  CREATE INDEX held_at ON ${SCHEMA_NAME}.held (node, at_ms);
`;

/** Adds the signature of each append's last entry; see `platform/trust/crypto/signed-head.ts`. */
const SIGNATURES = `
  ALTER TABLE ${SCHEMA_NAME}.log ADD COLUMN signature TEXT;
`;

/** Tables that are versioned together. */
export interface Schema {
  readonly name: string;
  /** In order. Never edit a released migration; add a new one instead. */
  readonly migrations: readonly string[];
  /**
   * Migrations from this version on only add things. They are recorded under a negative number, which version 0.1.0
   * overlooks, so that its nodes can still start during an upgrade and after a rollback.
   */
  readonly additiveFrom?: number;
  /** The file in `deploy/` that has it as SQL. */
  readonly file: string;
  /** What {@link WRITER_ROLE} may do with the tables, each as in a GRANT statement. */
  readonly grants: readonly string[];
}

const LOG_SCHEMA: Schema = {
  name: SCHEMA_NAME,
  file: "postgres-tables.sql",
  migrations: [FIRST, SIGNATURES],
  grants: [`SELECT, INSERT ON ${SCHEMA_NAME}.log`, `SELECT, INSERT, DELETE ON ${SCHEMA_NAME}.held`],
};

/** Version of the conflict log's tables that this program reads and writes. */
export const SCHEMA_VERSION: number = LOG_SCHEMA.migrations.length;

/** A role for the mesh with the minimum privileges: it cannot change the log's entries. */
export const WRITER_ROLE = "mesh_writer";

function migrationsTable({ name }: Schema): string {
  return `CREATE TABLE IF NOT EXISTS ${name}.migrations (version INTEGER PRIMARY KEY, done_at TIMESTAMPTZ NOT NULL DEFAULT now())`;
}

/** A schema and the writer role as SQL, for the owner of a database that lacks it or has an older one. By default the conflict log's. */
export function schemaSql(schema: Schema = LOG_SCHEMA): string {
  const { name, migrations, grants } = schema;
  const steps = migrations.map(
    (step, before) =>
      `DO $step$ BEGIN IF NOT EXISTS (SELECT FROM ${name}.migrations WHERE abs(version) = ${before + 1}) THEN\n` +
      `${step.replace(/^ {2}/gm, "").trim()}\n` +
      `INSERT INTO ${name}.migrations (version) VALUES (${recordedAs(schema, before + 1)});\nEND IF; END $step$;\n`,
  );
  return [
    `-- The tables of the schema ${name}, and a role with the privileges that a mesh needs, no more. For the`,
    "-- database's owner, also after an upgrade: psql -v ON_ERROR_STOP=1 -f FILE mesh. Made by `npm run tables`.",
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
  { name }: Schema = LOG_SCHEMA,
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
export async function migrate(db: PgClient, schema: Schema = LOG_SCHEMA): Promise<void> {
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

/** The search columns of an entry, derived from its stored text, so that they always agree with it. */
export function columnsOf(body: string): Readonly<Record<string, string | number | undefined>> {
  const entry = entryOf(body);
  const { kind } = entry;
  if (kind === "conflict") {
    const { conflictId, atMs, agent, type, priority } = entry.record;
    return { kind, conflict_id: conflictId, at_ms: atMs, agent, type, priority };
  }
  if (kind === "resolution")
    return { kind, conflict_id: entry.resolution.conflictId, state: entry.resolution.state };
  if (kind === "quarantine") return { kind, conflict_id: entry.note.conflictId };
  if (kind === "inbox") return { kind, item_id: entry.note.itemId, act: entry.note.act };
  return { kind };
}
