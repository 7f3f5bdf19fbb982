-- The tables of the schema mesh_30k_nodes, and a role with the privileges that a mesh needs, no more. For the
-- database's owner, also after an upgrade: psql -v ON_ERROR_STOP=1 -f FILE mesh. Made by `npm run docs:sql`.
BEGIN;
SET LOCAL client_min_messages = warning;
SELECT pg_advisory_xact_lock(3030, 30000);
CREATE SCHEMA IF NOT EXISTS mesh_30k_nodes;
CREATE TABLE IF NOT EXISTS mesh_30k_nodes.migrations (version INTEGER PRIMARY KEY, done_at TIMESTAMPTZ NOT NULL DEFAULT now());

DO $step$ BEGIN IF NOT EXISTS (SELECT FROM mesh_30k_nodes.migrations WHERE abs(version) = 1) THEN
CREATE TABLE mesh_30k_nodes.meshes (
  name TEXT PRIMARY KEY,
  id TEXT NOT NULL,
  owner TEXT NOT NULL,
  shared_store TEXT NOT NULL,
  created_ms BIGINT NOT NULL,
  revision BIGINT NOT NULL DEFAULT 0
);
CREATE TABLE mesh_30k_nodes.records (
  mesh TEXT NOT NULL,
  key TEXT NOT NULL,
  revision BIGINT NOT NULL,
  value TEXT NOT NULL,
  PRIMARY KEY (mesh, key)
) WITH (fillfactor = 50);
CREATE TABLE mesh_30k_nodes.handoffs (
  mesh TEXT NOT NULL,
  name TEXT NOT NULL,
  bytes BYTEA NOT NULL,
  PRIMARY KEY (mesh, name)
);
CREATE TABLE mesh_30k_nodes.log_entries (
  mesh TEXT NOT NULL,
  log TEXT NOT NULL,
  number BIGINT NOT NULL,
  written_ms BIGINT NOT NULL,
  bytes BYTEA NOT NULL,
  PRIMARY KEY (mesh, log, number)
) WITH (vacuum_truncate = false);
ALTER TABLE mesh_30k_nodes.log_entries ALTER COLUMN bytes SET STORAGE EXTERNAL;
INSERT INTO mesh_30k_nodes.migrations (version) VALUES (1);
END IF; END $step$;

DO $$ BEGIN
IF to_regrole('mesh_writer') IS NULL THEN CREATE ROLE mesh_writer; END IF;
GRANT USAGE ON SCHEMA mesh_30k_nodes TO mesh_writer;
GRANT SELECT ON mesh_30k_nodes.migrations TO mesh_writer;
GRANT SELECT, INSERT, UPDATE, DELETE ON mesh_30k_nodes.meshes, mesh_30k_nodes.records, mesh_30k_nodes.handoffs, mesh_30k_nodes.log_entries TO mesh_writer;
EXCEPTION WHEN insufficient_privilege THEN
RAISE WARNING '%: connect the mesh as the owner, or have the role mesh_writer created and run this again', SQLERRM;
END $$;
COMMIT;
