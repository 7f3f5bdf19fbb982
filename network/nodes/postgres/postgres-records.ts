import { setTimeout as sleep } from "node:timers/promises";
import type { Log } from "../../../api/actor/ports.ts";
import { parseJson } from "../../../coordination/primitives/values.ts";
import { systemClock } from "../../../platform/clock.ts";
import type { PgFailure, PgRow, PgValue } from "../../../platform/databases/postgres.ts";
import { PgPool } from "../../../platform/databases/postgres-pool.ts";
import {
  connectionConfig,
  storeError,
} from "../../../supervisors/conflicts/store/postgres-connections.ts";
import type { StorePlan } from "../../../supervisors/conflicts/store/store-plan.ts";
import type { BucketWrite, LeaseWritten } from "../leases/lease-records.ts";
import type { LogEntry, Messaging, RecordListener, SharedRecords } from "../transport/node-bus.ts";
import { postgresHandoffs } from "./postgres-handoffs.ts";
import { SQL } from "./schema.ts";

/**
 * The subject on which a node announces that it has written records. The other nodes then read the records at
 * once, and know that the database is up.
 */
export const WRITTEN = "written";
/** Interval between reads of the records, and between retries, ms. */
const POLL_MS = 250;
/**
 * Statement timeouts, ms: `RECORD_MS` for lease and configuration records, `LOG_MS` for journal copies and handoffs.
 */
const RECORD_MS = 2_000;
const LOG_MS = 10_000;
/** Minimum interval between reports of an outage, ms. A read-only database fails every other statement. */
const REPORT_MS = 10_000;
/** The SQLSTATE of a statement that lost to a concurrent one, on a server whose default isolation is stricter. */
const NOT_SERIALIZABLE = "40001";
const SERIALIZATION_TRIES = 20;
const UNKNOWN: LeaseWritten = { ok: false, why: "unknown" };
const CONFLICT: LeaseWritten = { ok: false, why: "conflict" };

interface QueuedWrite extends BucketWrite {
  resolve(written: LeaseWritten): void;
}

/**
 * The shared store in PostgreSQL. A change counts as committed once it is here. During an outage, operations on the
 * logs (the copies of the nodes' journals) wait and retry. The journal waits for them, so nothing is acknowledged that
 * the database does not have.
 */
