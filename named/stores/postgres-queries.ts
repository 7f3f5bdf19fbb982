/** The statements of the PostgreSQL store. In each, `$1` is the mesh's name. */
import type { PgValue } from "../../platform/postgres.ts";
import { kindOfName, sectorOfHash } from "../../thread/names.ts";
import type { StoredAgent } from "../store.ts";
import { AGENTS } from "./postgres-schema.ts";

const CURRENT = "mesh = $1 AND set_aside_at IS NULL";
const SPACE = `(SELECT id FROM ${AGENTS}.spaces WHERE ${CURRENT})`;
const COLUMNS = "name, hash, revision, due_ms, profile, record";

/** Those of the sectors `$2` that still have the tokens `$3`. Their fences cannot change until the commit. */
const OWNED = `
  SELECT sector FROM ${AGENTS}.fences
  WHERE space = ${SPACE} AND (sector, token) IN (SELECT * FROM unnest($2::int[], $3::text[]))
  ORDER BY sector FOR UPDATE`;

type Statement =
  | ("load" | "loadBody" | "due" | "names" | "counts" | "save" | "swap" | "saveBody")
  | ("fence" | "moveFence" | "lockSpace" | "space" | "newSpace" | "setAside" | "leaveCut")
  | ("dumpAgents" | "dumpBody");

/** The statements by name. `save` and `saveBody` return the sectors that no fence refused. */
export const SQL: Readonly<Record<Statement, string>> = {
  load: `SELECT ${COLUMNS} FROM ${AGENTS}.agents WHERE space = ${SPACE} AND name = ANY($2::bytea[])`,
  loadBody: `SELECT body FROM ${AGENTS}.bodies WHERE space = ${SPACE} AND name = $2 AND revision = $3`,
  due: `
    SELECT name, due_ms FROM ${AGENTS}.agents
    WHERE space = ${SPACE} AND due_ms IS NOT NULL AND (due_ms, name) > ($2, $3) AND hash >= $4 AND hash < $5
    ORDER BY due_ms, name LIMIT $6`,
  names: `
    SELECT name FROM ${AGENTS}.agents WHERE space = ${SPACE} AND name >= $2 AND name < $3 ORDER BY name LIMIT $4`,
  counts: `
    SELECT kind, sum(agents) AS agents FROM ${AGENTS}.counts WHERE space = ${SPACE}
    GROUP BY kind HAVING sum(agents) > 0`,
  /** From `$4` on, the parameters are {@link columnsOf} the agents. `xmax` is 0 in a row that was inserted. */
  save: `
    WITH owned AS (${OWNED}),
    given AS (
      SELECT ${SPACE} AS space, g.*
      FROM unnest($4::int[], $5::bytea[], $6::bytea[], $7::bigint[], $8::bigint[], $9::float8[], $10::bytea[],
        $11::bytea[]) AS g (sector, kind, ${COLUMNS})
      WHERE sector IN (SELECT sector FROM owned)),
    written AS (
      INSERT INTO ${AGENTS}.agents AS a (space, ${COLUMNS})
      SELECT space, ${COLUMNS} FROM given WHERE record IS NOT NULL
      ON CONFLICT (space, name) DO UPDATE
      SET revision = excluded.revision, due_ms = excluded.due_ms, profile = excluded.profile, record = excluded.record
      WHERE excluded.revision >= a.revision
      RETURNING name, (xmax = 0)::int AS change),
    deleted AS (
      DELETE FROM ${AGENTS}.agents a USING given g
      WHERE g.record IS NULL AND (a.space, a.name) = (g.space, g.name) AND a.revision <= g.revision
      RETURNING a.name, -1 AS change),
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
  /** From `$2` on, {@link columnsOf} the records, and the expected ones. Returns the names that were swapped. */
  swap: `
    WITH given AS (
      SELECT ${SPACE} AS space, g.*
      FROM unnest($2::int[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bigint[], $7::float8[], $8::bytea[],
        $9::bytea[], $10::bytea[]) AS g (sector, kind, ${COLUMNS}, expected)),
    inserted AS (
      INSERT INTO ${AGENTS}.agents (space, ${COLUMNS})
      SELECT space, ${COLUMNS} FROM given WHERE expected IS NULL AND record IS NOT NULL ORDER BY name
      ON CONFLICT DO NOTHING RETURNING name, 1 AS change),
    updated AS (
      UPDATE ${AGENTS}.agents a SET record = g.record FROM given g
      WHERE g.record IS NOT NULL AND (a.space, a.name, a.record) = (g.space, g.name, g.expected)
      RETURNING a.name, 0 AS change),
    deleted AS (
      DELETE FROM ${AGENTS}.agents a USING given g
      WHERE g.record IS NULL AND (a.space, a.name, a.record) = (g.space, g.name, g.expected)
      RETURNING a.name, -1 AS change),
    changes AS (SELECT * FROM inserted UNION ALL SELECT * FROM updated UNION ALL SELECT * FROM deleted),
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
  fence: `SELECT token FROM ${AGENTS}.fences WHERE space = ${SPACE} AND sector = $2`,
  /** Replaces the token `$4`, or none, of the sector `$2` with `$3`. */
  moveFence: `
    INSERT INTO ${AGENTS}.fences AS f VALUES (${SPACE}, $2, $3)
    ON CONFLICT (space, sector) DO UPDATE SET token = excluded.token WHERE f.token = $4
    RETURNING sector`,
  lockSpace: "SELECT pg_advisory_xact_lock(hashtextextended('mesh-30k agents/' || $1, 30))",
  /** `cut` names the cut whose agents the space has, until the first write. */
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

/** The agents as one array for each column of `SQL.save`. */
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
  ];
}
