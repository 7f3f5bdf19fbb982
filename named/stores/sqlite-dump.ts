/** Reads the agents' SQLite file in pages, on any connection. */
import type { SqliteDatabase } from "../../platform/databases/sqlite.ts";
import { hasRows } from "../state/record.ts";
import { type DumpWriter, FIRST_ROWS } from "./dump.ts";
import { blobOf, type KeyRange } from "./ordered-keys.ts";
import { pageLength } from "./row-writes.ts";
import { agentOfRow, bytesOf, pageOfRows, textOf } from "./rows.ts";

type Sql = SqliteDatabase["prepare"];
type SqlRow = Record<string, unknown>;

/** The most agents, or rows of one agent, that a dump reads in one step. */
const STEP_ROWS = 256;

/** See `StoreAccess.rows`. */
export function selectRows(
  sql: Sql,
  name: string,
  { from, to, reverse, limit }: KeyRange,
): Uint8Array {
  const select = (columns: string, most: number): SqlRow[] =>
    sql(`
      SELECT ${columns} FROM table_rows WHERE name = ? AND key >= ? AND key < ?
      ORDER BY key ${reverse ? "DESC" : ""} LIMIT ?`).all(
      Buffer.from(name),
      blobOf(from),
      blobOf(to),
      most,
    );
  return pageOfRows(
    select("key, value", limit === 1 ? 1 : fitting(select("length(value) AS size", limit))),
  );
}

/** Writes the whole contents of the file to `writer`, and yields after each short step. */
export function* dumpSteps(sql: Sql, writer: DumpWriter, hasTables: boolean): Generator<void> {
  for (const page of pagesOf(sql, "agents", "record")) {
    for (const row of page) {
      const agent = agentOfRow(textOf(row.name), row);
      writer.addAgent(agent);
      let range = hasTables && hasRows(agent.record as Uint8Array) ? FIRST_ROWS : undefined;
      while (range !== undefined) {
        range = writer.addRows(selectRows(sql, agent.name, { ...range, limit: 4 * STEP_ROWS }));
        if (range !== undefined) yield;
      }
    }
    yield;
  }
  for (const page of pagesOf(sql, "bodies", "body")) {
    for (const { name, revision, body } of page)
      writer.addBody({ name: textOf(name), revision: Number(revision), body: bytesOf(body) });
    yield;
  }
}

function* pagesOf(sql: Sql, table: string, blob: string): Iterable<SqlRow[]> {
  const select = (columns: string, after: number, most: number): SqlRow[] =>
    sql(`SELECT ${columns} FROM ${table} WHERE rowid > ? ORDER BY rowid LIMIT ?`).all(after, most);
  for (let after = 0; ; ) {
    const page = select(
      "rowid, *",
      after,
      fitting(select(`length(${blob}) AS size`, after, STEP_ROWS)),
    );
    if (page.length === 0) return;
    yield page;
    after = Number(page[page.length - 1].rowid);
  }
}

/** How many of these rows make a page. SQLite knows the length of a blob without reading it. */
function fitting(sizes: readonly SqlRow[]): number {
  return pageLength(sizes.map(({ size }) => Number(size)));
}
