import { closeSync, existsSync, mkdirSync, openSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../../base/api/actor/errors.ts";
import {
  type Append,
  type ConflictFile,
  dataHash,
  entryText,
  heldBy,
  type LogExpectation,
  type Verification,
} from "../../../base/api/services/conflict-log.ts";
import {
  ChainCheck,
  type ChainHead,
  EMPTY_CHAIN,
} from "../../../base/coordination/conflicts/log-chain.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import {
  cachedPrepare,
  openPrivateSqlite,
  openSqlite,
  type SqliteDatabase,
  transaction,
} from "../../../base/platform/databases/sqlite.ts";
import { syncDirectory } from "../../../base/platform/files/atomic-write.ts";
import { logFiles } from "../../../base/platform/files/data-paths.ts";
import { fingerprintOf } from "../../../base/trust/crypto/identity.ts";
import type { Signer } from "../../../base/trust/crypto/signatures.ts";
import { headSigner } from "../../../base/trust/crypto/signed-head.ts";
import type { KeyEnvironment } from "../../../base/trust/keys/key-files.ts";
import {
  logSigner,
  logSignerName,
  openLogSigner,
  sealForConflicts,
} from "../../../base/trust/keys/log-signer.ts";
import {
  type Anchored,
  ChainAnchor,
  readAnchor,
  readUnsignedAnchor,
} from "../../../base/trust/logs/chain-anchor.ts";
import { SignedCheck } from "../../../base/trust/logs/signed-check.ts";
import { chainEntries, type LogDialect, type LogRow, type LogValues, SqlLog } from "./sql-log.ts";
import { addPendingTables, hasPendingTables } from "./sqlite-pending.ts";

const LOCK_FILE = "conflicts.lock";
/** The log's name, which its signatures cover. */
const NAME = "conflicts";

/** Entries read per page when verifying the chain. */
const PAGE = 5000;

/**
 * `log` is append-only. It stores only each entry's text, from which the search columns are computed. The last entry of
 * each append is signed. `held` is the quarantine. Its rows may be deleted, and the log has the hash of their data.
 */
const SCHEMA = `
  CREATE TABLE IF NOT EXISTS log (
    seq INTEGER PRIMARY KEY,
    hash TEXT NOT NULL,
    body TEXT NOT NULL,
    kind TEXT AS (json_extract(body, '$.kind')),
    conflict_id TEXT AS (coalesce(
      json_extract(body, '$.record.conflictId'),
      json_extract(body, '$.resolution.conflictId'),
      json_extract(body, '$.note.conflictId'))),
    at_ms REAL AS (json_extract(body, '$.record.atMs')),
    agent TEXT AS (json_extract(body, '$.record.agent')),
    type TEXT AS (json_extract(body, '$.record.type')),
    priority INTEGER AS (json_extract(body, '$.record.priority')),
    item_id TEXT AS (json_extract(body, '$.note.itemId')),
    signature TEXT
  );
  CREATE INDEX IF NOT EXISTS log_conflict ON log (conflict_id, kind, seq) WHERE conflict_id IS NOT NULL;
  CREATE INDEX IF NOT EXISTS log_kind ON log (kind, seq);
  CREATE INDEX IF NOT EXISTS log_at ON log (at_ms) WHERE at_ms IS NOT NULL;
  CREATE INDEX IF NOT EXISTS log_agent ON log (agent, seq) WHERE agent IS NOT NULL;
  CREATE INDEX IF NOT EXISTS log_item ON log (item_id, seq) WHERE item_id IS NOT NULL;
  CREATE TRIGGER IF NOT EXISTS log_no_update BEFORE UPDATE ON log
    BEGIN SELECT RAISE(ABORT, 'the log of conflicts is append-only'); END;
  CREATE TRIGGER IF NOT EXISTS log_no_delete BEFORE DELETE ON log
    BEGIN SELECT RAISE(ABORT, 'the log of conflicts is append-only'); END;
  CREATE TRIGGER IF NOT EXISTS log_no_replace BEFORE INSERT ON log
    WHEN EXISTS (SELECT 1 FROM log WHERE seq = new.seq)
    BEGIN SELECT RAISE(ABORT, 'the log of conflicts is append-only'); END;
  CREATE TABLE IF NOT EXISTS held (
    conflict_id TEXT PRIMARY KEY,
    at_ms REAL NOT NULL,
    bytes INTEGER NOT NULL,
    data TEXT NOT NULL
  );
  CREATE INDEX IF NOT EXISTS held_at ON held (at_ms);
`;

const DIALECT: LogDialect = {
  log: "log",
  held: "held",
  order: "seq",
  strings: "json_each(?)",
  state: (alias) => `json_extract(${alias}.body, '$.resolution.state')`,
  act: (alias) => `json_extract(${alias}.body, '$.note.act')`,
};

