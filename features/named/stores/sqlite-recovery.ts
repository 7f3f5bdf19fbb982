/** Builds a sound SQLite store from the pages of a damaged one. */

import { rmSync } from "node:fs";
import { parseJson } from "../../../base/coordination/primitives/values.ts";
import {
  cachedPrepare,
  openPrivateSqlite,
  type SqliteDatabase,
  transaction,
} from "../../../base/platform/databases/sqlite.ts";
import { type SqliteCell, SqliteCells } from "../../../base/platform/databases/sqlite-cells.ts";
import { HeaderAt, SqlitePages } from "../../../base/platform/databases/sqlite-pages.ts";
import { syncFile } from "../../../base/platform/files/atomic-write.ts";
import { FORMAT, migrate } from "../../../storage/migrations/sqlite-store.ts";
import { isKnownFormat, readHead } from "../state/record.ts";
import { DAMAGED } from "./damage.ts";
import { bytesOf, textOf } from "./rows.ts";
import { matches, valueChecksum } from "./sqlite-checksums.ts";
import { damagedAgent, intactAgent, SqliteReader } from "./sqlite-reader.ts";
import { INCREMENTAL } from "./sqlite-schema.ts";
import { putAgents, putValue } from "./sqlite-writes.ts";
import { RESERVED_PREFIX } from "./store.ts";

/** What follows the agent's name in a key: a row's key, a body's revision, or {@link AGENT}. */
type Key = Uint8Array | number | typeof AGENT;
const AGENT = "agent";

/** The keys of intact rows, and those that indexes list. `id` is the rowid, and the type of `key` tells the table. */
const SCRATCH_SCHEMA = `
  CREATE TABLE intact (name, key, id, PRIMARY KEY (name, key, id)) WITHOUT ROWID;
  CREATE INDEX intact_ids ON intact (id);
  CREATE TABLE listed (name, key, id, indexes, PRIMARY KEY (name, key)) WITHOUT ROWID;`;
/** A key that only one index has, for a row that is intact under another key, is damage to that index and no loss. */
const FIND_LOST = `
  CREATE TABLE lost AS SELECT name, key FROM listed l
  WHERE NOT EXISTS (SELECT 1 FROM intact i WHERE i.name = l.name AND i.key = l.key)
    AND (indexes > 1 OR NOT EXISTS (SELECT 1 FROM intact i WHERE i.id = l.id AND typeof(i.key) = typeof(l.key)))`;

/** What {@link recoverStore} has learned about the damaged file. */
export interface Recovery {
  /** False if agents or rows may be lost together with their keys, so that nothing marks them as damaged. */
  readonly hasAllKeys: boolean;
  /** The row of its table `meta`, if that is readable. */
  readonly meta: { readonly journalBatch: number; readonly commits: number } | undefined;
}

/**
 * Writes the new store `target`, whose count of commits is `commits`. It has every intact record, body and row of
 * `source`, and `DAMAGED` for each lost one whose key is known.
 * Throws the errors of the file system, and leaves `source` unchanged.
 */
export function recoverStore(source: string, target: string, commits: number): Recovery {
  using pages = new SqlitePages(source);
  const cells = new SqliteCells(pages);
  const scratchPath = `${target}-keys`;
  const [db, scratch] = [target, scratchPath].map(createUnsynced);
  let meta: Recovery["meta"];
  try {
    scratch.exec(`BEGIN; ${SCRATCH_SCHEMA}`);
    transaction(db, () => {
      migrate(db, 0);
      meta = copyCells(cells, new SqliteReader(db, FORMAT), cachedPrepare(scratch));
      db.exec(`UPDATE meta SET commits = ${commits}; PRAGMA application_id = ${commits}`);
    });
    scratch.exec("COMMIT");
  } finally {
    db.close();
    scratch.close();
    rmSync(scratchPath);
  }
  syncFile(target);
  // A key is in its table and in each of that table's indexes.
  const copiesOfKey = pages.page(1).readInt32BE(HeaderAt.USER_VERSION) === FORMAT ? 3 : 2;
  return { hasAllKeys: pages.count > 1 && cells.damagedTrees < copiesOfKey, meta };
}

/** Creates an empty database in place of any file at `path`. Its writes are neither synced nor safe from a crash. */
export function createUnsynced(path: string): SqliteDatabase {
  rmSync(path, { force: true });
  const db = openPrivateSqlite(path);
  db.exec(`PRAGMA auto_vacuum = ${INCREMENTAL}; PRAGMA synchronous = OFF`);
  db.prepare("PRAGMA journal_mode = MEMORY").get();
  return db;
}

