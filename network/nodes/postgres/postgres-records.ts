import { setTimeout as sleep } from "node:timers/promises";
import type { Log } from "../../../api/actor/ports.ts";
import { parseJson } from "../../../coordination/primitives/values.ts";
import type { PgFailure, PgRow, PgValue } from "../../../platform/databases/postgres.ts";
import { PgPool } from "../../../platform/databases/postgres-pool.ts";
import {
  connectionConfig,
  storeError,
} from "../../../supervisors/conflicts/store/postgres-connections.ts";
import type { StorePlan } from "../../../supervisors/conflicts/store/store-plan.ts";
import type { BucketWrite, LeaseWritten } from "../leases/lease-records.ts";
import type { LogEntry, Messaging, RecordListener, SharedRecords } from "../transport/node-bus.ts";
import { SQL } from "./schema.ts";

/** The subject on which a node says that it has written records. Others then read at once, and know that the database is up. */
export const WRITTEN = "written";
/** Interval between reads of the records, and between retries, ms. */
const POLL_MS = 250;
/** Timeouts of a statement on records, and on logs and handoffs, ms. */
const RECORD_MS = 2_000;
const LOG_MS = 10_000;
/** The SQLSTATE of a statement that lost to a concurrent one, on a server whose default isolation is stricter. */
const NOT_SERIALIZABLE = "40001";
const SERIALIZATION_TRIES = 20;
const UNKNOWN: LeaseWritten = { ok: false, why: "unknown" };
const CONFLICT: LeaseWritten = { ok: false, why: "conflict" };

interface QueuedWrite extends BucketWrite {
  resolve(written: LeaseWritten): void;
}

/**
 * The shared store in PostgreSQL, and the mesh's commit point. Log operations wait out an outage. The journal waits for
 * them, so nothing is acknowledged that the database does not have.
 */
export class PostgresRecords implements SharedRecords {
  readonly sharedStore = "postgres";
  writesHeard = 0;
  readonly #plan: StorePlan;
  readonly #mesh: string;
  readonly #messaging: Messaging;
  readonly #log: Log;
  /** Leases have a dedicated connection, so that they never wait behind a long log. */
  readonly #records: PgPool;
  readonly #logs: PgPool;
  #listener: RecordListener | undefined;
  #queued: QueuedWrite[] = [];
  #createdMs = Number.NaN;
  /** All records up to this revision have been reported. */
  #revision = 0;
  #timer: NodeJS.Timeout | undefined;
  #isSyncing = false;
  #isSyncDue = false;
  #isDown = false;
  #mayWait = true;
  #isClosed = false;

  constructor(plan: StorePlan, mesh: string, messaging: Messaging, log: Log) {
    this.#plan = plan;
    this.#mesh = mesh;
    this.#messaging = messaging;
    this.#log = log;
    const pool = (name: string, queryMs: number, size: number): PgPool =>
      new PgPool(
        { ...connectionConfig(plan, `${mesh} ${name}`, queryMs), avoidsTransactions: true },
        size,
      );
    this.#records = pool("leases", RECORD_MS, 1);
    this.#logs = pool("journals", LOG_MS, 2);
  }

  get isStoreUp(): boolean {
    return this.#mayWait || !this.#isDown;
  }

  stopWaiting(): void {
    this.#mayWait = false;
  }

  write(write: BucketWrite): Promise<LeaseWritten> {
    return new Promise((resolve) => {
      this.#queued.push({ ...write, resolve });
      void this.#sync();
    });
  }

