/** The statements of the PostgreSQL store. In each, `$1` is the mesh's name. */

import { sectorOfHash } from "../../../actors/thread/names.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type { PgValue } from "../../../base/platform/databases/postgres.ts";
import { entriesOf } from "./index-entries.ts";
import { blobOf } from "./ordered-keys.ts";
import { AGENTS } from "./postgres-schema.ts";
import { PAGE_BYTES, readWrites, replacesRows } from "./row-writes.ts";
import type { StoredAgent } from "./store.ts";

const CURRENT = "mesh = $1 AND set_aside_at IS NULL";
const SPACE = `(SELECT id FROM ${AGENTS}.spaces WHERE ${CURRENT})`;
const COLUMNS = "name, hash, revision, due_ms, profile, record, fields";

/** Selects the sectors in `$2` whose fences still have the tokens `$3`, and locks those fences until the commit. */
const OWNED = `
  SELECT sector FROM ${AGENTS}.fences
  WHERE space = ${SPACE} AND (sector, token) IN (SELECT * FROM unnest($2::int[], $3::text[]))
  ORDER BY sector FOR UPDATE`;

/** Selects the agents given in the parameters from `$4` on, if their sectors are in `owned`. */
const GIVEN = `
  SELECT ${SPACE} AS space, g.*
  FROM unnest($4::int[], $5::bytea[], $6::bytea[], $7::bigint[], $8::bigint[], $9::float8[], $10::bytea[],
    $11::bytea[], $12::bytea[]) AS g (sector, kind, ${COLUMNS})
  WHERE sector IN (SELECT sector FROM owned)`;

/**
 * SQL that replaces the index entries of the agents in `changed`. `names` and `entries` are the parameters filled by
 * {@link entryColumnsOf}.
 */
const replaceEntries = (names: string, entries: string): string => `
  entries AS (SELECT * FROM unnest(${names}::bytea[], ${entries}::bytea[]) AS e (name, entry) JOIN changed USING (name)),
  unindexed AS (
    DELETE FROM ${AGENTS}.index_entries
    WHERE space = ${SPACE} AND name = ANY(ARRAY(SELECT name FROM changed))
      AND entry NOT IN (SELECT unnest(${entries}::bytea[]))),
  indexed AS (INSERT INTO ${AGENTS}.index_entries SELECT ${SPACE}, entry, name FROM entries ON CONFLICT DO NOTHING)`;

const selectRows = (order: string, [name, from, to, limit] = ["$2", "$3", "$4", "$5"]): string => `
  SELECT key, value FROM (
    SELECT key, value, sum(length(value)) OVER (ORDER BY key ${order}) - length(value) AS preceding
    FROM (
      SELECT key, value FROM ${AGENTS}.table_rows WHERE space = ${SPACE} AND name = ${name} AND key >= ${from} AND key < ${to}
      ORDER BY key ${order} LIMIT ${limit}) page) sized
  WHERE preceding < ${PAGE_BYTES} ORDER BY key ${order}`;

const ENTRIES = `${AGENTS}.index_entries e WHERE space = ${SPACE} AND entry >= $2 AND entry < $3`;
const selectEntries = (order: string): string => `
  SELECT entry, name, (SELECT fields FROM ${AGENTS}.agents a WHERE (a.space, a.name) = (e.space, e.name))
  FROM ${ENTRIES} ORDER BY entry ${order} LIMIT $4`;

type Statement =
  | ("rows" | "rowsReversed" | "rowRanges")
  | ("scanIndex" | "scanIndexReversed" | "countIndex" | "reindex")
  | (
      | "load"
      | "loadFirst"
      | "loadBody"
      | "due"
      | "names"
      | "sizes"
      | "counts"
      | "save"
      | "swap"
      | "saveBody"
    )
  | ("fences" | "moveFences" | "lockSpace" | "space" | "newSpace" | "setAside" | "leaveCut")
  | ("dumpAgents" | "dumpBody");

