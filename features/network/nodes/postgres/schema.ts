/** The PostgreSQL tables that the nodes of a mesh share, and the statements on them. In each, `$1` is the mesh's name. */
import type { Schema } from "../../../../base/platform/databases/postgres-migrations.ts";

/** The schema's name. */
export const NODES = "mesh_30k_nodes";

/**
 * The first migration. It has no foreign keys, because each append would then lock the mesh's row, which every lease
 * renewal updates.
 */
const FIRST = `
  CREATE TABLE ${NODES}.meshes (
    name TEXT PRIMARY KEY,
    id TEXT NOT NULL,
    owner TEXT NOT NULL,
    shared_store TEXT NOT NULL,
    created_ms BIGINT NOT NULL,
    revision BIGINT NOT NULL DEFAULT 0
  );
  CREATE TABLE ${NODES}.records (
    mesh TEXT NOT NULL,
    key TEXT NOT NULL,
    revision BIGINT NOT NULL,
    value TEXT NOT NULL,
    PRIMARY KEY (mesh, key)
  ) WITH (fillfactor = 50);
  CREATE TABLE ${NODES}.handoffs (
    mesh TEXT NOT NULL,
    name TEXT NOT NULL,
    bytes BYTEA NOT NULL,
    PRIMARY KEY (mesh, name)
  );
  CREATE TABLE ${NODES}.log_entries (
    mesh TEXT NOT NULL,
    log TEXT NOT NULL,
    number BIGINT NOT NULL,
    written_ms BIGINT NOT NULL,
    bytes BYTEA NOT NULL,
    PRIMARY KEY (mesh, log, number)
  ) WITH (vacuum_truncate = false);
  ALTER TABLE ${NODES}.log_entries ALTER COLUMN bytes SET STORAGE EXTERNAL;
`;

/** The migrations and grants. */
export const NODES_SCHEMA: Schema = {
  name: NODES,
  file: "postgres-nodes.sql",
  migrations: [FIRST],
  grants: [
    `SELECT, INSERT, UPDATE, DELETE ON ${NODES}.meshes, ${NODES}.records, ${NODES}.handoffs, ${NODES}.log_entries`,
  ],
};

const NOW_MS = "(extract(epoch FROM clock_timestamp()) * 1000)::bigint";
/**
 * An SQL condition that is always true, used for its side effects on the statement that contains it. It turns
 * `synchronous_commit` on if it is off, and limits the wait for locks to 2 s. That also works behind a connection
 * pooler.
 */
const DURABLY = `set_config('synchronous_commit',
  replace(current_setting('synchronous_commit'), 'off', 'on'), true)
  || set_config('lock_timeout', '2s', true) IS NOT NULL`;
const LOG = `${NODES}.log_entries WHERE mesh = $1 AND log = $2`;
const LAST = `coalesce((SELECT number FROM ${LOG} ORDER BY number DESC LIMIT 1), 0)`;
/** Generated secrets are rows of `handoffs` whose names begin with `#`. */
const SECRET = `${NODES}.handoffs WHERE mesh = $1 AND name = '#' || $2`;
const HANDOFFS = `${NODES}.handoffs WHERE mesh = $1 AND name NOT LIKE '#%'`;
/**
 * The counters of `database-mark.ts` are such rows too. Their bytes are the count and the time of its last raise, each as
 * a big-endian number, so that bytes compare as the counts do.
 */
const MARK = "'#mark '";
const COUNT = "('x' || encode(substring(bytes FOR 8), 'hex'))::bit(64)::bigint";

/** The part of {@link hasMark} that tests the counter, whose id and count are the parameters from number `first`. */
function hasCount(first: number): string {
  const row = `mesh = $1 AND name = ${MARK} || $${first} AND bytes >= int8send($${first + 1})`;
  return `($${first}::text IS NULL OR EXISTS (SELECT FROM ${NODES}.handoffs WHERE ${row}))`;
}