export function postgresRecords(
  plan: StorePlan,
  mesh: string,
  owner: string,
  messaging: Messaging,
  log: Log,
): SharedRecords {
  let writesHeard = 0;
  let listener: RecordListener | undefined;
  const queued: QueuedWrite[] = [];
  let knownCreatedMs = Number.NaN;
  /** All records up to this revision have been passed to the listener. */
  let reportedRevision = 0;
  let timer: NodeJS.Timeout | undefined;
  let isSyncing = false;
  let isSyncDue = false;
  let isDown = false;
  /** Whether the current outage has been logged. `reportAtMs` is the earliest time at which to log the next one. */
  let isReported = false;
  let reportAtMs = 0;
  let mayWait = true;
  let isClosed = false;
  const openPool = (name: string, queryMs: number, size: number): PgPool =>
    new PgPool(
      { ...connectionConfig(plan, `${mesh} ${name}`, queryMs), avoidsTransactions: true },
      size,
      1,
    );
  /** Leases have a dedicated connection, so that they never wait behind a long read or write of a journal copy. */
  const records = openPool("leases", RECORD_MS, 1);
  const logs = openPool("journals", LOG_MS, 2);

  /** Writes the queued records in one statement, and reads those that have changed. */
  async function sync(): Promise<void> {
    isSyncDue = true;
    if (isSyncing) return;
    isSyncing = true;
    await undefined;
    while (isSyncDue) {
      isSyncDue = false;
      const writes = queued.splice(0);
      try {
        if (writes.length > 0) await writeAll(writes);
        await readChanges();
      } catch {
        for (const { resolve } of writes) resolve(UNKNOWN);
      }
    }
    isSyncing = false;
  }

  async function writeAll(writes: readonly QueuedWrite[]): Promise<void> {
    // Of several writes of one key, only the latest can succeed.
    const latest = new Map(writes.map((write) => [write.key, write]));
    const expected = [...latest.values()].map(({ revision }) => revision);
    const values = [...latest.values()].map(({ value }) => JSON.stringify(value));
    const rows = await query(records, SQL.write, [[...latest.keys()], expected, values, owner]);
    for (const { key, revision } of rows)
      latest.get(key as string)?.resolve({ ok: true, revision: Number(revision) });
    for (const { resolve } of writes) resolve(CONFLICT);
    if (rows.length > 0) messaging.publish(WRITTEN, new Uint8Array(0));
  }

  async function readChanges(): Promise<void> {
    if (listener === undefined) return;
    const rows = await query(records, SQL.changes, [reportedRevision]);
    if (isClosed) return;
    const [createdMs, latest] = [Number(rows[0].created_ms), Number(rows[0].latest)];
    if (createdMs !== knownCreatedMs || latest < reportedRevision) {
      if (reportedRevision > 0)
        log.error({}, "the database has lost commits: this node rewrites its records");
      knownCreatedMs = createdMs;
      reportedRevision = 0;
      listener.onServerDataLoss(createdMs);
      return readChanges();
    }
    reportedRevision = latest;
    for (const { key, value, revision } of rows) {
      if (typeof key !== "string") continue;
      const record = parseJson(value as string);
      if (record === undefined) listener.onForeign(key, Number(revision));
      else listener.onEntry(key, Object(record), Number(revision));
    }
  }

  async function last(log: string): Promise<LogEntry | undefined> {
    return (await untilAnswered(SQL.last, [log])).map(entryOf)[0];
  }

  async function untilAnswered(text: string, values: PgValue[]): Promise<readonly PgRow[]> {
    for (;;) {
      try {
        return await query(logs, text, values);
      } catch (error) {
        if (!mayWait) throw error;
        await sleep(POLL_MS);
      }
    }
  }

  async function query(pool: PgPool, text: string, values: PgValue[]): Promise<readonly PgRow[]> {
    try {
      const { rows } = await pool.use(async (client) => {
        for (let tries = 1; ; tries++) {
          try {
            return await client.query(text, [mesh, ...values]);
          } catch (error) {
            if ((error as PgFailure).code !== NOT_SERIALIZABLE || tries === SERIALIZATION_TRIES)
              throw error;
          }
        }
      });
      if (isReported) log.info({}, "the database is back");
      isReported = false;
      isDown = false;
      return rows;
    } catch (cause) {
      const error = storeError(plan, cause);
      const nowMs = systemClock.nowMs();
      if (!isReported && !isClosed && nowMs >= reportAtMs) {
        log.warn({ error: error.message }, "the database does not answer: calls wait for it");
        isReported = true;
        reportAtMs = nowMs + REPORT_MS;
      }
      isDown = true;
      throw error;
    }
  }

  return {
    ...postgresHandoffs((text, values) => query(logs, text, values)),
    last,
    sharedStore: "postgres",

    get isStoreUp(): boolean {
      return mayWait || !isDown;
    },

    refusal(): string | undefined {
      const refusal = records.refusal ?? logs.refusal;
      return refusal === undefined ? undefined : storeError(plan, refusal).message;
    },

    get writesHeard(): number {
      return writesHeard;
    },

    stopWaiting(): void {
      mayWait = false;
    },

    write(write: BucketWrite): Promise<LeaseWritten> {
      return new Promise((resolve) => {
        queued.push({ ...write, resolve });
        void sync();
      });
    },

    async watch(given: RecordListener): Promise<void> {
      listener = given;
      await readChanges();
      messaging.subscribe(WRITTEN, () => {
        writesHeard++;
        void sync();
      });
      timer = setInterval(() => void sync(), POLL_MS).unref();
    },

    /**
     * If an append committed but its reply was lost, the retry reports a conflict. The caller then rereads the log's
     * end.
     */
    async append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten> {
      try {
        for (;;) {
          const [row] = await untilAnswered(SQL.append, [log, bytes, after ?? null]);
          if (row !== undefined) return { ok: true, revision: Number(row.number) };
          if (after !== undefined) return CONFLICT;
        }
      } catch {
        return UNKNOWN;
      }
    },

    async entries(log: string, from = 1): Promise<readonly LogEntry[]> {
      // Stop at the entry that is last now, because the log's writer may keep appending.
      const end = (await last(log))?.number ?? 0;
      const entries: LogEntry[] = [];
      for (let next = from; next <= end; ) {
        const page = (await untilAnswered(SQL.entries, [log, next])).map(entryOf);
        entries.push(...page);
        next = (page.at(-1)?.number ?? end) + 1;
      }
      return entries;
    },

    async idleLogs(idleMs: number): Promise<readonly string[]> {
      const rows = await query(logs, SQL.logs, []);
      return rows
        .filter((row) => Number(row.entries) > 1 && Number(row.idle_ms) > idleMs)
        .map((row) => row.log as string);
    },

    async forget(log: string, before: number): Promise<void> {
      await untilAnswered(SQL.forget, [log, before]);
    },

    async close(): Promise<void> {
      isClosed = true;
      mayWait = false;
      clearInterval(timer);
      const ended = Promise.all([records.end(), logs.end()]);
      await Promise.race([ended, sleep(RECORD_MS, undefined, { ref: false })]);
    },
  };
}

function entryOf(row: PgRow): LogEntry {
  return {
    number: Number(row.number),
    writtenMs: Number(row.written_ms),
    bytes: row.bytes as Uint8Array,
  };
}
