/**
 * The advisory lock that lets only one process write under a node's name. Every version of the program uses this key.
 *
 * On a direct connection it is a session lock of the write connection. Behind a pooler, such a lock would stay with a
 * server session that other clients get next. There it is the lock of a transaction that a second connection keeps
 * open: the pooler gives that session to no other client, and ends it when the connection ends. The transaction has no
 * id and no snapshot, so it does not hold back vacuum.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { PgClient, type PgConfig } from "../../../platform/databases/postgres.ts";

/** How long to wait for the lock of a killed process, which the server may not have noticed yet, ms. */
const WAIT_MS = 1_000;
const RETRY_MS = 100;
/** Behind a pooler: the interval of the holder's statements, and the silence after which its lock is released, ms. */
const RENEW_MS = 5_000;
const EXPIRY_MS = 30_000;

const KEY = "hashtextextended($1, 30)";

/** Keepalives let the server release the session and its lock soon after this machine disappears. */
const KEEPALIVES =
  "SET tcp_keepalives_idle = 10; SET tcp_keepalives_interval = 5; SET tcp_keepalives_count = 3";

/** `transaction_timeout` exists from PostgreSQL 17. */
const BEGIN = `
  BEGIN ISOLATION LEVEL READ COMMITTED;
  SET LOCAL idle_in_transaction_session_timeout = ${EXPIRY_MS};
  SELECT set_config(name, '0', true) FROM pg_settings WHERE name = 'transaction_timeout'`;

/** Version 0.1.0 takes a session lock behind a pooler too. If this is its session, the server would grant both. */
const TRY_IN_TRANSACTION = `
  SELECT CASE WHEN EXISTS (
      SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid() AND objsubid = 1
        AND (classid::bigint << 32 | objid::bigint) = ${KEY})
    THEN false ELSE pg_try_advisory_xact_lock(${KEY}) END AS got`;

/** A lock that is held. */
export interface NodeLock {
  /** Resolves when the lock is gone, for whatever reason. */
  readonly lost: Promise<void>;
  /** Releases it, unless the write connection holds it. Never rejects, but waits for as long as the server hangs. */
  release(): Promise<void>;
  /** The same without waiting for the server. */
  abandon(): void;
}

/** Locks the name for `writer`, which was opened with `config`. Resolves to undefined if another process has it. */
export async function lockNode(
  node: string,
  writer: PgClient,
  config: PgConfig,
): Promise<NodeLock | undefined> {
  const name = `mesh-30k/${node}`;
  if (writer.isPooled) return lockInTransaction(name, config);
  await writer.query(KEEPALIVES);
  if (!(await isGranted(writer, `SELECT pg_try_advisory_lock(${KEY}) AS got`, name)))
    return undefined;
  return { lost: writer.ended, release: async () => {}, abandon: () => {} };
}

async function lockInTransaction(name: string, config: PgConfig): Promise<NodeLock | undefined> {
  const { url, tls, queryMs } = config;
  const holder = await PgClient.open({ url, tls, queryMs, name: `${config.name} lock` });
  const release = async (): Promise<void> => {
    await holder.query("ROLLBACK").catch(() => {});
    await holder.end();
  };
  try {
    await holder.query(BEGIN);
    if (!(await isGranted(holder, TRY_IN_TRANSACTION, name))) {
      await release();
      return undefined;
    }
    // A statement with parameters keeps its snapshot until the next statement.
    await holder.query("SELECT 1");
  } catch (error) {
    holder.destroy();
    throw error;
  }
  const renewal = setTimeout(() => {
    holder.query("SELECT 1").then(
      () => renewal.refresh(),
      () => holder.destroy(),
    );
  }, RENEW_MS).unref();
  void holder.ended.then(() => clearTimeout(renewal));
  return {
    lost: holder.ended,
    release: () => {
      clearTimeout(renewal);
      return release();
    },
    abandon: () => holder.destroy(),
  };
}

async function isGranted(client: PgClient, attempt: string, name: string): Promise<boolean> {
  for (let waited = 0; ; waited += RETRY_MS) {
    const { rows } = await client.query(attempt, [name]);
    if (rows[0].got === true) return true;
    if (waited >= WAIT_MS) return false;
    await sleep(RETRY_MS);
  }
}