/**
 * The conflict log in an SQLite file, in WAL mode with a single writer. Each append is synced before it returns. Calls
 * block, so it runs on a dedicated thread (`log-thread.ts`).
 *
 * An unsigned log is adopted once, if its chain is intact and as long as `conflicts.head` says. An incident and every
 * verification (`takenOver`) report that, because earlier changes to those entries cannot be detected.
 */
export class SqliteLog extends SqlLog<false> implements ConflictFile {
  readonly #db: SqliteDatabase;
  readonly #lock: SqliteDatabase | undefined;
  readonly #anchor: ChainAnchor | undefined;
  readonly #anchorPath: string;
  readonly #signer: Signer | undefined;
  /** Fingerprint of the expected signing key, if known. */
  readonly #signerName: string | undefined;
  readonly #sql: SqliteDatabase["prepare"];
  #head: ChainHead = EMPTY_CHAIN;
  /** Number of existing entries, if this instance adopted an older, unsigned log. */
  readonly takenOver: number | undefined;

  /**
   * Opens the log of a data directory, creating it if missing. An older, unsigned log is adopted once. Throws
   * MESH_DATA_IN_USE if another mesh writes to it, or MESH_CONFLICTS_CUT if it differs from what was signed.
   *
   * With `toRead`, appends are refused, nothing is locked, and a truncated log can be inspected. `env` holds the
   * signer's secret, unless that is in a file.
   */
  constructor(
    dataDir: string,
    options: { readonly toRead?: boolean; readonly env?: KeyEnvironment } = {},
  ) {
    super(DIALECT);
    const { toRead = false, env = {} } = options;
    if (!toRead) mkdirSync(dataDir, { recursive: true, mode: 0o700 });
    const { log, anchor } = logFiles(dataDir);
    this.#anchorPath = anchor;
    if (!toRead) this.#lock = takeLock(dataDir);
    try {
      const opened = toRead ? undefined : openLogSigner(dataDir, env);
      this.#signer = opened?.signer;
      this.#signerName = this.#signer
        ? fingerprintOf(this.#signer.publicKey)
        : logSignerName(dataDir);
      this.#db = toRead ? openToRead(log) : openPrivateSqlite(log);
      this.#sql = cachedPrepare(this.#db);
      this.#configure(toRead);
      this.hasPendingTables = hasPendingTables(this.#db);
      if (opened === undefined) return;
      const anchored = readAnchor(anchor, NAME);
      if (anchored === undefined && !opened.hasConflicts) this.takenOver = this.#takeOver();
      else this.#head = this.#verifyHead(anchored);
      this.#anchor = new ChainAnchor(anchor, NAME, opened.signer);
      if (this.takenOver !== undefined) this.#anchor.write(this.#head);
      syncDirectory(dataDir);
      // Done last, so that after an earlier crash the next process can still adopt the log.
      if (!opened.hasConflicts) sealForConflicts(dataDir, env);
    } catch (error) {
      this.#lock?.close();
      throw error;
    }
  }

  #configure(toRead: boolean): void {
    this.#db.exec("PRAGMA busy_timeout = 2000");
    if (toRead) {
      this.#db.exec("PRAGMA query_only = ON");
      return;
    }
    this.#db.prepare("PRAGMA journal_mode = WAL").get();
    this.#db.exec("PRAGMA synchronous = FULL");
    // Without this, REPLACE deletes rows without firing the trigger that refuses deletions.
    this.#db.exec("PRAGMA recursive_triggers = ON");
    this.#db.exec(SCHEMA);
    if (!this.#hasSignatures()) this.#db.exec("ALTER TABLE log ADD COLUMN signature TEXT");
    addPendingTables(this.#db);
  }

  #hasSignatures(): boolean {
    const column = "SELECT 1 FROM pragma_table_info('log') WHERE name = 'signature'";
    return this.#db.prepare(column).get() !== undefined;
  }

  /** Adopts an intact unsigned log, and appends an entry that records this. Returns its earlier entry count. */
  #takeOver(): number | undefined {
    const check = new ChainCheck(readUnsignedAnchor(this.#anchorPath));
    this.#follow((seq, body, hash) => check.add(seq, body, hash));
    const fault = check.end();
    if (fault !== undefined) throw this.#truncationError(fault);
    this.#head = check.head;
    const { count } = check.head;
    if (count === 0) return undefined;
    this.append([{ entry: { kind: "taken-over", atMs: systemClock.dateMs(), entries: count } }]);
    return count;
  }

  /** Checks and returns the log's head. Appending to a truncated or foreign log would hide the tampering. */
  #verifyHead(anchor: Anchored | undefined): ChainHead {
    const last = this.#sql("SELECT seq, hash, signature FROM log ORDER BY seq DESC LIMIT 1").get();
    if (last === undefined && anchor === undefined) return EMPTY_CHAIN;
    const head = last ? { count: Number(last.seq), hash: String(last.hash) } : EMPTY_CHAIN;
    const fault = this.#faultOf(anchor, head, last?.signature);
    if (fault === undefined) return head;
    throw this.#truncationError(fault);
  }

  #truncationError(fault: string): MeshError {
    return new MeshError(
      "MESH_CONFLICTS_CUT",
      `${this.#anchorPath}: ${fault}: the conflict log was truncated, modified or rolled back. ` +
        "Run `conflicts verify` for details; move its files away to start a new log",
    );
  }

  #faultOf(anchor: Anchored | undefined, head: ChainHead, signature: unknown): string | undefined {
    const ours = this.#signerName;
    if (anchor?.signer !== ours)
      return `expected a head signed by ${ours}, got ${anchor ? `one by ${anchor?.signer}` : "none"}`;
    if (head.count === 0 && anchor?.count === 0) return undefined;
    const { count, hash } = anchor as Anchored;
    const row = this.#sql("SELECT hash FROM log WHERE seq = ?").get(count);
    if (count > 0 && row?.hash !== hash)
      return `the log had ${count} entries, it has ${row === undefined ? head.count : "a different last entry"}`;
    // The anchor's signature covers the entries up to it. Later entries need their own.
    if (count === head.count) return undefined;
    const signer = headSigner(NAME, head, signature);
    return signer === ours ? undefined : `entry ${head.count} is not signed by ${ours}`;
  }