/** The statements by name. `save` and `saveBody` return the sectors that no fence refused. */
export const SQL: Readonly<Record<Statement, string>> = {
  load: `SELECT ${COLUMNS} FROM ${AGENTS}.agents WHERE space = ${SPACE} AND name = ANY($2::bytea[])`,
  /** Like `load`, but returns a null record for each agent once the earlier records add up to `$3` bytes. */
  loadFirst: `
    SELECT name, hash, revision, due_ms, profile, fields,
      CASE WHEN sum(octet_length(record)) OVER (ORDER BY place) - octet_length(record) < $3::bigint THEN record END AS record
    FROM unnest($2::bytea[]) WITH ORDINALITY given(name, place) JOIN ${AGENTS}.agents USING (name)
    WHERE space = ${SPACE}`,
  loadBody: `SELECT body FROM ${AGENTS}.bodies WHERE space = ${SPACE} AND name = $2 AND revision = $3`,
  rows: selectRows("ASC"),
  rowsReversed: selectRows("DESC"),
  rowRanges: `
    SELECT place::int, key, value
    FROM unnest($2::bytea[], $3::bytea[], $4::bytea[], $5::bigint[]) WITH ORDINALITY AS wanted (agent, low, high, most, place),
      LATERAL (${selectRows("ASC", ["agent", "low", "high", "most"])}) found
    ORDER BY place, key`,
  scanIndex: selectEntries("ASC"),
  scanIndexReversed: selectEntries("DESC"),
  countIndex: `SELECT count(*) AS n FROM (SELECT 1 FROM ${ENTRIES} ORDER BY entry LIMIT $4) found`,
  /** The parameters from `$4` on are the results of {@link columnsOf} and {@link entryColumnsOf}. */
  reindex: `
    WITH owned AS (${OWNED}),
    given AS (${GIVEN}),
    changed AS (
      UPDATE ${AGENTS}.agents a SET fields = g.fields FROM given g
      WHERE (a.space, a.name, a.record) = (g.space, g.name, g.record) RETURNING a.name),
    ${replaceEntries("$13", "$14")}
    SELECT sector FROM owned`,
  due: `
    SELECT name, due_ms FROM ${AGENTS}.agents
    WHERE space = ${SPACE} AND due_ms IS NOT NULL AND (due_ms, name) > ($2, $3) AND hash >= $4 AND hash < $5
    ORDER BY due_ms, name LIMIT $6`,
  names: `
    SELECT name FROM ${AGENTS}.agents WHERE space = ${SPACE} AND name >= $2 AND name < $3 ORDER BY name LIMIT $4`,
  sizes: `
    SELECT name, length(record)
      + coalesce((SELECT sum(length(body)) FROM ${AGENTS}.bodies b WHERE (b.space, b.name) = (a.space, a.name)), 0)
      + coalesce((SELECT sum(length(key) + length(value)) FROM ${AGENTS}.table_rows r
          WHERE (r.space, r.name) = (a.space, a.name)), 0) AS bytes
    FROM ${AGENTS}.agents a WHERE space = ${SPACE} AND name >= $2 AND name < $3 ORDER BY name LIMIT $4`,
  counts: `
    SELECT kind, sum(agents) AS agents FROM ${AGENTS}.counts WHERE space = ${SPACE}
    GROUP BY kind HAVING sum(agents) > 0`,
  /**
   * The parameters from `$4` on are the result of {@link saveColumnsOf}. `xmax` is 0 in a row that was inserted rather
   * than updated.
   */
  save: `
    WITH owned AS (${OWNED}),
    given AS (${GIVEN}),
    written AS (
      INSERT INTO ${AGENTS}.agents AS a (space, ${COLUMNS})
      SELECT space, ${COLUMNS} FROM given WHERE record IS NOT NULL
      ON CONFLICT (space, name) DO UPDATE
      SET revision = excluded.revision, due_ms = excluded.due_ms, profile = excluded.profile, record = excluded.record,
        fields = excluded.fields
      WHERE excluded.revision >= a.revision
      RETURNING name, (xmax = 0)::int AS change),
    deleted AS (
      DELETE FROM ${AGENTS}.agents a USING given g
      WHERE g.record IS NULL AND (a.space, a.name) = (g.space, g.name) AND a.revision <= g.revision
      RETURNING a.name, -1 AS change),
    changed AS (SELECT name FROM written UNION ALL SELECT name FROM deleted),
    ${replaceEntries("$13", "$14")},
    writes AS (
      SELECT * FROM unnest($15::bytea[], $16::bytea[], $17::bytea[]) AS w (name, key, value) JOIN changed USING (name)),
    obsolete AS (
      SELECT name, key FROM writes WHERE value IS NULL
      UNION ALL (
        SELECT name, key FROM ${AGENTS}.table_rows
        WHERE space = ${SPACE} AND name = ANY(ARRAY(SELECT name FROM changed INTERSECT SELECT unnest($18::bytea[])))
        EXCEPT SELECT name, key FROM writes)),
    rows_deleted AS (
      DELETE FROM ${AGENTS}.table_rows WHERE ctid = ANY(ARRAY(
        SELECT (SELECT ctid FROM ${AGENTS}.table_rows r WHERE (r.space, r.name, r.key) = (${SPACE}, o.name, o.key))
        FROM obsolete o))),
    rows_written AS (
      INSERT INTO ${AGENTS}.table_rows SELECT ${SPACE}, name, key, value FROM writes WHERE value IS NOT NULL
      ON CONFLICT (space, name, key) DO UPDATE SET value = excluded.value),
    superseded AS (
      DELETE FROM ${AGENTS}.bodies b USING given g
      WHERE (b.space, b.name) = (g.space, g.name) AND b.revision < g.revision),
    counted AS (
      INSERT INTO ${AGENTS}.counts AS c (space, sector, kind, agents)
      SELECT space, sector, kind, sum(change)
      FROM (SELECT * FROM written UNION ALL SELECT * FROM deleted) changes JOIN given USING (name)
      WHERE change <> 0 GROUP BY space, sector, kind
      ON CONFLICT (space, sector, kind) DO UPDATE SET agents = c.agents + excluded.agents)
    SELECT sector FROM owned`,
  /**
   * The parameters from `$2` on are {@link columnsOf} the new records, then the expected records, then the index
   * entries. Returns the names that were swapped.
   */
  swap: `
    WITH given AS (
      SELECT ${SPACE} AS space, g.*
      FROM unnest($2::int[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bigint[], $7::float8[], $8::bytea[],
        $9::bytea[], $10::bytea[], $11::bytea[]) AS g (sector, kind, ${COLUMNS}, expected)),
    inserted AS (
      INSERT INTO ${AGENTS}.agents (space, ${COLUMNS})
      SELECT space, ${COLUMNS} FROM given WHERE expected IS NULL AND record IS NOT NULL ORDER BY name
      ON CONFLICT DO NOTHING RETURNING name, 1 AS change),
    updated AS (
      UPDATE ${AGENTS}.agents a SET record = g.record, fields = g.fields FROM given g
      WHERE g.record IS NOT NULL AND (a.space, a.name, a.record) = (g.space, g.name, g.expected)
      RETURNING a.name, 0 AS change),
    deleted AS (
      DELETE FROM ${AGENTS}.agents a USING given g
      WHERE g.record IS NULL AND (a.space, a.name, a.record) = (g.space, g.name, g.expected)
      RETURNING a.name, -1 AS change),
    changes AS (SELECT * FROM inserted UNION ALL SELECT * FROM updated UNION ALL SELECT * FROM deleted),
    changed AS (SELECT name FROM changes),
    ${replaceEntries("$12", "$13")},
    counted AS (
      INSERT INTO ${AGENTS}.counts AS c (space, sector, kind, agents)
      SELECT space, sector, kind, sum(change) FROM changes JOIN given USING (name)
      WHERE change <> 0 GROUP BY space, sector, kind ORDER BY sector, kind
      ON CONFLICT (space, sector, kind) DO UPDATE SET agents = c.agents + excluded.agents)
    SELECT name FROM changes`,
  saveBody: `
    WITH owned AS (${OWNED}),
    written AS (
      INSERT INTO ${AGENTS}.bodies SELECT ${SPACE}, $4::bytea, $5::bigint, $6::bytea FROM owned
      ON CONFLICT (space, name, revision) DO UPDATE SET body = excluded.body)
    SELECT sector FROM owned`,
  fences: `SELECT sector, token FROM ${AGENTS}.fences WHERE space = ${SPACE} AND sector = ANY($2::int[])`,
  /** Sets the fence token of the sectors `$2` to `$3`, for each that has its token in `$4` or has none. */
  moveFences: `
    INSERT INTO ${AGENTS}.fences AS f SELECT ${SPACE}, sector, $3 FROM unnest($2::int[]) AS sector ORDER BY sector
    ON CONFLICT (space, sector) DO UPDATE SET token = excluded.token
    WHERE f.token = ($4::text[])[array_position($2::int[], f.sector)]
    RETURNING sector`,
  lockSpace: "SELECT pg_advisory_xact_lock(hashtextextended('mesh-30k agents/' || $1, 30))",
  /**
   * Describes the mesh's current space. `cut` names the mesh snapshot from which the space was filled, until the first
   * write clears it.
   */
  space: `
    SELECT cut, EXISTS (SELECT 1 FROM ${AGENTS}.agents WHERE space = s.id)
      OR EXISTS (SELECT 1 FROM ${AGENTS}.bodies WHERE space = s.id) AS is_used
    FROM ${AGENTS}.spaces s WHERE ${CURRENT}`,
  newSpace: `INSERT INTO ${AGENTS}.spaces (mesh, cut) VALUES ($1, $2) ON CONFLICT DO NOTHING`,
  setAside: `UPDATE ${AGENTS}.spaces SET set_aside_at = now() WHERE ${CURRENT}`,
  leaveCut: `UPDATE ${AGENTS}.spaces SET cut = NULL WHERE ${CURRENT} AND cut IS NOT NULL`,
  dumpAgents: `
    SELECT ${COLUMNS} FROM ${AGENTS}.agents WHERE space = ${SPACE} AND name > $2 ORDER BY name LIMIT $3`,
  dumpBody: `
    SELECT name, revision, body FROM ${AGENTS}.bodies WHERE space = ${SPACE} AND (name, revision) > ($2, $3)
    ORDER BY name, revision LIMIT 1`,
};

