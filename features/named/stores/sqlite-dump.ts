/** Reads the whole of the agents' SQLite file in short steps, on any connection. */
import { hasRows } from "../state/record.ts";
import { isDamaged } from "./damage.ts";
import { type DumpWriter, FIRST_ROWS } from "./dump.ts";
import { pageLength } from "./row-writes.ts";
import { bytesOf, textOf } from "./rows.ts";
import {
  agentColumns,
  indexesDiffer,
  intactAgent,
  type SqliteReader,
  type SqlRow,
} from "./sqlite-reader.ts";
import { bySecondIndex, columns, type Table } from "./sqlite-schema.ts";

/** The most agents, or rows of one agent, that a dump reads in one step. */
const STEP_ROWS = 256;

/** Writes the contents of the file to `writer`, and yields after each step. Throws as {@link SqliteReader} does. */
export function* dumpSteps(
  file: SqliteReader,
  writer: Pick<DumpWriter, "addAgent" | "addRows" | "addBody">,
): Generator<void> {
  for (const page of pagesOf(file, "agents", "record", agentColumns(file.format))) {
    for (const row of page) {
      const key = bytesOf(row.name);
      const name = textOf(key);
      const intact = intactAgent(name, key, row);
      const agent = intact ?? file.agent(name);
      // If the indexes have no such agent, or an intact one, the damage is in this row's name.
      if (agent === undefined || !(intact || isDamaged(agent.record)))
        throw indexesDiffer("agents");
      writer.addAgent(agent);
      const record = agent.record as Uint8Array;
      let range = hasRows(record) || isDamaged(record) ? FIRST_ROWS : undefined;
      while (range !== undefined) {
        range = writer.addRows(file.rows(name, { ...range, limit: 4 * STEP_ROWS }));
        if (range !== undefined) yield;
      }
    }
    yield;
  }
  for (const page of pagesOf(file, "bodies", "body", columns(file.format, "revision"))) {
    for (const row of page) {
      const [name, revision] = [textOf(bytesOf(row.name)), Number(row.revision)];
      const body = file.body(name, revision);
      if (body === undefined) throw indexesDiffer("bodies");
      writer.addBody({ name, revision, body });
    }
    yield;
  }
}

function* pagesOf(
  { sql, format }: SqliteReader,
  table: Table,
  blob: string,
  wanted: string,
): Iterable<SqlRow[]> {
  let [after, count] = [0, 0];
  const select = (list: string, most: number): SqlRow[] =>
    sql(`SELECT ${list} FROM ${table} WHERE rowid > ? ORDER BY rowid LIMIT +?`).all(after, most);
  for (;;) {
    // SQLite knows the length of a blob without reading it.
    const sizes = select(`length(${blob}) AS size`, STEP_ROWS).map(({ size }) => Number(size));
    const page = select(`rowid, ${columns(format, "name")}, ${wanted}`, pageLength(sizes));
    if (page.length === 0) break;
    for (const { rowid } of page) {
      if (Number(rowid) <= after) throw indexesDiffer(table);
      after = Number(rowid);
    }
    count += page.length;
    yield page;
  }
  if (sql(`SELECT count(*) AS n FROM ${bySecondIndex(table, format)}`).get()?.n !== count)
    throw indexesDiffer(table);
}
