-- The tables of the schema mesh_30k_agents, and a role with the privileges that a mesh needs, no more. For the
-- database's owner, also after an upgrade: psql -v ON_ERROR_STOP=1 -f FILE mesh. Made by `npm run docs:sql`.
BEGIN;
SET LOCAL client_min_messages = warning;
SELECT pg_advisory_xact_lock(3030, 30000);
CREATE SCHEMA IF NOT EXISTS mesh_30k_agents;
CREATE TABLE IF NOT EXISTS mesh_30k_agents.migrations (version INTEGER PRIMARY KEY, done_at TIMESTAMPTZ NOT NULL DEFAULT now());

DO $step$ BEGIN IF NOT EXISTS (SELECT FROM mesh_30k_agents.migrations WHERE abs(version) = 1) THEN
CREATE TABLE mesh_30k_agents.spaces (
  id INTEGER GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  mesh TEXT NOT NULL,
  cut TEXT,
  set_aside_at TIMESTAMPTZ
);
CREATE UNIQUE INDEX spaces_current ON mesh_30k_agents.spaces (mesh) WHERE set_aside_at IS NULL;
CREATE TABLE mesh_30k_agents.fences (
  space INTEGER NOT NULL REFERENCES mesh_30k_agents.spaces ON DELETE CASCADE,
  sector INTEGER NOT NULL,
  token TEXT NOT NULL,
  PRIMARY KEY (space, sector)
);
CREATE TABLE mesh_30k_agents.agents (
  space INTEGER NOT NULL REFERENCES mesh_30k_agents.spaces ON DELETE CASCADE,
  name BYTEA NOT NULL,
  hash BIGINT NOT NULL,
  revision BIGINT NOT NULL,
  due_ms DOUBLE PRECISION,
  profile BYTEA,
  record BYTEA NOT NULL,
  PRIMARY KEY (space, name)
);
CREATE INDEX agents_due ON mesh_30k_agents.agents (space, due_ms, name) WHERE due_ms IS NOT NULL;
CREATE TABLE mesh_30k_agents.bodies (
  space INTEGER NOT NULL REFERENCES mesh_30k_agents.spaces ON DELETE CASCADE,
  name BYTEA NOT NULL,
  revision BIGINT NOT NULL,
  body BYTEA NOT NULL,
  PRIMARY KEY (space, name, revision)
);
CREATE TABLE mesh_30k_agents.counts (
  space INTEGER NOT NULL REFERENCES mesh_30k_agents.spaces ON DELETE CASCADE,
  sector INTEGER NOT NULL,
  kind BYTEA NOT NULL,
  agents BIGINT NOT NULL,
  PRIMARY KEY (space, sector, kind)
);
INSERT INTO mesh_30k_agents.migrations (version) VALUES (1);
END IF; END $step$;

DO $step$ BEGIN IF NOT EXISTS (SELECT FROM mesh_30k_agents.migrations WHERE abs(version) = 2) THEN
ALTER TABLE mesh_30k_agents.agents ADD COLUMN fields BYTEA;
CREATE TABLE mesh_30k_agents.table_rows (
  space INTEGER NOT NULL REFERENCES mesh_30k_agents.spaces ON DELETE CASCADE,
  name BYTEA NOT NULL,
  key BYTEA NOT NULL,
  value BYTEA NOT NULL,
  PRIMARY KEY (space, name, key)
);
CREATE TABLE mesh_30k_agents.index_entries (
  space INTEGER NOT NULL REFERENCES mesh_30k_agents.spaces ON DELETE CASCADE,
  entry BYTEA NOT NULL,
  name BYTEA NOT NULL,
  PRIMARY KEY (space, entry)
);
CREATE INDEX index_entries_name ON mesh_30k_agents.index_entries (name, space);
DO $$ BEGIN
  IF has_table_privilege(to_regrole('mesh_writer'), 'mesh_30k_agents.agents', 'INSERT') THEN
    GRANT SELECT, INSERT, UPDATE, DELETE ON mesh_30k_agents.table_rows, mesh_30k_agents.index_entries TO mesh_writer;
  END IF;
END $$;
INSERT INTO mesh_30k_agents.migrations (version) VALUES (-2);
END IF; END $step$;

DO $$ BEGIN
IF to_regrole('mesh_writer') IS NULL THEN CREATE ROLE mesh_writer; END IF;
GRANT USAGE ON SCHEMA mesh_30k_agents TO mesh_writer;
GRANT SELECT ON mesh_30k_agents.migrations TO mesh_writer;
GRANT SELECT, INSERT, UPDATE ON mesh_30k_agents.spaces, mesh_30k_agents.fences, mesh_30k_agents.counts TO mesh_writer;
GRANT SELECT, INSERT, UPDATE, DELETE ON mesh_30k_agents.agents, mesh_30k_agents.bodies TO mesh_writer;
GRANT SELECT, INSERT, UPDATE, DELETE ON mesh_30k_agents.table_rows, mesh_30k_agents.index_entries TO mesh_writer;
EXCEPTION WHEN insufficient_privilege THEN
RAISE WARNING '%: connect the mesh as the owner, or have the role mesh_writer created and run this again', SQLERRM;
END $$;
COMMIT;
