import { statSync } from "node:fs";
import { dirname } from "node:path";
import {
  cachedPrepare,
  openPrivateSqlite,
  openSqlite,
  type SqliteDatabase,
  transaction,
} from "../../platform/databases/sqlite.ts";
import { syncDirectory } from "../../platform/files/atomic-write.ts";
import { memoryLimitBytes } from "../../platform/heap.ts";
import { turnOfEventLoop } from "../../platform/scheduler.ts";
import { type DumpPart, DumpWriter } from "./dump.ts";
import { changedEntries, type IndexHit } from "./index-entries.ts";
import { NameFilter } from "./name-filter.ts";
import { blobOf, type KeyRange } from "./ordered-keys.ts";
import { type PackedAgents, unpackAgents } from "./packed-agents.ts";
import { loadUpTo } from "./partial-loads.ts";
import { KEEP_ROWS, readWrites, replacesRows } from "./row-writes.ts";
import {
  agentOfRow,
  agentOfSwap,
  bytesOf,
  hasSameRecord,
  hitOfRow,
  kindRange,
  matchSwaps,
  sizeOfRow,
  textOf,
} from "./rows.ts";
import { dumpSteps, selectRows } from "./sqlite-dump.ts";
import { NO_STORE } from "./sqlite-errors.ts";
import type { AgentSize, DueAgent, DueQuery, StoredAgent, Swap } from "./store.ts";

/** The file's format, in `PRAGMA user_version`. */
const FORMAT = 1;
/**
 * The file's format once it has a table row or an index field. Until then it keeps format 1, which earlier releases can
 * read.
 */
const FORMAT_WITH_TABLES = 2;
/** SQLite's page cache, KiB: a thousandth of the memory, up to 4 MiB. It does not grow with the file. */
const CACHE_KIB = Math.min(4 * 1024, Math.ceil(memoryLimitBytes() / 2 ** 20));
/** The write-ahead log shrinks to this size after a large transaction, bytes. */
const WAL_BYTES = 16 * 1024 * 1024;
/**
 * Free space that the file keeps for reuse while it is open, bytes. That is room for two states of the maximum size.
 */
const SPARE_BYTES = 32 * 1024 * 1024;
/** Pages that one step returns to the file system. */
const SHRINK_PAGES = 512;
/** `PRAGMA auto_vacuum` of a file that can shrink without being rewritten. */
const INCREMENTAL = 2;

const KIND = (row: string): string => `substr(${row}.name, 1, instr(${row}.name, x'3a') - 1)`;
/**
 * Names are UTF-8 in blobs, because a key may contain NUL. The table `kinds` counts the agents of each kind, so that
 * counting needs no scan.
 */
const SCHEMA = `
  CREATE TABLE agents (
    name BLOB NOT NULL UNIQUE,
    hash INTEGER NOT NULL,
    revision INTEGER NOT NULL,
    due_ms REAL,
    profile BLOB,
    record BLOB NOT NULL
  );
  CREATE INDEX agents_due ON agents (due_ms, name, hash) WHERE due_ms IS NOT NULL;
  CREATE TABLE bodies (
    name BLOB NOT NULL,
    revision INTEGER NOT NULL,
    body BLOB NOT NULL,
    UNIQUE (name, revision)
  );
  CREATE TABLE kinds (kind BLOB PRIMARY KEY, agents INTEGER NOT NULL) WITHOUT ROWID;
  CREATE TRIGGER agents_insert AFTER INSERT ON agents BEGIN
    INSERT INTO kinds VALUES (${KIND("new")}, 1) ON CONFLICT (kind) DO UPDATE SET agents = agents + 1;
  END;
  CREATE TRIGGER agents_delete AFTER DELETE ON agents BEGIN
    UPDATE kinds SET agents = agents - 1 WHERE kind = ${KIND("old")};
  END;
  PRAGMA user_version = ${FORMAT};
`;

const TABLES_SCHEMA = `
  ALTER TABLE agents ADD COLUMN fields BLOB;
  CREATE TABLE table_rows (name BLOB NOT NULL, key BLOB NOT NULL, value BLOB NOT NULL, UNIQUE (name, key));
  CREATE TABLE index_entries (entry BLOB PRIMARY KEY, name BLOB NOT NULL) WITHOUT ROWID;
  PRAGMA user_version = ${FORMAT_WITH_TABLES};
`;

const UPSERT = `
  INSERT INTO agents (name, hash, revision, due_ms, profile, record) VALUES (?, ?, ?, ?, ?, ?)
  ON CONFLICT (name) DO UPDATE
  SET revision = excluded.revision, due_ms = excluded.due_ms, profile = excluded.profile, record = excluded.record
  WHERE excluded.revision >= revision`;

