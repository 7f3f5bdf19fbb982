/** Writes to an SQLite file of the current format, with checksums. Call these functions in a transaction. */
import { changedEntries } from "./index-entries.ts";
import { blobOf } from "./ordered-keys.ts";
import { readWrites, replacesRows } from "./row-writes.ts";
import { agentChecksum, headChecksum, valueChecksum } from "./sqlite-checksums.ts";
import { indexesDiffer, type SqliteReader } from "./sqlite-reader.ts";
import { byFirstIndex, bySecondIndex, type Table } from "./sqlite-schema.ts";
import type { StoredAgent } from "./store.ts";

const UPSERT = `
  INSERT INTO agents (name, hash, revision, due_ms, profile, record, fields, head_checksum, checksum)
  VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)
  ON CONFLICT (name) DO UPDATE
  SET hash = excluded.hash, revision = excluded.revision, due_ms = excluded.due_ms, profile = excluded.profile,
    record = excluded.record, fields = excluded.fields, head_checksum = excluded.head_checksum,
    checksum = excluded.checksum`;
/** Changes nothing if the stored agent needs a closer look: it is newer, has index entries, or is another agent. */
const UPSERT_PLAIN = `${UPSERT} WHERE excluded.revision >= revision AND fields IS NULL AND hash = excluded.hash`;
/** Leaves both indexes as they are. Changes nothing if a damaged index leads to another row. */
const UPSERT_ROW = `
  INSERT INTO table_rows VALUES (?, ?, ?, ?)
  ON CONFLICT (name, key) DO UPDATE SET value = excluded.value, checksum = excluded.checksum
  WHERE name = excluded.name AND key = excluded.key`;
const DELETE_ROW = `DELETE FROM ${byFirstIndex("table_rows")} WHERE name = ? AND key = ?`;

/** See `StoreAccess.save`. */
export function putAgents(file: SqliteReader, agents: readonly StoredAgent[]): void {
  const hasBodies = file.sql("SELECT 1 FROM bodies LIMIT 1").get() !== undefined;
  for (const agent of agents) {
    const name = Buffer.from(agent.name);
    const { record, rows, fields } = agent;
    const isPlain = record !== undefined && fields === undefined && !replacesRows(rows);
    if (isPlain && upsert(file, UPSERT_PLAIN, name, agent)) putRows(file, name, rows);
    else putWithContents(file, name, agent);
    if (hasBodies)
      file.sql("DELETE FROM bodies WHERE name = ? AND revision < ?").run(name, agent.revision);
  }
}

/** Writes or replaces a table row, or with a revision as its key, a body. */
export function putValue(
  { sql }: SqliteReader,
  name: Uint8Array,
  key: Uint8Array | number,
  value: Uint8Array,
): void {
  const checksum = valueChecksum(name, key, value);
  if (typeof key !== "number" && hasWritten(sql(UPSERT_ROW).run(name, key, value, checksum)))
    return;
  const insert =
    typeof key === "number"
      ? "INSERT OR REPLACE INTO bodies VALUES (?, ?, ?, ?)"
      : "INSERT OR REPLACE INTO table_rows VALUES (?, ?, ?, ?)";
  sql(insert).run(name, key, value, checksum);
}

function putWithContents(file: SqliteReader, name: Buffer, agent: StoredAgent): void {
  const { sql } = file;
  const { record, rows, fields } = agent;
  const old = file.head(name);
  // A damaged revision must not make the store skip a write, and damaged fields do not say which entries they had.
  const trusted = old === "damaged" ? undefined : old;
  if (trusted !== undefined && trusted.revision > agent.revision) return;
  if (old === "damaged") sql("DELETE FROM index_entries WHERE name = ? AND ?").run(name, 1);
  if (record !== undefined) upsert(file, UPSERT, name, agent);
  else deleteAll(file, "agents", name);
  if (old === "damaged" && record === undefined) deleteAll(file, "bodies", name);
  if (old !== undefined && (record === undefined || replacesRows(rows)))
    deleteAll(file, "table_rows", name);
  putRows(file, name, rows);
  const { removed, added } = changedEntries(agent.name, trusted?.fields, fields);
  for (const entry of removed)
    sql("DELETE FROM index_entries WHERE entry = ? AND name = ?").run(blobOf(entry), name);
  for (const entry of added)
    sql("INSERT INTO index_entries VALUES (?, ?)").run(blobOf(entry), name);
}

function putRows(file: SqliteReader, name: Buffer, rows: Uint8Array | undefined): void {
  for (const [text, value] of readWrites(rows)) {
    const key = blobOf(text);
    if (value !== undefined) putValue(file, name, key, value);
    else {
      file.sql(DELETE_ROW).run(name, key);
      file.assertAbsent("table_rows", name, key);
    }
  }
}

/** Returns whether the statement has written the agent. */
function upsert(
  { sql }: SqliteReader,
  statement: string,
  name: Buffer,
  agent: StoredAgent,
): boolean {
  const { hash, revision, dueMs, profile, record, fields } = agent;
  const head = headChecksum(name, revision, fields);
  const result = sql(statement).run(
    name,
    hash,
    revision,
    dueMs ?? null,
    profile ?? null,
    record as Uint8Array,
    fields ? Buffer.from(fields) : null,
    head,
    agentChecksum(head, agent),
  );
  return hasWritten(result);
}

function hasWritten(result: unknown): boolean {
  return (result as { changes: number }).changes > 0;
}

function deleteAll({ sql }: SqliteReader, table: Table, name: Buffer): void {
  sql(`DELETE FROM ${byFirstIndex(table)} WHERE name = ? AND ?`).run(name, 1);
  // A row that the first index has lost would otherwise return when the file is rebuilt.
  if (sql(`SELECT 1 FROM ${bySecondIndex(table)} WHERE name = ? LIMIT +?`).get(name, 1))
    throw indexesDiffer(table);
}