  append(entries: readonly Append[], after?: number): ChainHead {
    if (after !== undefined && this.#isAppended(after, entries)) return this.#head;
    const chained = chainEntries(this.#head, entries, this.#signer as Signer, NAME);
    transaction(this.#db, () => {
      const add = this.#sql("INSERT INTO log (seq, hash, body, signature) VALUES (?, ?, ?, ?)");
      const hold = this.#sql(
        "INSERT INTO held (conflict_id, at_ms, bytes, data) VALUES (?, ?, ?, ?)",
      );
      for (const { count, hash, text, signature } of chained) add.run(count, hash, text, signature);
      for (const { conflictId, atMs, bytes, data } of heldBy(entries))
        hold.run(conflictId, atMs, bytes, data);
    });
    const { count, hash } = chained.at(-1) ?? this.#head;
    this.#head = { count, hash };
    // Only after the commit: an anchor ahead of the log would make an intact log look truncated.
    this.#anchor?.write(this.#head);
    return this.#head;
  }

  /** Whether these entries already follow entry `after`, because an earlier call succeeded and its reply was lost. */
  #isAppended(after: number, entries: readonly Append[]): boolean {
    if (this.#head.count !== after + entries.length) return false;
    const row = this.#sql("SELECT body FROM log WHERE seq = ?").get(after + 1);
    return row?.body === (entries[0] && entryText(entries[0]));
  }

  head(): ChainHead {
    return this.#head;
  }

  drop(conflictIds: readonly string[]): void {
    // Overwrite the data and empty the WAL, because `compact` does not rewrite this file after a `destroy`.
    this.#sql("PRAGMA secure_delete = ON").get();
    for (const id of conflictIds) this.#sql("DELETE FROM held WHERE conflict_id = ?").run(id);
    this.#sql("PRAGMA wal_checkpoint(TRUNCATE)").get();
  }

  verify({ signers, head: noted }: LogExpectation = {}): Verification {
    const startMs = systemClock.nowMs();
    const anchor = readAnchor(this.#anchorPath, NAME);
    const own = this.#signerName ?? anchor?.signer;
    const check = new SignedCheck(NAME, {
      anchor,
      signers: signers ?? (own ? [own] : undefined),
      head: noted,
    });
    this.#follow((...entry) => check.add(...entry));
    const { head, signer } = check;
    const unanchored = anchor === undefined && head.count > 0;
    const fault =
      check.end() ??
      (unanchored ? `${this.#anchorPath}: expected a signed head, got none` : this.#heldFault());
    const elapsedMs = systemClock.nowMs() - startMs;
    const adopted = this.#sql(
      "SELECT json_extract(body, '$.entries') AS entries FROM log WHERE kind = 'taken-over' ORDER BY seq DESC",
    ).get();
    const takenOver = adopted && { takenOver: Number(adopted.entries) };
    const found = { entries: head.count, head, signer, ...takenOver, elapsedMs };
    return fault === undefined ? { ok: true, ...found } : { ok: false, fault, ...found };
  }

  /** Throws for damage that {@link verify} does not see: to an index, or to the schema. */
  checkFiles(): void {
    const { integrity_check: found } = this.#sql("PRAGMA integrity_check(1)").get() ?? {};
    if (found !== "ok") throw new Error(String(found).replaceAll("\n", " "));
    this.#db.exec(
      "SELECT seq, hash, body, kind, conflict_id, at_ms, agent, item_id FROM log LIMIT 0",
    );
  }

