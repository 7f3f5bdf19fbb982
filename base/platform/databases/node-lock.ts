/**
 * The advisory lock that lets only one process write under a node's name.
 *
 * On a direct connection it is a session lock of the write connection. Behind a pooler, such a lock would stay with a
 * server session that other clients get next. There it is the lock of a transaction that a second connection keeps
 * open: the pooler gives that session to no other client, and ends it when the connection ends. The transaction has no
 * id and no snapshot, so it does not hold back vacuum.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { PgClient, type PgConfig, type PgRow } from "./postgres.ts";

const RETRY_MS = 100;
/** The interval of the holder's statements, and behind a pooler the silence after which its lock is released, ms. */
const RENEW_MS = 1_000;
const EXPIRY_MS = 30_000;
/** How long to wait for a silent holder: the server releases the lock of a lost machine before that, ms. */
const WAIT_MS = EXPIRY_MS + 5_000;
const KEY = "hashtextextended($1, 30)";
const LOCKS = `pg_locks WHERE locktype = 'advisory' AND objsubid = 1 AND (classid::bigint << 32 | objid::bigint) = ${KEY}`;
const HOLDER = `
  SELECT pid, query_start::text AS since FROM pg_stat_activity
  WHERE datname = current_database() AND pid IN (SELECT pid FROM ${LOCKS})`;
/** `transaction_timeout` exists from PostgreSQL 17. */
const BEGIN = `
  BEGIN ISOLATION LEVEL READ COMMITTED;
  SET LOCAL idle_in_transaction_session_timeout = ${EXPIRY_MS};
  SELECT set_config(name, '0', true) FROM pg_settings WHERE name = 'transaction_timeout'`;

const TRY_IN_TRANSACTION = `SELECT pg_try_advisory_xact_lock(${KEY}) AS got`;

/** A lock that is held. */
export interface NodeLock {
  /** Resolves when the lock is gone, for whatever reason. */
  readonly lost: Promise<void>;
  /** Releases it, unless the write connection holds it. Never rejects, but waits for as long as the server hangs. */
  release(): Promise<void>;
  /** The same without waiting for the server. */
  abandon(): void;
}

/** Called before each further attempt, with whether the holder has been silent for long. False ends the wait. */
export type MayWait = (isWaiting: boolean) => boolean;

/** Locks the name for `writer`, which was opened with `config`. Resolves to undefined if a live process has it. */
export async function lockNode(
  node: string,
  writer: PgClient,
  config: PgConfig,
  mayWait: MayWait,
): Promise<NodeLock | undefined> {
  const name = `mesh-30k/${node}`;
  if (writer.isPooled) return lockInTransaction(name, config, mayWait);
  if (!(await isGranted(writer, `SELECT pg_try_advisory_lock(${KEY}) AS got`, name, mayWait)))
    return undefined;
  keepRenewing(writer);
  return { lost: writer.ended, release: async () => {}, abandon: () => {} };
}

async function lockInTransaction(
  name: string,
  config: PgConfig,
  mayWait: MayWait,
): Promise<NodeLock | undefined> {
  const holder = await PgClient.open({
    ...config,
    name: `${config.name} lock`,
    avoidsTransactions: true,
  });
  const release = async (): Promise<void> => {
    await holder.query("ROLLBACK").catch(() => {});
    await holder.end();
  };
  try {
    await holder.query(BEGIN);
    if (!(await isGranted(holder, TRY_IN_TRANSACTION, name, mayWait))) {
      await release();
      return undefined;
    }
    // A statement with parameters keeps its snapshot until the next statement.
    await holder.query("SELECT 1");
  } catch (error) {
    holder.destroy();
    throw error;
  }
  keepRenewing(holder);
  return { lost: holder.ended, release, abandon: () => holder.destroy() };
}

/** Shows the server, and any process that wants the lock, that the holder lives. */
function keepRenewing(holder: PgClient): void {
  const renew = (): unknown =>
    holder.isIdle && !holder.isEnded && holder.query("SELECT 1").catch(() => holder.destroy());
  const renewal = setInterval(renew, RENEW_MS).unref();
  void holder.ended.then(() => clearInterval(renewal));
}

/** Waits while the holder is silent. */
async function isGranted(
  client: PgClient,
  attempt: string,
  name: string,
  mayWait: MayWait,
): Promise<boolean> {
  let first: PgRow | undefined;
  for (
    let waitedMs = 0;
    waitedMs < WAIT_MS && mayWait(waitedMs > 3 * RENEW_MS);
    waitedMs += RETRY_MS
  ) {
    if ((await client.query(attempt, [name])).rows[0].got === true) return true;
    await client.query("SELECT pg_stat_clear_snapshot()");
    const [holder] = (await client.query(HOLDER, [name])).rows;
    if (holder?.pid !== first?.pid) first = holder;
    // A process that is exiting gets a moment.
    else if (holder?.since !== first?.since && waitedMs >= RENEW_MS) return false;
    await sleep(RETRY_MS);
  }
  return false;
}