/** Where the file is, and whether it may be missing or empty. */
export interface SqliteFile {
  readonly path: string;
  readonly mayCreate: boolean;
  /** The memory of a {@link NameFilter}, which gets each name before it is saved. */
  readonly filter: SharedArrayBuffer;
}

/**
 * The agents' SQLite file. Its methods are those of `AgentStore`, but they block (except `dump`), so it runs on a
 * dedicated thread. A write is synced before it returns. A method that throws SQLite's error has written nothing.
 */
export class SqliteAgents {
  readonly #path: string;
  readonly #db: SqliteDatabase;
  /**
   * Idle connections for dumps; undefined while the file is locked exclusively. They are reused because libsql cannot
   * close a connection before its thread ends.
   */
  #readers: SqliteDatabase[] | undefined;
  #sql: SqliteDatabase["prepare"];
  readonly #filter: NameFilter;
  #hasTables: boolean;
  #isShrinking = false;

  /** Opens the file, or creates it. Throws if it is damaged, of a later format, or lost. */
  constructor({ path, mayCreate, filter }: SqliteFile) {
    this.#path = path;
    this.#filter = new NameFilter(filter);
    // Check this before SQLite opens the file: for an empty file, SQLite would delete the write-ahead log.
    if (!mayCreate && !statSync(path, { throwIfNoEntry: false })?.size) throw new Error(NO_STORE);
    this.#db = openPrivateSqlite(path);
    this.#sql = cachedPrepare(this.#db);
    // This keeps the log's index in memory instead of a file, so the store also opens on a full disk.
    this.#db.exec("PRAGMA locking_mode = EXCLUSIVE");
    const format = this.#pragma("user_version");
    if (format === 0 && !mayCreate) throw new Error(NO_STORE);
    this.#hasTables = format === FORMAT_WITH_TABLES;
    if (format !== 0 && format !== FORMAT && !this.#hasTables)
      throw new Error(
        `it has format ${format}, and this release reads up to ${FORMAT_WITH_TABLES}`,
      );
    if (format === 0) this.#db.exec(`PRAGMA auto_vacuum = ${INCREMENTAL}`);
    this.#sql("PRAGMA journal_mode = WAL").get();
    this.#sql(`PRAGMA journal_size_limit = ${WAL_BYTES}`).get();
    this.#db.exec(`PRAGMA synchronous = FULL; PRAGMA cache_size = -${CACHE_KIB}`);
    if (format === 0) transaction(this.#db, () => this.#db.exec(SCHEMA));
    syncDirectory(dirname(path));
    this.#convertIfMostlyFree();
  }

  load(names: readonly string[], maxBytes?: number): (StoredAgent | undefined)[] {
    // The `LIMIT ?` only adds a second parameter: libsql mistakes a single Buffer for an object of named parameters.
    const select = this.#sql(
      `SELECT hash, revision, due_ms, profile, record${this.#hasTables ? ", fields" : ""} FROM agents WHERE name = ? LIMIT ?`,
    );
    return loadUpTo(names, maxBytes, (name) => {
      const row = select.get(Buffer.from(name), 1);
      return row && agentOfRow(name, row);
    });
  }

  save(packed: PackedAgents): string[] {
    const agents = unpackAgents(packed);
    for (const { hash } of agents) this.#filter.add(hash);
    this.#save(agents);
    return [];
  }

  #save(agents: readonly StoredAgent[]): void {
    if (!this.#hasTables && agents.some(({ rows, fields }) => (rows ?? fields) !== undefined)) {
      transaction(this.#db, () => this.#db.exec(TABLES_SCHEMA));
      this.#sql = cachedPrepare(this.#db);
      this.#hasTables = true;
    }
    transaction(this.#db, () => {
      const hasBodies = this.#sql("SELECT 1 FROM bodies LIMIT 1").get() !== undefined;
      for (const agent of agents) {
        if (this.#hasTables) this.#putWithContents(agent, hasBodies);
        else this.#put(agent, hasBodies);
      }
    });
  }

  swap(swaps: readonly Swap[]): boolean[] {
    const matches = matchSwaps(swaps, this.load(swaps.map(({ name }) => name)));
    this.#save(swaps.filter((_, i) => matches[i]).map(agentOfSwap));
    return matches;
  }

  #put({ name, hash, revision, dueMs, profile, record }: StoredAgent, hasBodies: boolean): void {
    const key = Buffer.from(name);
    if (record === undefined)
      this.#sql("DELETE FROM agents WHERE name = ? AND revision <= ?").run(key, revision);
    else this.#sql(UPSERT).run(key, hash, revision, dueMs ?? null, profile ?? null, record);
    if (hasBodies)
      this.#sql("DELETE FROM bodies WHERE name = ? AND revision < ?").run(key, revision);
  }