  /** Passes each entry to `add` in order, until it returns false. */
  #follow(add: (seq: number, body: string, hash: string, signature: unknown) => boolean): void {
    const signature = this.#hasSignatures() ? "signature" : "NULL AS signature";
    const page = this.#sql(
      `SELECT seq, hash, body, ${signature} FROM log WHERE seq > ? ORDER BY seq LIMIT ?`,
    );
    for (let after = Number.MIN_SAFE_INTEGER; ;) {
      const rows = page.all(after, PAGE);
      const whole = rows.every((row) =>
        add(Number(row.seq), String(row.body), String(row.hash), row.signature),
      );
      if (!whole || rows.length < PAGE) return;
      after = Number(rows[rows.length - 1].seq);
    }
  }

  /** Checks quarantined data against the hashes in the conflict records. Returns the first fault. */
  #heldFault(): string | undefined {
    const page = this.#sql(
      `SELECT h.conflict_id, h.data, h.rowid AS row, json_extract(l.body, '$.record.dataHash') AS hash
       FROM held h LEFT JOIN log l ON l.conflict_id = h.conflict_id AND l.kind = 'conflict'
       WHERE h.rowid > ? ORDER BY h.rowid LIMIT 500`,
    );
    for (let after = 0; ;) {
      const rows = page.all(after);
      for (const { conflict_id, data, hash } of rows) {
        if (dataHash(String(data)) !== hash)
          return `quarantined data of ${conflict_id}: not what was recorded`;
      }
      if (rows.length === 0) return undefined;
      after = Number(rows[rows.length - 1].row);
    }
  }

  close(): void {
    // Checkpoint explicitly: the connection closes, and checkpoints, only once its statements are garbage-collected.
    if (this.#anchor !== undefined) this.#db.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get();
    this.#db.close();
    this.#anchor?.close();
    this.#lock?.exec("ROLLBACK");
    this.#lock?.close();
  }

  protected query<T>(text: string, values: LogValues, read: (rows: readonly LogRow[]) => T): T {
    return read(this.#sql(text).all(...values));
  }
}

/**
 * Adopts a log that was copied into a new data directory, by signing its anchor with that directory's signer. Throws
 * MESH_CONFLICTS_CUT if the log fails verification. Does nothing if there is no log.
 */
export function adoptLog(dataDir: string, env: KeyEnvironment): void {
  const { log, anchor } = logFiles(dataDir);
  if (!existsSync(log)) return;
  // An older, unsigned log is adopted by the first mesh that opens it.
  if (readUnsignedAnchor(anchor) !== undefined) return;
  const copy = new SqliteLog(dataDir, { toRead: true });
  const { ok, fault, head } = copy.verify();
  copy.close();
  if (!ok) throw new MeshError("MESH_CONFLICTS_CUT", `${log}: ${fault}`);
  const own = new ChainAnchor(anchor, NAME, logSigner(dataDir, env));
  // Write both slots, so that the previous signer's cannot be the newer one.
  own.write(head);
  own.write(head);
  own.close();
}

/** Opens a log for reading, also on a full disk. */
function openToRead(path: string): SqliteDatabase {
  const shared = openSqlite(path);
  try {
    shared.exec("PRAGMA busy_timeout = 2000");
    shared.exec("SELECT count(*) FROM sqlite_master");
    return shared;
  } catch {
    shared.close();
  }
  // There may be no space for the -shm file. A connection that has the log to itself keeps that index in memory.
  const alone = openSqlite(path);
  alone.exec("PRAGMA locking_mode = EXCLUSIVE");
  return alone;
}

/** Takes an OS-level lock, which is released if its holder dies. */
function takeLock(dataDir: string): SqliteDatabase {
  const path = join(dataDir, LOCK_FILE);
  // Its content means nothing, and SQLite would refuse a garbled file. Emptying it leaves another process's lock alone.
  closeSync(openSync(path, "w", 0o600));
  const lock = openSqlite(path);
  try {
    lock.exec("PRAGMA busy_timeout = 0");
    // Otherwise taking the lock needs disk space for a rollback journal.
    lock.exec("PRAGMA journal_mode = MEMORY");
    lock.exec("BEGIN EXCLUSIVE");
    return lock;
  } catch (error) {
    lock.close();
    throw new MeshError(
      "MESH_DATA_IN_USE",
      `dataDir: another mesh keeps its conflict log in ${dataDir}; give each mesh a separate directory`,
      { cause: error },
    );
  }
}
