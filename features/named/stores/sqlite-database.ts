import { rmSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { StoreProgress } from "../../../actors/thread/store-progress.ts";
import { MeshError, MeshStoppedError } from "../../../base/api/actor/errors.ts";
import { attempt, errorText } from "../../../base/coordination/primitives/values.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import {
  openPrivateSqlite,
  openSqlite,
  type SqliteDatabase,
  transaction,
} from "../../../base/platform/databases/sqlite.ts";
import { isStructural } from "../../../base/platform/databases/sqlite-damage.ts";
import { syncDirectory } from "../../../base/platform/files/atomic-write.ts";
import { memoryLimitBytes } from "../../../base/platform/heap.ts";
import { SerialTasks } from "../../../base/platform/promises.ts";
import { realPause, turnOfEventLoop } from "../../../base/platform/scheduler.ts";
import { FORMAT, migrate, readFormat } from "../../../storage/migrations/sqlite-store.ts";
import { agentDamaged, isDamaged } from "./damage.ts";
import { type DumpPart, DumpWriter } from "./dump.ts";
import type { IndexHit } from "./index-entries.ts";
import { hasDamagedRow, KnownDamage } from "./known-damage.ts";
import { NameFilter } from "./name-filter.ts";
import type { KeyRange } from "./ordered-keys.ts";
import { type PackedAgents, unpackAgents } from "./packed-agents.ts";
import { loadUpTo } from "./partial-loads.ts";
import { agentOfSwap, hasSameRecord, matchSwaps } from "./rows.ts";
import { readCommits } from "./sqlite-commits.ts";
import { compactedPath, replaceStore, SqliteCompaction } from "./sqlite-compaction.ts";
import { dumpSteps } from "./sqlite-dump.ts";
import { storeDamaged } from "./sqlite-errors.ts";
import { damagedAgent, SqliteReader } from "./sqlite-reader.ts";
import { rebuildStore } from "./sqlite-rebuild.ts";
import { INCREMENTAL } from "./sqlite-schema.ts";
import { putAgents, putValue } from "./sqlite-writes.ts";
import type { AgentSize, DueAgent, DueQuery, StoredAgent, Swap } from "./store.ts";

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
/** After a failed rebuild, the next waits this many times as long as that one took, so that the store keeps serving. */
const REBUILD_PAUSE_FACTOR = 50;
/** A finished compaction waits for the old file's readers this often, and this long each time, ms. */
const [READER_WAITS, READER_WAIT_MS] = [1200, 250];
const NO_STORE = "it is missing or empty, but the journal has used it";

/** Where the file is, and whether it may be missing or empty. */
export interface SqliteFile {
  readonly path: string;
  readonly mayCreate: boolean;
  /** The memory of a {@link NameFilter}, which gets each name before it is saved. */
  readonly filter: SharedArrayBuffer;
  /** The memory of the journal's {@link StoreProgress}. */
  readonly progress: SharedArrayBuffer;
  /** One shared word, for {@link KnownDamage}. */
  readonly damageCount: Int32Array;
}

/**
 * The agents' SQLite file. Its methods are those of `AgentStore`, but they block (except `dump` and `compact`), so it runs on a
 * dedicated thread. A write is synced before it returns. A method that throws SQLite's error has written nothing.
 */
export class SqliteAgents {
  readonly #path: string;
  #db!: SqliteDatabase;
  #file!: SqliteReader;
  /** Idle connections for dumps; undefined while the file is locked exclusively. */
  #readers: SqliteDatabase[] | undefined;
  readonly #filter: NameFilter;
  readonly #progress: StoreProgress;
  readonly #warn: (warning: MeshError) => void;
  #commits: number;
  #isShrinking = false;
  #isClosed = false;
  readonly #compactions = new SerialTasks();
  readonly #damage: KnownDamage;
  #compaction: SqliteCompaction | undefined;
  #failedRebuild: { readonly error: MeshError; readonly retryAtMs: number } | undefined;

