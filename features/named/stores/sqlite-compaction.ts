/**
 * Copies the live contents of the agents' SQLite file into a new one, in short steps between which the store serves
 * requests. Deleted values stay behind in the old file, and each copied value gets a checksum.
 */

import { closeSync, existsSync, fstatSync, ftruncate, openSync, renameSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import type { SqliteDatabase } from "../../../base/platform/databases/sqlite.ts";
import { flushFile, syncDirectory, syncFile } from "../../../base/platform/files/atomic-write.ts";
import { turnOfEventLoop } from "../../../base/platform/scheduler.ts";
import { FORMAT, migrate } from "../../../storage/migrations/sqlite-store.ts";
import { bodyWithoutRows, hasRows, isKnownFormat, readHead, withBody } from "../state/record.ts";
import { isDamaged } from "./damage.ts";
import { FIRST_ROWS } from "./dump.ts";
import { blobOf, type KeyRange, rangeAfter } from "./ordered-keys.ts";
import { PAGE_BYTES, type Row, readWrites } from "./row-writes.ts";
import { textOf } from "./rows.ts";
import { indexesDiffer, SqliteReader } from "./sqlite-reader.ts";
import { createUnsynced } from "./sqlite-recovery.ts";
import { columns } from "./sqlite-schema.ts";
import { putAgents, putValue } from "./sqlite-writes.ts";
import type { StoredAgent } from "./store.ts";

/** A step ends after this many agents or rows, or once it has copied this many bytes. */
const STEP_ITEMS = 128;
const STEP_BYTES = 1024 * 1024;
/** Bytes between two syncs of the new file. One sync of the whole file would hold up the journal's. */
const SYNC_BYTES = 8 * 1024 * 1024;
const NO_NAME = Buffer.of(0);

/** The new file of a store at `path` while it is being written. */
export function compactedPath(path: string): string {
  return `${path}.compacted`;
}

/**
 * Puts the finished copy in place of the closed store at `path`, whose log is empty, and calls `reopen` whether or not
 * that worked. Both happen before this returns. Resolves when the old file's space is free.
 */
export async function replaceStore(path: string, reopen: () => void): Promise<void> {
  let old: number | undefined;
  try {
    try {
      // While the old file is open, the rename does not wait for its deletion. Windows cannot replace an open file.
      if (process.platform !== "win32") old = openSync(path, "r+");
      for (const suffix of ["-wal", "-shm"]) rmSync(path + suffix, { force: true });
      syncDirectory(dirname(path));
      renameSync(compactedPath(path), path);
      syncDirectory(dirname(path));
    } finally {
      reopen();
    }
    // Closing the last descriptor would free the space too, but would block this thread meanwhile.
    if (old !== undefined && fstatSync(old).nlink === 0) await promisify(ftruncate)(old, 0);
  } finally {
    if (old !== undefined) closeSync(old);
  }
}

/**
 * Agents are copied in the order of their names, and then bodies. A write to what has been copied is made in both
 * files, and any other is found when its turn comes.
 */
export class SqliteCompaction implements Disposable {
  readonly #path: string;
  /** The size of the values copied so far, bytes. */
  #bytes = 0;
  #syncedBytes = 0;
  readonly #db: SqliteDatabase;
  readonly #copy: SqliteReader;
  /** The last agent whose record is copied; undefined once all agents are. */
  #lastName: Buffer | undefined = NO_NAME;
  /** That agent's rows that are left. */
  #rowsLeft: KeyRange | undefined;
  #lastBodyId = 0;
  /** Bodies with a higher rowid are written to both files. */
  #endBodyId: number | undefined;
  #failure: unknown;
  #isClosed = false;

  constructor(storePath: string) {
    this.#path = compactedPath(storePath);
    this.#db = createUnsynced(this.#path);
    this.#copy = new SqliteReader(this.#db, FORMAT);
    // SQLite writes the pages of a transaction to the file as its cache fills.
    this.#db.exec("BEGIN");
    migrate(this.#db, 0);
  }

  /** Copies a little more. Returns false once all is copied. Throws the errors of both files. */
  step(source: SqliteReader): boolean {
    this.assertUsable();
    if (this.#lastName === undefined) return this.#copyBody(source);
    if (this.#rowsLeft !== undefined) this.#copyRows(source, this.#lastName, this.#rowsLeft);
    else this.#copyAgents(source, this.#lastName);
    return true;
  }

  /** Lets the store serve requests between two steps. */
  pause(): Promise<unknown> {
    return this.#bytes - this.#syncedBytes < SYNC_BYTES ? turnOfEventLoop() : this.flush();
  }

  /** Syncs the new file so far, without blocking the thread. */
  flush(): Promise<void> {
    this.#syncedBytes = this.#bytes;
    return flushFile(this.#path);
  }

  /** Call it after the store has saved these agents. Never throws. */
  onSaved(agents: readonly StoredAgent[]): void {
    const last = this.#lastName;
    const copied = agents.filter(
      ({ name }) => last === undefined || last.compare(Buffer.from(name)) >= 0,
    );
    this.#repeat(() => putAgents(this.#copy, copied));
  }

  /** Call it after the store has saved this body. Never throws. */
  onBodySaved(name: string, revision: number, body: Uint8Array): void {
    if (this.#lastName === undefined)
      this.#repeat(() => putValue(this.#copy, Buffer.from(name), revision, body));
  }

  /** Makes all further steps throw `reason`. */
  abort(reason: unknown): void {
    this.#failure ??= reason;
  }

  /** Throws if the compaction was aborted, or the new file has missed a write. */
  assertUsable(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Gives the new file the store's counts, and closes and syncs it. */
  finish(commits: number, journalBatch: number): void {
    this.assertUsable();
    this.#copy.sql("UPDATE meta SET journal_batch = ?, commits = ?").run(journalBatch, commits);
    this.#db.exec(`PRAGMA application_id = ${commits}; COMMIT`);
    this.#isClosed = true;
    this.#db.close();
    syncFile(this.#path);
  }

  /** Deletes the new file, unless it has replaced the old one. */
  [Symbol.dispose](): void {
    if (!existsSync(this.#path)) return;
    if (!this.#isClosed) this.#db.close();
    rmSync(this.#path);
  }

  #repeat(write: () => void): void {
    try {
      if (this.#failure === undefined) write();
    } catch (error) {
      this.abort(error);
    }
  }

  #copyAgents(source: SqliteReader, after: Buffer): void {
    const endBytes = this.#bytes + STEP_BYTES;
    const names = source.namesAfter(after, STEP_ITEMS);
    if (names.length === 0) this.#lastName = undefined;
    let items = 0;
    for (const name of names) {
      const agent = source.agent(name);
      if (agent === undefined) throw indexesDiffer("agents");
      putAgents(this.#copy, [agent]);
      this.#bytes += agent.record?.length ?? 0;
      this.#lastName = Buffer.from(name);
      const { record = NO_NAME } = agent;
      const rows =
        !isKnownFormat(record) || hasRows(record)
          ? this.#copyRows(source, this.#lastName, { ...FIRST_ROWS, limit: STEP_ITEMS })
          : 0;
      items += 1 + rows;
      if (this.#rowsLeft !== undefined || items >= STEP_ITEMS || this.#bytes >= endBytes) return;
    }
  }

  /** Returns the number of rows that it has copied. */
  #copyRows(source: SqliteReader, name: Buffer, range: KeyRange): number {
    const page = source.rows(name.toString(), range);
    const rows = [...readWrites(page)] as Row[];
    for (const [key, value] of rows) putValue(this.#copy, name, blobOf(key), value);
    this.#bytes += page.length;
    const isLast = rows.length < range.limit && page.length < PAGE_BYTES;
    this.#rowsLeft = isLast ? undefined : rangeAfter(range, rows[rows.length - 1][0]);
    return rows.length;
  }

  /** Bodies are not found through their agents, because a body is stored before the record that refers to it. */
  #copyBody(source: SqliteReader): boolean {
    this.#endBodyId ??= Number(source.sql("SELECT max(rowid) AS id FROM bodies").get()?.id);
    const row = source
      .sql(
        `SELECT rowid AS id, ${columns(source.format, "name", "revision")} FROM bodies WHERE rowid > ? AND rowid <= ? ORDER BY rowid LIMIT 1`,
      )
      .get(this.#lastBodyId, this.#endBodyId);
    if (row === undefined) return false;
    this.#lastBodyId = Number(row.id);
    const [name, revision] = [textOf(row.name), Number(row.revision)];
    const body = source.body(name, revision);
    if (body === undefined) throw indexesDiffer("bodies");
    putValue(this.#copy, Buffer.from(name), revision, trimmed(source.agent(name), revision, body));
    this.#bytes += body.length;
    return true;
  }
}

/** A stored body may still have its commit's rows, although they are saved as rows too. */
function trimmed(agent: StoredAgent | undefined, revision: number, body: Uint8Array): Uint8Array {
  const head = agent?.revision === revision ? agent.record : undefined;
  if (!head || !isKnownFormat(head) || !readHead(head).isBodyInStore || isDamaged(body))
    return body;
  return bodyWithoutRows(withBody(head, body)) ?? body;
}