/** A condition that the database has a mark, whose `markValues` are the five parameters from number `first`. */
function hasMark(first: number): string {
  const [log, number, writtenMs] = [2, 3, 4].map((i) => `$${first + i}`);
  // Entries are deleted from a log's beginning, so a later one in place of the marked one shows that it was there.
  return `(${hasCount(first)} AND (${log}::text IS NULL OR (
      SELECT number > ${number}::bigint OR written_ms = ${writtenMs} FROM ${NODES}.log_entries
      WHERE mesh = $1 AND log = ${log} AND number >= ${number} ORDER BY number LIMIT 1) IS TRUE))`;
}

/** Raises a counter if the database has its mark. The parameters from number `first` are the mark and the new count. */
function raiseMark(first: number): string {
  return `
    UPDATE ${NODES}.handoffs SET bytes = greatest(bytes, int8send($${first + 5}) || int8send(${NOW_MS}))
    WHERE mesh = $1 AND name = ${MARK} || $${first}::text AND ${hasMark(first)} AND ${DURABLY} RETURNING name`;
}

type Statement =
  | ("mesh" | "register" | "setOwner" | "clear" | "move")
  | ("secret" | "addSecret" | "deleteSecret")
  | ("beginMark" | "hasMark" | "raiseMark" | "markCount" | "latestEntry")
  | ("records" | "setRecord" | "handoffNames" | "discard" | "logs" | "setEntries")
  | ("write" | "changes" | "keep" | "kept" | "append" | "last" | "entries" | "forget");