  /**
   * Opens the file, or creates it. Throws MESH_JOURNAL_CORRUPT if it is lost, unreadable or behind the journal. `warn`
   * gets the damage that fails no request.
   */
  constructor(
    { path, mayCreate, filter, progress, damageCount }: SqliteFile,
    warn: (warning: MeshError) => void,
  ) {
    this.#path = path;
    this.#filter = new NameFilter(filter);
    this.#progress = new StoreProgress(progress);
    this.#warn = warn;
    this.#damage = new KnownDamage(damageCount);
    // Check these before SQLite opens the file, because it would delete the write-ahead log.
    if (!mayCreate && !statSync(path, { throwIfNoEntry: false })?.size)
      throw storeDamaged(path, NO_STORE);
    const { commits, loss } = readCommits(path, this.#progress.storeCommits);
    if (loss !== undefined) throw storeDamaged(path, loss);
    this.#commits = commits;
    try {
      this.#open(mayCreate);
    } catch (error) {
      throw isStructural(error) ? storeDamaged(path, error.message) : error;
    }
    rmSync(compactedPath(path), { force: true });
    this.#convertIfMostlyFree();
  }

  #open(mayCreate: boolean): void {
    const db = openPrivateSqlite(this.#path);
    // This keeps the log's index in memory instead of a file, so the store also opens on a full disk.
    db.exec("PRAGMA locking_mode = EXCLUSIVE");
    const format = readFormat(db);
    if (format === 0 && !mayCreate) throw storeDamaged(this.#path, NO_STORE);
    if (format === 0) db.exec(`PRAGMA auto_vacuum = ${INCREMENTAL}`);
    db.prepare("PRAGMA journal_mode = WAL").get();
    db.prepare(`PRAGMA journal_size_limit = ${WAL_BYTES}`).get();
    db.exec(
      `PRAGMA synchronous = FULL; PRAGMA cache_size = -${CACHE_KIB}; PRAGMA cell_size_check = ON; PRAGMA busy_timeout = 0`,
    );
    if (format === 0) transaction(db, () => migrate(db, 0));
    syncDirectory(dirname(this.#path));
    this.#db = db;
    this.#file = new SqliteReader(db, format || FORMAT);
    this.#readers = undefined;
  }

  load(names: readonly string[], maxBytes?: number): (StoredAgent | undefined)[] {
    const agents = loadUpTo(names, maxBytes, (name) => {
      try {
        return this.#use((file) => file.agent(name));
      } catch (error) {
        // A page that cannot be repaired must not fail the other agents of the request.
        if (names.length === 1 || error !== this.#failedRebuild?.error) throw error;
        return damagedAgent(name);
      }
    });
    for (const agent of agents)
      if (agent && isDamaged(agent.record)) this.#noteLostState(agent.name);
    return agents;
  }

  #noteLostState(name: string): void {
    this.#damage.note(name, () => isDamaged(this.#use((file) => file.agent(name))?.record));
  }

  knownDamage(): string[] {
    return this.#damage.list();
  }

  save(packed: PackedAgents): string[] {
    const agents = unpackAgents(packed);
    for (const { hash } of agents) this.#filter.add(hash);
    this.#save(agents);
    return [];
  }

  #save(agents: readonly StoredAgent[]): void {
    if (agents.length > 0) this.#write((file) => putAgents(file, agents));
    this.#compaction?.onSaved(agents);
  }

  swap(swaps: readonly Swap[]): boolean[] {
    const matches = matchSwaps(swaps, this.load(swaps.map(({ name }) => name)));
    this.#save(swaps.filter((_, i) => matches[i]).map(agentOfSwap));
    return matches;
  }

  rows(name: string, range: KeyRange): Uint8Array {
    const read = (): Uint8Array => this.#use((file) => file.rows(name, range));
    const page = read();
    if (hasDamagedRow(page)) this.#damage.note(name, () => hasDamagedRow(read()));
    return page;
  }

  reindex(agents: readonly StoredAgent[]): void {
    const found = this.load(agents.map(({ name }) => name));
    this.#save(agents.filter((agent, i) => hasSameRecord(agent, found[i])));
  }

  countIndex(range: KeyRange): number {
    return this.#use((file) => file.countIndex(range));
  }

  scanIndex(range: KeyRange): IndexHit[] {
    const onDamage = (name: string): void => {
      this.#noteLostState(name);
      this.#warn(agentDamaged(name));
    };
    return this.#use((file) => file.scanIndex(range, onDamage));
  }

  saveBody(name: string, _hash: number, revision: number, body: Uint8Array): void {
    this.#write((file) => putValue(file, Buffer.from(name), revision, body));
    this.#compaction?.onBodySaved(name, revision, body);
  }

  loadBody(name: string, revision: number): Uint8Array | undefined {
    const read = (): Uint8Array | undefined => this.#use((file) => file.body(name, revision));
    const body = read();
    if (isDamaged(body)) this.#damage.note(name, () => isDamaged(read()));
    return body;
  }

  due(query: DueQuery): DueAgent[] {
    return this.#use((file) => file.due(query));
  }

  names(kind: string, after: string | undefined, limit: number): string[] {
    return this.#use((file) => file.names(kind, after, limit));
  }

  sizes(kind: string, after: string | undefined, limit: number): AgentSize[] {
    return this.#use((file) => file.sizes(kind, after, limit));
  }

  counts(): Record<string, number> {
    return this.#use((file) => file.counts());
  }

  /** The batch that the journal had on disk at the latest write; 0 if that is not known. */
  journalBatch(): number {
    return this.#use((file) => file.journalBatch());
  }

  /** Makes {@link journalBatch} 0 until the next write. */
  forgetJournalBatch(): void {
    this.#write(() => {}, 0);
  }

  /**
   * Runs `change` in a transaction that is counted, and records the journal's position. A file of an earlier format is
   * migrated here and not when it opens, so that it can be read on a full disk.
   */
  #write(
    change: (file: SqliteReader) => void,
    journalBatch: number = this.#progress.journalBatch,
  ): void {
    const commits = (this.#commits + 1) | 0;
    this.#use((before) => {
      const file = before.format === FORMAT ? before : new SqliteReader(this.#db, FORMAT);
      transaction(this.#db, () => {
        if (file !== before) migrate(this.#db, before.format);
        change(file);
        file.sql("UPDATE meta SET journal_batch = ?, commits = ?").run(journalBatch, commits);
        this.#db.exec(`PRAGMA application_id = ${commits}`);
      });
      this.#file = file;
    });
    this.#commits = commits;
    this.#progress.storeCommits = commits;
  }

  /** Runs `work`. If that meets a damaged page or index, rebuilds the file and runs it again. */
  #use<Result>(work: (file: SqliteReader) => Result): Result {
    try {
      return work(this.#file);
    } catch (error) {
      if (!isStructural(error)) throw error;
      this.rebuild(error.message);
      return work(this.#file);
    }
  }

  /** Replaces the file by a sound one, in which each lost value is `DAMAGED`. Throws MESH_STORE if it cannot. */
  rebuild(damage: string): void {
    const startMs = systemClock.nowMs();
    if (this.#failedRebuild !== undefined && startMs < this.#failedRebuild.retryAtMs)
      throw this.#failedRebuild.error;
    const text = `the store of named agents, ${this.#path}, is damaged (${damage})`;
    if (Number(this.#file.sql("PRAGMA wal_checkpoint(TRUNCATE)").get()?.busy) !== 0)
      throw new MeshError(
        "MESH_STORE",
        `${text}, and is rebuilt when no backup or check reads it; retry`,
      );
    let isClosed = false;
    try {
      const kept = rebuildStore(this.#path, this.#commits, () => {
        isClosed = true;
        this.#compaction?.abort(
          new MeshError("MESH_STORE_REBUILT", `${text}, and was rebuilt; run compact again`),
        );
        for (const db of [...(this.#readers ?? []), this.#db]) db.close();
      });
      const advice = `the damaged file is kept as ${kept}. List the damaged agents with mesh-30k check, and replace the disk`;
      this.#warn(new MeshError("MESH_STORE_REBUILT", `${text}, and was rebuilt; ${advice}`));
    } catch (cause) {
      const advice = "stop the mesh, and run mesh-30k salvage --to DIR";
      const error = new MeshError(
        "MESH_STORE",
        `${text}, and cannot be rebuilt: ${errorText(cause)}; ${advice}`,
      );
      this.#failedRebuild = {
        error,
        retryAtMs: startMs + REBUILD_PAUSE_FACTOR * (systemClock.nowMs() - startMs),
      };
      this.#warn(error);
      throw error;
    } finally {
      if (isClosed) this.#open(false);
    }
  }

  /**
   * Dumps the file as it is now, while later calls continue. `fd` is the temporary file for {@link DumpWriter}. Rejects
   * with MESH_STORE_REBUILT if the file had to be rebuilt after a later write; the next dump then succeeds.
   */
  async dump(fd: number | undefined): Promise<readonly DumpPart[]> {
    const commits = this.#commits;
    try {
      return await this.#dump(fd);
    } catch (error) {
      if (!isStructural(error)) throw error;
      this.rebuild(error.message);
      if (commits === this.#commits) return this.#dump(fd);
      throw new MeshError(
        "MESH_STORE_REBUILT",
        `${this.#path} was damaged, and was rebuilt while it was copied; retry`,
      );
    }
  }

  async #dump(fd: number | undefined): Promise<readonly DumpPart[]> {
    const writer = new DumpWriter(fd);
    const reader = this.#beginReading();
    const idle = this.#readers;
    try {
      // Yield between steps only with a second connection. Without one, another call could change the file during the
      // dump.
      for (const _ of dumpSteps(new SqliteReader(reader ?? this.#db, this.#file.format), writer))
        if (reader !== undefined) await turnOfEventLoop();
      return writer.flush();
    } finally {
      // After an error, SQLite may have ended the transaction already.
      attempt(() => reader?.exec("ROLLBACK"));
      if (idle !== this.#readers) reader?.close();
      else if (reader !== undefined) idle?.push(reader);
    }
  }

  /** Lets other connections read the file. Throws on a full disk. */
  allowReaders(): void {
    if (this.#readers === undefined) {
      // The locking mode can change only while there is no log.
      for (const pragma of [
        "journal_mode = DELETE",
        "locking_mode = NORMAL",
        "user_version",
        "journal_mode = WAL",
      ])
        this.#file.sql(`PRAGMA ${pragma}`).all();
      this.#pragma("user_version");
      this.#readers = [];
    }
  }

  /**
   * A read connection that sees no later write. Undefined on a full disk, because a second connection needs the log's
   * index in a file.
   */
  #beginReading(): SqliteDatabase | undefined {
    try {
      this.allowReaders();
      const reader = this.#readers?.pop() ?? openSqlite(this.#path, { readOnly: true });
      reader.exec("BEGIN");
      reader.prepare("SELECT count(*) FROM sqlite_schema").all();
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
      this.#file.sql(`PRAGMA incremental_vacuum(${SHRINK_PAGES})`).all();
      this.#isShrinking = free > SHRINK_PAGES;
      if (!this.#isShrinking) this.#file.sql("PRAGMA wal_checkpoint(TRUNCATE)").get();
      return this.#isShrinking;
    } catch {
      // The disk is full. Nothing is lost, and the next write tries again.
      return false;
    }
  }

  /**
   * Replaces the file and its log by a copy, while later calls continue. Deleted values otherwise stay in the free parts
   * of pages. If it rejects, the old file stays in use.
   */
  compact(): Promise<void> {
    return this.#compactions.run(async () => {
      if (this.#isClosed) throw new MeshStoppedError();
      using compaction = new SqliteCompaction(this.#path);
      this.#compaction = compaction;
      try {
        while (this.#use((file) => compaction.step(file))) await compaction.pause();
        await compaction.flush();
        for (let waits = 0; !this.#isUnread(compaction); waits++) {
          if (waits === READER_WAITS)
            throw new Error("a backup or another process keeps reading it; retry");
          await realPause(READER_WAIT_MS);
        }
        compaction.finish(this.#commits, this.journalBatch());
      } finally {
        this.#compaction = undefined;
      }
      for (const db of [...(this.#readers ?? []), this.#db]) db.close();
      await replaceStore(this.#path, () => this.#open(false));
    });
  }

  /** Empties the log. Returns false if another connection is reading. */
  #isUnread(compaction: SqliteCompaction): boolean {
    compaction.assertUsable();
    // Only a log that has a commit is held up by every reader.
    if (this.#readers !== undefined) this.#write(() => {});
    return Number(this.#file.sql("PRAGMA wal_checkpoint(TRUNCATE)").get()?.busy) === 0;
  }

  /**
   * Rewrites a file without incremental vacuum if at least half of it is free. Such a file can shrink only after one
   * rewrite.
   */
  #convertIfMostlyFree(): void {
    if (this.#pragma("auto_vacuum") === INCREMENTAL) return;
    if (this.#pragma("freelist_count") * 2 < this.#pragma("page_count")) return;
    try {
      this.#vacuum();
    } catch {
      // The disk is full. The file is unchanged, and the next start tries again.
    }
  }

  /** Rewrites the file in place, in one step. */
  #vacuum(): void {
    this.#db.exec(`PRAGMA temp_store = FILE; PRAGMA auto_vacuum = ${INCREMENTAL}; VACUUM`);
    if (Number(this.#file.sql("PRAGMA wal_checkpoint(TRUNCATE)").get()?.busy) !== 0)
      throw new Error("another process is reading it, so its log still has deleted values");
  }

  #pragma(name: string): number {
    return Number(this.#file.sql(`PRAGMA ${name}`).get()?.[name]);
  }

  close(): void {
    this.#isClosed = true;
    this.#compaction?.abort(new MeshStoppedError());
    this.#compaction?.[Symbol.dispose]();
    while (this.shrinkStep(0));
    try {
      this.#file.sql("PRAGMA wal_checkpoint(TRUNCATE)").get();
    } catch {
      // The disk is full. The log stays, and the next start reads it.
    }
    this.#db.close();
  }
}