  async watch(listener: RecordListener): Promise<void> {
    this.#listener = listener;
    await this.#readChanges();
    this.#messaging.subscribe(WRITTEN, () => {
      this.writesHeard++;
      void this.#sync();
    });
    this.#timer = setInterval(() => void this.#sync(), POLL_MS).unref();
  }

  /** Writes the queued records in one statement, and reads those that have changed. */
  async #sync(): Promise<void> {
    this.#isSyncDue = true;
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    await undefined;
    while (this.#isSyncDue) {
      this.#isSyncDue = false;
      const writes = this.#queued.splice(0);
      try {
        if (writes.length > 0) await this.#writeAll(writes);
        await this.#readChanges();
      } catch {
        for (const { resolve } of writes) resolve(UNKNOWN);
      }
    }
    this.#isSyncing = false;
  }

  async #writeAll(writes: readonly QueuedWrite[]): Promise<void> {
    // Of several writes of one key, only the latest can succeed.
    const latest = new Map(writes.map((write) => [write.key, write]));
    const expected = [...latest.values()].map(({ revision }) => revision);
    const values = [...latest.values()].map(({ value }) => JSON.stringify(value));
    const rows = await this.#query(this.#records, SQL.write, [
      [...latest.keys()],
      expected,
      values,
    ]);
    for (const { key, revision } of rows)
      latest.get(key as string)?.resolve({ ok: true, revision: Number(revision) });
    for (const { resolve } of writes) resolve(CONFLICT);
    if (rows.length > 0) this.#messaging.publish(WRITTEN, new Uint8Array(0));
  }

  async #readChanges(): Promise<void> {
    const listener = this.#listener;
    if (listener === undefined) return;
    const rows = await this.#query(this.#records, SQL.changes, [this.#revision]);
    if (this.#isClosed) return;
    const [createdMs, latest] = [Number(rows[0].created_ms), Number(rows[0].latest)];
    if (createdMs !== this.#createdMs || latest < this.#revision) {
      if (this.#revision > 0)
        this.#log.error({}, "the database has lost commits: this node rewrites its records");
      this.#createdMs = createdMs;
      this.#revision = 0;
      listener.onServerDataLoss(createdMs);
      return this.#readChanges();
    }
    this.#revision = latest;
    for (const { key, value, revision } of rows) {
      if (typeof key !== "string") continue;
      const record = parseJson(value as string);
      if (record === undefined) listener.onForeign(key, Number(revision));
      else listener.onEntry(key, Object(record), Number(revision));
    }
  }

  keep(name: string, bytes: Uint8Array): Promise<boolean> {
    return this.#query(this.#logs, SQL.keep, [name, bytes]).then(
      () => true,
      () => false,
    );
  }

  async kept(name: string): Promise<Uint8Array | undefined> {
    return (await this.#query(this.#logs, SQL.kept, [name]))[0]?.bytes as Uint8Array | undefined;
  }

  /** The retry of an append that had committed is a conflict, after which the caller reads the log's end. */
  async append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten> {
    try {
      for (;;) {
        const [row] = await this.#untilAnswered(SQL.append, [log, bytes, after ?? null]);
        if (row !== undefined) return { ok: true, revision: Number(row.number) };
        if (after !== undefined) return CONFLICT;
      }
    } catch {
      return UNKNOWN;
    }
  }

  async last(log: string): Promise<LogEntry | undefined> {
    return (await this.#untilAnswered(SQL.last, [log])).map(entryOf)[0];
  }

  async entries(log: string, from = 1): Promise<readonly LogEntry[]> {
    // Its writer may keep appending.
    const end = (await this.last(log))?.number ?? 0;
    const entries: LogEntry[] = [];
    for (let next = from; next <= end; ) {
      const page = (await this.#untilAnswered(SQL.entries, [log, next])).map(entryOf);
      entries.push(...page);
      next = (page.at(-1)?.number ?? end) + 1;
    }
    return entries;
  }

  async forget(log: string, before: number): Promise<void> {
    await this.#untilAnswered(SQL.forget, [log, before]);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#mayWait = false;
    clearInterval(this.#timer);
    const ended = Promise.all([this.#records.end(), this.#logs.end()]);
    await Promise.race([ended, sleep(RECORD_MS, undefined, { ref: false })]);
  }

  async #untilAnswered(text: string, values: PgValue[]): Promise<readonly PgRow[]> {
    for (;;) {
      try {
        return await this.#query(this.#logs, text, values);
      } catch (error) {
        if (!this.#mayWait) throw error;
        await sleep(POLL_MS);
      }
    }
  }

  async #query(pool: PgPool, text: string, values: PgValue[]): Promise<readonly PgRow[]> {
    try {
      const { rows } = await pool.use(async (client) => {
        for (let tries = 1; ; tries++) {
          try {
            return await client.query(text, [this.#mesh, ...values]);
          } catch (error) {
            if ((error as PgFailure).code !== NOT_SERIALIZABLE || tries === SERIALIZATION_TRIES)
              throw error;
          }
        }
      });
      if (this.#isDown) this.#log.info({}, "the database is back");
      this.#isDown = false;
      return rows;
    } catch (cause) {
      const error = storeError(this.#plan, cause);
      if (!this.#isDown && !this.#isClosed)
        this.#log.warn({ error: error.message }, "the database does not answer: calls wait for it");
      this.#isDown = true;
      throw error;
    }
  }
}

function entryOf(row: PgRow): LogEntry {
  return {
    number: Number(row.number),
    writtenMs: Number(row.written_ms),
    bytes: row.bytes as Uint8Array,
  };
}