function copyCells(
  cells: SqliteCells,
  file: SqliteReader,
  scratch: SqliteDatabase["prepare"],
): Recovery["meta"] {
  let meta: Recovery["meta"];
  // A write through a damaged index can leave two rows with one key. The later row has the higher rowid. The earlier
  // one is recorded too, or the damaged entry that points to it would count as a lost key.
  const record = scratch("INSERT OR IGNORE INTO intact VALUES (?, ?, ?)");
  const findLater = scratch("SELECT 1 FROM intact WHERE name = ? AND key = ? AND id >= ?");
  const list = scratch(
    "INSERT INTO listed VALUES (?, ?, ?, 1) ON CONFLICT DO UPDATE SET indexes = indexes + 1",
  );
  for (const { rowid, values } of cells) {
    const [name] = values;
    if (values.length === 3 && values.every((value) => typeof value === "number"))
      meta = { journalBatch: values[0], commits: values[1] };
    if (!Buffer.isBuffer(name) || !name.includes(":")) continue;
    if (rowid === undefined) {
      const key = values.length === 2 ? AGENT : values[1];
      const id = values.at(-1);
      if (values.length <= 3 && key !== null && typeof id === "number") list.run(name, key, id);
    } else {
      const isLatest = (key: Key): boolean => {
        const later = findLater.get(name, key, rowid);
        record.run(name, key, rowid);
        return later === undefined;
      };
      if (values.length > 4) copyAgent(file, name, values, isLatest);
      else copyValue(file, name, values, isLatest);
    }
  }
  markLost(file, scratch);
  return meta;
}

function markLost(file: SqliteReader, scratch: SqliteDatabase["prepare"]): void {
  scratch(FIND_LOST).run();
  // A row whose agent has vanished still tells that agent's name.
  scratch(`
    INSERT INTO lost SELECT DISTINCT name, '${AGENT}' FROM (SELECT name, key FROM intact UNION ALL SELECT * FROM lost) r
    WHERE typeof(key) = 'blob' AND NOT EXISTS (SELECT 1 FROM intact WHERE name = r.name AND key = '${AGENT}')`).run();
  // A record tells the key of its body, although the body's table and indexes may all have lost it.
  const addLost = scratch("INSERT INTO lost VALUES (?, ?)");
  for (const { name, revision } of missingBodies(file)) addLost.run(name, revision);
  for (let id = 1; ; id++) {
    const lost = scratch("SELECT name, key FROM lost WHERE rowid = ?").get(id);
    if (lost === undefined) return;
    const { name, key } = lost;
    if (key === AGENT) putAgents(file, [damagedAgent(textOf(name))]);
    else putValue(file, bytesOf(name), typeof key === "number" ? key : bytesOf(key), DAMAGED);
  }
}

function* missingBodies(file: SqliteReader): Iterable<{ name: Uint8Array; revision: number }> {
  const next = file.sql(
    "SELECT rowid, name, record FROM agents WHERE rowid > ? ORDER BY rowid LIMIT 1",
  );
  for (let row = next.get(0); row !== undefined; row = next.get(row.rowid)) {
    const [name, record] = [bytesOf(row.name), bytesOf(row.record)];
    // The mesh's own records can have any bytes.
    if (textOf(name).startsWith(RESERVED_PREFIX) || !isKnownFormat(record)) continue;
    const { isBodyInStore, revision } = readHead(record);
    if (isBodyInStore && file.body(textOf(name), revision) === undefined) yield { name, revision };
  }
}

function copyAgent(
  file: SqliteReader,
  name: Buffer,
  values: SqliteCell["values"],
  isLatest: (key: Key) => boolean,
): void {
  const [, hash, revision, due_ms, profile, record, fields = null, , checksum = null] = values;
  const hasTypes =
    Buffer.isBuffer(record) &&
    [hash, revision].every(Number.isSafeInteger) &&
    [profile, fields].every((blob) => typeof blob !== "number");
  const row = { hash, revision, due_ms, profile, record, fields, checksum };
  const agent = hasTypes ? intactAgent(textOf(name), name, row) : undefined;
  if (agent === undefined) return;
  // Without a checksum, the fields may be anything. The next start computes them again.
  const isUsable = checksum !== null || parseJson(agent.fields ?? "") instanceof Object;
  if (isLatest(AGENT)) putAgents(file, [isUsable ? agent : { ...agent, fields: undefined }]);
}

function copyValue(
  file: SqliteReader,
  name: Buffer,
  values: SqliteCell["values"],
  isLatest: (key: Key) => boolean,
): void {
  const [, key, value, checksum = null] = values;
  if (key === null || !Buffer.isBuffer(value)) return;
  if (matches(checksum, valueChecksum(name, key, value)) && isLatest(key))
    putValue(file, name, key, value);
}