/** The agents as one array for each column of `agents`, after their sectors and kinds. */
export function columnsOf(agents: readonly StoredAgent[], sectors: number): PgValue[] {
  return [
    agents.map(({ hash }) => sectorOfHash(hash, sectors)),
    agents.map(({ name }) => Buffer.from(kindOfName(name))),
    agents.map(({ name }) => Buffer.from(name)),
    agents.map(({ hash }) => hash),
    agents.map(({ revision }) => revision),
    agents.map(({ dueMs }) => dueMs ?? null),
    agents.map(({ profile }) => profile ?? null),
    agents.map(({ record }) => record ?? null),
    agents.map(({ fields }) => (fields === undefined ? null : Buffer.from(fields))),
  ];
}

/** Two parallel arrays with one element per index entry: the agent's name, and the entry. */
export function entryColumnsOf(agents: readonly StoredAgent[]): PgValue[] {
  const all = agents.flatMap(({ name, fields }) =>
    entriesOf(name, fields).map((entry) => ({ name, entry })),
  );
  return [all.map(({ name }) => Buffer.from(name)), all.map(({ entry }) => blobOf(entry))];
}

/**
 * The parameters of `SQL.save`: the agents, their index entries, their row writes, and the names of agents whose
 * earlier rows are all deleted.
 */
export function saveColumnsOf(agents: readonly StoredAgent[], sectors: number): PgValue[] {
  const writes = agents.flatMap(({ name, rows }) =>
    [...readWrites(rows)].map(([key, value]) => ({ name, key, value })),
  );
  const cleared = agents.filter(({ record, rows }) => record === undefined || replacesRows(rows));
  return [
    ...columnsOf(agents, sectors),
    ...entryColumnsOf(agents),
    writes.map(({ name }) => Buffer.from(name)),
    writes.map(({ key }) => blobOf(key)),
    writes.map(({ value }) => value ?? null),
    cleared.map(({ name }) => Buffer.from(name)),
  ];
}