  #putWithContents(agent: StoredAgent, hasBodies: boolean): void {
    const { record, rows, fields } = agent;
    const name = Buffer.from(agent.name);
    const old = this.#sql("SELECT revision, fields FROM agents WHERE name = ? LIMIT ?").get(
      name,
      1,
    );
    this.#put(agent, hasBodies);
    if (old !== undefined && Number(old.revision) > agent.revision) return;
    if (old !== undefined && (record === undefined || replacesRows(rows)))
      this.#sql("DELETE FROM table_rows WHERE name = ? AND ?").run(name, 1);
    for (const [key, value] of readWrites(rows)) {
      if (value === undefined)
        this.#sql("DELETE FROM table_rows WHERE name = ? AND key = ?").run(name, blobOf(key));
      else
        this.#sql("INSERT OR REPLACE INTO table_rows VALUES (?, ?, ?)").run(
          name,
          blobOf(key),
          value,
        );
    }
    const before = old?.fields ? textOf(old.fields) : undefined;
    if (before === fields) return;
    const { removed, added } = changedEntries(agent.name, before, fields);
    this.#sql("UPDATE agents SET fields = ? WHERE name = ?").run(
      fields ? Buffer.from(fields) : null,
      name,
    );
    for (const entry of removed)
      this.#sql("DELETE FROM index_entries WHERE entry = ? AND name = ?").run(blobOf(entry), name);
    for (const entry of added)
      this.#sql("INSERT INTO index_entries VALUES (?, ?)").run(blobOf(entry), name);
  }

  rows(name: string, range: KeyRange): Uint8Array {
    return this.#hasTables ? selectRows(this.#sql, name, range) : KEEP_ROWS;
  }

  reindex(agents: readonly StoredAgent[]): void {
    const found = this.load(agents.map(({ name }) => name));
    this.#save(agents.filter((agent, i) => hasSameRecord(agent, found[i])));
  }

  countIndex({ from, to, limit }: KeyRange): number {
    if (!this.#hasTables) return 0;
    const select = this.#sql(
      "SELECT count(*) AS n FROM (SELECT 1 FROM index_entries WHERE entry >= ? AND entry < ? LIMIT ?)",
    );
    return Number(select.get(blobOf(from), blobOf(to), limit)?.n);
  }

  scanIndex({ from, to, reverse, limit }: KeyRange): IndexHit[] {
    if (!this.#hasTables) return [];
    const select = this.#sql(`
      SELECT entry, name, fields FROM index_entries CROSS JOIN agents USING (name)
      WHERE entry >= ? AND entry < ? ORDER BY entry ${reverse ? "DESC" : ""} LIMIT ?`);
    return select.all(blobOf(from), blobOf(to), limit).map(hitOfRow);
  }

  saveBody(name: string, _hash: number, revision: number, body: Uint8Array): void {
    this.#sql("INSERT OR REPLACE INTO bodies VALUES (?, ?, ?)").run(
      Buffer.from(name),
      revision,
      body,
    );
  }

  loadBody(name: string, revision: number): Uint8Array | undefined {
    const select = this.#sql("SELECT body FROM bodies WHERE name = ? AND revision = ?");
    const row = select.get(Buffer.from(name), revision);
    return row && bytesOf(row.body);
  }

  due({ fromHash, toHash, after, limit }: DueQuery): DueAgent[] {
    const select = this.#sql(`
      SELECT name, due_ms FROM agents
      WHERE due_ms IS NOT NULL AND (due_ms, name) > (?, ?) AND hash >= ? AND hash < ?
      ORDER BY due_ms, name LIMIT ?`);
    const { dueMs, name } = after ?? { dueMs: -Number.MAX_VALUE, name: ":" };
    return select
      .all(dueMs, Buffer.from(name), fromHash, toHash, limit)
      .map((row) => ({ name: textOf(row.name), dueMs: Number(row.due_ms) }));
  }

  names(kind: string, after: string | undefined, limit: number): string[] {
    return this.#sql("SELECT name FROM agents WHERE name >= ? AND name < ? ORDER BY name LIMIT ?")
      .all(...kindRange(kind, after), limit)
      .map((row) => textOf(row.name));
  }

  sizes(kind: string, after: string | undefined, limit: number): AgentSize[] {
    const sumOf = (length: string, table: string): string =>
      `coalesce((SELECT sum(${length}) FROM ${table} t WHERE t.name = a.name), 0)`;
    const rows = this.#hasTables ? sumOf("length(key) + length(value)", "table_rows") : 0;
    const select = this.#sql(`
      SELECT name, length(record) + ${sumOf("length(body)", "bodies")} + ${rows} AS bytes
      FROM agents a WHERE name >= ? AND name < ? ORDER BY name LIMIT ?`);
    return select.all(...kindRange(kind, after), limit).map(sizeOfRow);
  }

  counts(): Record<string, number> {
    const rows = this.#sql("SELECT kind, agents FROM kinds WHERE agents > 0").all();
    return Object.fromEntries(rows.map((row) => [textOf(row.kind), Number(row.agents)]));
  }

  /** Dumps the file as it is now, while later calls continue. `fd` is the temporary file for {@link DumpWriter}. */
  async dump(fd: number | undefined): Promise<readonly DumpPart[]> {
    const writer = new DumpWriter(fd);
    const reader = this.#beginReading();
    try {
      // Yield between steps only with a second connection. Without one, another call could change the file during the
      // dump.
      for (const _ of dumpSteps(cachedPrepare(reader ?? this.#db), writer, this.#hasTables))
        if (reader !== undefined) await turnOfEventLoop();
      return writer.flush();
    } finally {
      reader?.exec("COMMIT");
      if (reader !== undefined) this.#readers?.push(reader);
    }
  }

  /**
   * A read connection that sees no later write. Undefined on a full disk, because a second connection needs the log's
   * index in a file.
   */
  #beginReading(): SqliteDatabase | undefined {
    try {
      if (this.#readers === undefined) {
        // The locking mode can change only while there is no log.
        for (const pragma of [
          "journal_mode = DELETE",
          "locking_mode = NORMAL",
          "user_version",
          "journal_mode = WAL",
        ])
          this.#sql(`PRAGMA ${pragma}`).all();
        this.#pragma("user_version");
        this.#readers = [];
      }
      const reader = this.#readers.pop() ?? openSqlite(this.#path, { readOnly: true });
      reader.exec("BEGIN");
      reader.prepare("SELECT count(*) FROM kinds").all();
      return reader;
    } catch {
      return undefined;
    }
  }

  /**
   * Returns some free pages to the file system, once the free pages exceed `spareBytes`. Returns true if more steps are
   * needed.
   */
  shrinkStep(spareBytes: number = SPARE_BYTES): boolean {
    try {
      const free = this.#pragma("freelist_count");
      if (!this.#isShrinking && free * this.#pragma("page_size") <= spareBytes) return false;
      if (this.#pragma("auto_vacuum") !== INCREMENTAL) return false;
      // Read all result rows, because the pragma frees only one page for each row that is read.
      this.#sql(`PRAGMA incremental_vacuum(${SHRINK_PAGES})`).all();
      this.#isShrinking = free > SHRINK_PAGES;
      if (!this.#isShrinking) this.#sql("PRAGMA wal_checkpoint(TRUNCATE)").get();
      return this.#isShrinking;
    } catch {
      // The disk is full. Nothing is lost, and the next write tries again.
      return false;
    }
  }

  /** Rewrites the file and empties its log. Deleted values otherwise stay in the free parts of pages. */
  compact(): void {
    this.#db.exec(`PRAGMA auto_vacuum = ${INCREMENTAL}; VACUUM`);
    if (Number(this.#sql("PRAGMA wal_checkpoint(TRUNCATE)").get()?.busy) !== 0)
      throw new Error("another process is reading it, so its log still has deleted values");
  }

  /**
   * Rewrites a file from an earlier release if at least half of it is free. Such a file can shrink only after one
   * rewrite.
   */
  #convertIfMostlyFree(): void {
    if (this.#pragma("auto_vacuum") === INCREMENTAL) return;
    if (this.#pragma("freelist_count") * 2 < this.#pragma("page_count")) return;
    try {
      this.#db.exec(`PRAGMA auto_vacuum = ${INCREMENTAL}; VACUUM`);
      this.#sql("PRAGMA wal_checkpoint(TRUNCATE)").get();
    } catch {
      // The disk is full. The file is unchanged, and the next start tries again.
    }
  }

  #pragma(name: string): number {
    return Number(this.#sql(`PRAGMA ${name}`).get()?.[name]);
  }

  close(): void {
    while (this.shrinkStep(0));
    try {
      this.#sql("PRAGMA wal_checkpoint(TRUNCATE)").get();
    } catch {
      // The disk is full. The log stays, and the next start reads it.
    }
    this.#db.close();
  }
}
