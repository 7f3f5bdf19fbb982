import { setTimeout as sleep } from "node:timers/promises";
import type { Log } from "../../../../base/api/actor/ports.ts";
import { parseJson } from "../../../../base/coordination/primitives/values.ts";
import { systemClock } from "../../../../base/platform/clock.ts";
import type {
  PgClient,
  PgFailure,
  PgRow,
  PgValue,
} from "../../../../base/platform/databases/postgres.ts";
import { PgPool } from "../../../../base/platform/databases/postgres-pool.ts";
import {
  connectionConfig,
  storeError,
} from "../../../../base/platform/databases/store-connection.ts";
import type { StorePlan } from "../../../../base/platform/databases/store-plan.ts";
import type { BucketWrite, LeaseWritten } from "../leases/lease-records.ts";
import type { LogEntry, Messaging, RecordListener, SharedRecords } from "../transport/node-bus.ts";
import { type DatabaseMark, markValues } from "./database-mark.ts";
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

type Work<T> = (client: PgClient) => Promise<T>;

interface QueuedWrite extends BucketWrite {
  resolve(written: LeaseWritten): void;
}

/**
 * The shared store in PostgreSQL. A change counts as committed once it is here. During an outage, operations on the
 * logs (the copies of the nodes' journals) wait and retry. The journal waits for them, so nothing is acknowledged that
 * the database does not have.
 *
 * If the database loses commits, a node without a `mark` writes its records and its journal's copy again. For a node with
 * one, the outage never ends.
 */
export function postgresRecords(
  plan: StorePlan,
  mesh: string,
  owner: string,
  messaging: Messaging,
  log: Log,
  mark?: DatabaseMark,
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
    const rows = await use(records, async (client) => {
      const raise = mark?.nextRaise();
      const marked = raise?.values ?? [...markValues(undefined), null];
      const given = [mesh, [...latest.keys()], expected, values, owner, ...marked];
      const { rows } = await client.query(SQL.write, given);
      if (rows.length > 0) raise?.confirm();
      else await mark?.check(client);
      return rows;
    });
    for (const { key, revision } of rows)
      latest.get(key as string)?.resolve({ ok: true, revision: Number(revision) });
    for (const { resolve } of writes) resolve(CONFLICT);
    if (rows.length > 0) messaging.publish(WRITTEN, new Uint8Array(0));
  }

  async function readChanges(): Promise<void> {
    if (listener === undefined) return;
    const rows = await use(records, async (client) => {
      const values = [mesh, reportedRevision, ...markValues(mark?.current).slice(0, 2)];
      const { rows } = await client.query(SQL.changes, values);
      if (rows[0]?.has_count !== true) await mark?.check(client);
      // What this node has read from other nodes is void too.
      if (mark !== undefined && !(Number(rows[0]?.latest) >= reportedRevision)) throw mark.fail();
      return rows;
    });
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
    return (await untilAnswered(statement(SQL.last, log))).map(entryOf)[0];
  }

  /** Resolves with the entry's number, or with undefined if another entry came first. */
  async function appendOn(
    client: PgClient,
    log: string,
    bytes: Uint8Array,
    after: number | undefined,
  ): Promise<number | undefined> {
    const values = [mesh, log, bytes, after ?? null, ...markValues(mark?.current)];
    const [row] = (await client.query(SQL.append, values)).rows;
    if (row === undefined) {
      // The other entry may be this one, from an attempt whose reply was lost.
      await mark?.advance(client);
      return undefined;
    }
    const number = Number(row.number);
    // An unconditional append is a seal, which only matters once a record has been written.
    if (after !== undefined) mark?.appended({ log, number, writtenMs: Number(row.written_ms) });
    return number;
  }

  function statement(text: string, ...values: PgValue[]): Work<readonly PgRow[]> {
    return async (client) => (await client.query(text, [mesh, ...values])).rows;
  }

  async function untilAnswered<T>(work: Work<T>): Promise<T> {
    for (;;) {
      try {
        return await use(logs, work);
      } catch (error) {
        if (!mayWait) throw error;
        await sleep(POLL_MS);
      }
    }
  }

  async function use<T>(pool: PgPool, work: Work<T>): Promise<T> {
    try {
      if (mark?.failure !== undefined) throw mark.failure;
      const result = await pool.use(async (client) => {
        for (let tries = 1; ; tries++) {
          try {
            return await work(client);
          } catch (error) {
            if ((error as PgFailure).code !== NOT_SERIALIZABLE || tries === SERIALIZATION_TRIES)
              throw error;
          }
        }
      });
      if (isReported) log.info({}, "the database is back");
      isReported = false;
      isDown = false;
      return result;
    } catch (cause) {
      const error = storeError(plan, cause);
      const nowMs = systemClock.nowMs();
      if (!isReported && !isClosed && error !== mark?.failure && nowMs >= reportAtMs) {
        log.warn({ error: error.message }, "the database does not answer: calls wait for it");
        isReported = true;
        reportAtMs = nowMs + REPORT_MS;
      }
      isDown = true;
      throw error;
    }
  }

  return {
    ...postgresHandoffs((text, values) => use(logs, statement(text, ...values))),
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
          const revision = await untilAnswered((client) => appendOn(client, log, bytes, after));
          if (revision !== undefined) return { ok: true, revision };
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
      for (let next = from; next <= end;) {
        const page = (await untilAnswered(statement(SQL.entries, log, next))).map(entryOf);
        entries.push(...page);
        next = (page.at(-1)?.number ?? end) + 1;
      }
      return entries;
    },

    async idleLogs(idleMs: number): Promise<readonly string[]> {
      const rows = await use(logs, statement(SQL.logs));
      return rows
        .filter((row) => Number(row.entries) > 1 && Number(row.idle_ms) > idleMs)
        .map((row) => row.log as string);
    },

    async forget(log: string, before: number): Promise<void> {
      mark?.deleting(log, before);
      await untilAnswered(statement(SQL.forget, log, before));
    },

    async close(): Promise<void> {
      isClosed = true;
      mayWait = false;
      clearInterval(timer);
      const ended = Promise.all([records.end(), logs.end()]);
      await Promise.race([ended, sleep(RECORD_MS, undefined, { ref: false })]);
      await mark?.close();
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
