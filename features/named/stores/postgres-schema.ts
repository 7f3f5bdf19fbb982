/**
 * The PostgreSQL tables of named agents. They have their own schema and versions, so that a mesh without kinds needs
 * neither them nor the right to create them.
 *
 * - `spaces`: a mesh has one current space. A fresh start, or one from a cut, begins another and keeps the old one.
 * - `fences`: the token under which each sector is written.
 * - `counts`: by sector too, so that nodes never wait for each other's rows.
 */
import { type Schema, WRITER_ROLE } from "../../../base/platform/databases/postgres-migrations.ts";

/** The schema's name. */
export const AGENTS = "mesh_30k_agents";

const FIRST = `
  CREATE TABLE ${AGENTS}.spaces (
    id INTEGER GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    mesh TEXT NOT NULL,
    cut TEXT,
    set_aside_at TIMESTAMPTZ
  );
  CREATE UNIQUE INDEX spaces_current ON ${AGENTS}.spaces (mesh) WHERE set_aside_at IS NULL;
  CREATE TABLE ${AGENTS}.fences (
    space INTEGER NOT NULL REFERENCES ${AGENTS}.spaces ON DELETE CASCADE,
    sector INTEGER NOT NULL,
    token TEXT NOT NULL,
    PRIMARY KEY (space, sector)
  );
  CREATE TABLE ${AGENTS}.agents (
    space INTEGER NOT NULL REFERENCES ${AGENTS}.spaces ON DELETE CASCADE,
    name BYTEA NOT NULL,
    hash BIGINT NOT NULL,
    revision BIGINT NOT NULL,
    due_ms DOUBLE PRECISION,
    profile BYTEA,
    record BYTEA NOT NULL,
    PRIMARY KEY (space, name)
  );
  CREATE INDEX agents_due ON ${AGENTS}.agents (space, due_ms, name) WHERE due_ms IS NOT NULL;
  CREATE TABLE ${AGENTS}.bodies (
    space INTEGER NOT NULL REFERENCES ${AGENTS}.spaces ON DELETE CASCADE,
    name BYTEA NOT NULL,
    revision BIGINT NOT NULL,
    body BYTEA NOT NULL,
    PRIMARY KEY (space, name, revision)
  );
  CREATE TABLE ${AGENTS}.counts (
    space INTEGER NOT NULL REFERENCES ${AGENTS}.spaces ON DELETE CASCADE,
    sector INTEGER NOT NULL,
    kind BYTEA NOT NULL,
    agents BIGINT NOT NULL,
    PRIMARY KEY (space, sector, kind)
  );
`;

/**
 * The second migration, which adds table rows and the index. The grant applies if the database already has the writer
 * role.
 */
const TABLES = `
  ALTER TABLE ${AGENTS}.agents ADD COLUMN fields BYTEA;
  CREATE TABLE ${AGENTS}.table_rows (
    space INTEGER NOT NULL REFERENCES ${AGENTS}.spaces ON DELETE CASCADE,
    name BYTEA NOT NULL,
    key BYTEA NOT NULL,
    value BYTEA NOT NULL,
    PRIMARY KEY (space, name, key)
  );
  CREATE TABLE ${AGENTS}.index_entries (
    space INTEGER NOT NULL REFERENCES ${AGENTS}.spaces ON DELETE CASCADE,
    entry BYTEA NOT NULL,
    name BYTEA NOT NULL,
    PRIMARY KEY (space, entry)
  );
  CREATE INDEX index_entries_name ON ${AGENTS}.index_entries (name, space);
  DO $$ BEGIN
    IF has_table_privilege(to_regrole('${WRITER_ROLE}'), '${AGENTS}.agents', 'INSERT') THEN
      GRANT SELECT, INSERT, UPDATE, DELETE ON ${AGENTS}.table_rows, ${AGENTS}.index_entries TO ${WRITER_ROLE};
    END IF;
  END $$;
`;

/** The migrations and grants. */
export const AGENTS_SCHEMA: Schema = {
  name: AGENTS,
  file: "postgres-agents.sql",
  additiveFrom: 2,
  migrations: [FIRST, TABLES],
  grants: [
    `SELECT, INSERT, UPDATE ON ${AGENTS}.spaces, ${AGENTS}.fences, ${AGENTS}.counts`,
    `SELECT, INSERT, UPDATE, DELETE ON ${AGENTS}.agents, ${AGENTS}.bodies`,
    `SELECT, INSERT, UPDATE, DELETE ON ${AGENTS}.table_rows, ${AGENTS}.index_entries`,
  ],
};