/** Each write of a running node is one statement, so that a node that is cut off or paused never keeps a lock. */
export const SQL: Readonly<Record<Statement, string>> = {
  mesh: `SELECT id, owner, shared_store, revision FROM ${NODES}.meshes WHERE name = $1`,
  register: `INSERT INTO ${NODES}.meshes VALUES ($1, $2, $3, $4, ${NOW_MS}) ON CONFLICT DO NOTHING RETURNING id`,
  setOwner: `UPDATE ${NODES}.meshes SET owner = $2 WHERE name = $1`,
  move: `
    UPDATE ${NODES}.meshes SET shared_store = $2, created_ms = ${NOW_MS}
    WHERE name = $1 AND shared_store <> $2 RETURNING id`,
  clear: `
    WITH records AS (DELETE FROM ${NODES}.records WHERE mesh = $1),
    handoffs AS (DELETE FROM ${HANDOFFS})
    DELETE FROM ${NODES}.log_entries WHERE mesh = $1`,
  secret: `SELECT bytes FROM ${SECRET}`,
  addSecret: `
    INSERT INTO ${NODES}.handoffs AS h VALUES ($1, '#' || $2, $3)
    ON CONFLICT (mesh, name) DO UPDATE SET bytes = h.bytes RETURNING bytes`,
  deleteSecret: `DELETE FROM ${SECRET}`,
  /** Creates the counter `$2` unless it exists, and deletes those that were not raised for `$3` ms. */
  beginMark: `
    WITH unused AS (
      DELETE FROM ${NODES}.handoffs WHERE mesh = $1 AND starts_with(name, ${MARK}) AND name <> ${MARK} || $2
      AND substring(bytes FROM 9) < int8send(${NOW_MS} - $3))
    INSERT INTO ${NODES}.handoffs AS h VALUES ($1, ${MARK} || $2, int8send(0) || int8send(${NOW_MS}))
    ON CONFLICT (mesh, name) DO UPDATE SET bytes = substring(h.bytes FOR 8) || int8send(${NOW_MS})
    RETURNING ${COUNT} AS count`,
  hasMark: `SELECT ${hasMark(2)} AS has_mark`,
  raiseMark: raiseMark(2),
  markCount: `SELECT ${COUNT} AS count FROM ${NODES}.handoffs WHERE mesh = $1 AND name = ${MARK} || $2`,
  /** The latest entry but `$3` in the logs of the journal `$2`. Their names are `$2`, `$2-1`, `$2-2` and so on. */
  latestEntry: `
    SELECT bytes FROM ${NODES}.log_entries WHERE mesh = $1 AND split_part(log, '-', 1) = $2
    ORDER BY length(log) DESC, log DESC, number DESC LIMIT 1 OFFSET $3`,
  records: `SELECT key, revision, value FROM ${NODES}.records WHERE mesh = $1 AND key LIKE $2`,
  setRecord: `UPDATE ${NODES}.records SET value = $3 WHERE mesh = $1 AND key = $2`,
  /** A row's `xmin` changes whenever the row is written. */
  handoffNames: `SELECT name, xmin::text AS version FROM ${HANDOFFS}`,
  discard: `DELETE FROM ${HANDOFFS} AND (name, xmin::text) IN (SELECT * FROM unnest($2::text[], $3::text[]))`,
  logs: `
    SELECT log, count(*) AS entries, ${NOW_MS} - max(written_ms) AS idle_ms
    FROM ${NODES}.log_entries WHERE mesh = $1 GROUP BY log`,
  setEntries: `
    UPDATE ${NODES}.log_entries e SET bytes = g.bytes FROM unnest($3::bigint[], $4::bytea[]) AS g (number, bytes)
    WHERE mesh = $1 AND log = $2 AND e.number = g.number`,
  /**
   * Writes records by compare-and-set. The lock on the mesh's row makes revisions commit in order, so a reader misses
   * none. A node that was paused while the secret was replaced is no longer the owner `$5`, and writes nothing.
   * Neither does one whose mark the database lacks.
   */
  write: `
    WITH marked AS (${raiseMark(6)}),
    next AS (
      UPDATE ${NODES}.meshes SET revision = revision + 1
      WHERE name = $1 AND owner = $5 AND ($6 IS NULL OR EXISTS (SELECT FROM marked)) AND ${DURABLY} RETURNING revision),
    given AS (SELECT * FROM next, unnest($2::text[], $3::bigint[], $4::text[]) AS g (key, expected, value)),
    updated AS (
      UPDATE ${NODES}.records r SET revision = g.revision, value = g.value FROM given g
      WHERE r.mesh = $1 AND r.key = g.key AND r.revision = g.expected RETURNING r.key, r.revision),
    inserted AS (
      INSERT INTO ${NODES}.records SELECT $1, key, revision, value FROM given WHERE expected = 0
      ON CONFLICT DO NOTHING RETURNING key, revision)
    SELECT * FROM updated UNION ALL SELECT * FROM inserted`,
  /** It tests only the counter, because this text is most of an idle node's traffic. Each write tests the whole mark. */
  changes: `
    SELECT m.created_ms, m.revision AS latest, ${hasCount(3)} AS has_count, r.key, r.revision, r.value
    FROM ${NODES}.meshes m LEFT JOIN ${NODES}.records r ON r.mesh = m.name AND r.revision > $2
    WHERE m.name = $1 ORDER BY r.revision, r.key`,
  /** The values come as one binary parameter with their offsets, because an array of them would travel as hex text. */
  keep: `
    INSERT INTO ${NODES}.handoffs SELECT $1, name, substring($5::bytea FROM start + 1 FOR length)
    FROM unnest($2::text[], $3::int[], $4::int[]) AS part (name, start, length) WHERE ${DURABLY}
    ON CONFLICT (mesh, name) DO UPDATE SET bytes = excluded.bytes`,
  kept: `SELECT name, bytes FROM ${NODES}.handoffs WHERE mesh = $1 AND name = ANY ($2::text[])`,
  /**
   * Appends a log entry. If a journal batch and a takeover's end marker (a seal) race for the same entry number, the
   * primary key admits only one of them.
   */
  append: `
    INSERT INTO ${NODES}.log_entries SELECT $1, $2, last + 1, ${NOW_MS}, $3 FROM (SELECT ${LAST} AS last OFFSET 0) log
    WHERE last = coalesce($4::bigint, last) AND ${hasMark(5)} AND ${DURABLY}
    ON CONFLICT DO NOTHING RETURNING number, written_ms`,
  last: `SELECT number, written_ms, bytes FROM ${LOG} ORDER BY number DESC LIMIT 1`,
  /** Reads a page of about 8 MiB of a log's entries. */
  entries: `
    SELECT number, written_ms, bytes FROM (
      SELECT *, sum(length(bytes)) OVER (ORDER BY number) - length(bytes) AS preceding
      FROM ${LOG} AND number >= $3 ORDER BY number LIMIT 10000) page
    WHERE preceding < 8388608 ORDER BY number`,
  forget: `DELETE FROM ${LOG} AND number < $3`,
};
