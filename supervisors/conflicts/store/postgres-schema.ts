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

import { SCHEMA_NAME, type Schema } from "../../../base/platform/databases/postgres-migrations.ts";
import { entryOf, type LogDialect } from "./sql-log.ts";

export const POSTGRES_DIALECT: LogDialect = Object.freeze({
  log: `${SCHEMA_NAME}.log`,
  held: `${SCHEMA_NAME}.held`,
  order: "place",
  strings: "json_array_elements_text(?::text::json)",
  state: (alias: string) => `${alias}.state`,
  act: (alias: string) => `${alias}.act`,
});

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

/** Adds the signature of each append's last entry; see `base/trust/crypto/signed-head.ts`. */
const SIGNATURES = `
  ALTER TABLE ${SCHEMA_NAME}.log ADD COLUMN signature TEXT;
`;

/** The conflict log's tables. */
export const LOG_SCHEMA: Schema = {
  name: SCHEMA_NAME,
  file: "postgres-tables.sql",
  migrations: [FIRST, SIGNATURES],
  grants: [`SELECT, INSERT ON ${SCHEMA_NAME}.log`, `SELECT, INSERT, DELETE ON ${SCHEMA_NAME}.held`],
};

/** Version of the conflict log's tables that this program reads and writes. */
export const SCHEMA_VERSION: number = LOG_SCHEMA.migrations.length;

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
