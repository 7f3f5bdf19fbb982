/**
 * Connections to PostgreSQL through the optional `pg` package, directly or behind a pooler such as PgBouncer.
 *
 * All follow one policy. The server ends a statement at its time limit. While one is quiet, a second connection asks
 * whether the server is working on it, and otherwise the connection counts as silent and is closed. A connection whose
 * statement the server cannot end, such as a commit that waits for a standby, stays open, so that no other replaces it.
 * A large statement gets additional time for its upload.
 */

import { createRequire } from "node:module";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { ConnectionOptions } from "node:tls";
import { MeshError } from "../../api/actor/errors.ts";
import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";
import { PASSWORD_UNREADABLE, type PasswordSource, readPassword } from "./postgres-password.ts";
import { type PgTls, tlsAttempts } from "./postgres-tls.ts";
import { setPassword } from "./postgres-url.ts";

/** Time allowed for opening a connection, ms. */
export const CONNECT_MS = 5_000;
const KEEP_ALIVE_MS = 10_000;
/** The SQLSTATE of a write to a standby. */
const READ_ONLY = "25006";
/** Time after a statement's limit for the server's own error to arrive, ms. */
const GRACE_MS = 500;
/** Silence before a statement's first check, and the time to the next if the server was working on it or not, ms. */
const [QUIET_MS, WORKING_MS, MISSED_MS] = [1_000, 2_000, 500];
/** A statement may take as long to upload as at this rate, 256 kbit/s, in bytes per ms. */
const SLOWEST_UPLOAD = 32;
/** After this silence the server ends a direct session, and releases its locks, ms. */
const SESSION_MS = 20_000;
const FACTS = `
  SELECT pg_backend_pid() AS pid, current_setting('synchronous_commit') AS sync, current_setting('application_name') AS name,
    current_setting('server_version_num')::int AS version, current_setting('transaction_read_only') AS read_only`;
/** A session that is active and reads from its client has the statement's text, and waits for its parameters. */
const WORKING = `
  SELECT pid, application_name AS name, wait_event_type = 'Client' AS is_receiving FROM pg_stat_activity
  WHERE usename = session_user AND pid <> pg_backend_pid()
    AND (wait_event_type IS DISTINCT FROM 'Client' OR (state = 'active' AND wait_event = 'ClientRead'))`;

/** By a config's `url`: the host that last took writes, and the running query for working sessions. */
const lastUrls = new Map<string, string>();
const probes = new Map<string, Promise<readonly PgRow[]>>();

/** A query parameter; a list becomes a PostgreSQL array. */
export type PgValue = PgScalar | readonly PgScalar[];
type PgScalar = string | number | Uint8Array | null;

/** A statement and its parameters. */
export interface PgStatement {
  readonly text: string;
  readonly values: readonly PgValue[] | undefined;
}

/** A statement that has been sent. */
interface Progress {
  isPending: boolean;
  /** Whether a slow link may still be uploading it. */
  mayBeUploading: boolean;
  isOverdue: boolean;
}

/** A row by column name; `bigint` values are strings. */
export type PgRow = Readonly<Record<string, unknown>>;

/** The result of one statement. */
export interface PgResult {
  readonly rows: readonly PgRow[];
}

/** An error of the driver or the server. `code` is a SQLSTATE or one of Node's codes. */
export interface PgFailure {
  readonly code?: string;
  readonly message: string;
}

/** Connection settings. */
export interface PgConfig {
  /** Includes a fixed password, and no TLS parameter. */
  readonly url: string;
  /** Called for each new connection. Its result replaces the URL's password. */
  readonly password?: PasswordSource | undefined;
  /** The same for further hosts. The first host that takes writes is used. */
  readonly otherUrls?: readonly string[] | undefined;
  readonly tls: PgTls;
  /** The session name that the server shows. */
  readonly name: string;
  /** The time limit of a statement, and of a pause within a transaction, ms. */
  readonly queryMs: number;
  /** Server settings that apply to every statement, by name. */
  readonly settings?: Readonly<Record<string, string | number>>;
  /** Whether an answered write must be on disk, even if the server's default is `synchronous_commit = off`. */
  readonly isDurable?: boolean;
  /** Behind a pooler, no transaction is begun for the sake of settings: a paused process would keep its locks. */
  readonly avoidsTransactions?: boolean;
  /**
   * Rejects if the database must not be used. It is called for each new connection. Behind a pooler, which may replace
   * the server at any time, it is also called in each transaction.
   */
  readonly verify?: ((client: PgClient) => Promise<void>) | undefined;
}

/** The part of the `pg` package's client that is used. */
interface Driver {
  /** The process id that the server or pooler announced at login. */
  readonly processID: number;
  readonly connection: { readonly stream: Socket };
  connect(): Promise<unknown>;
  query(text: string, values?: readonly PgValue[]): Promise<PgResult>;
  end(): Promise<void>;
  on(event: "error" | "end", listener: () => void): unknown;
  on(
    event: "notification",
    listener: (message: { channel: string; payload: string }) => void,
  ): unknown;
}

/**
 * One connection. Behind a pooler, each transaction may run in another server session that other clients use too. The
 * settings are then made in each transaction, and nothing is left in the session.
 */
export class PgClient {
  /** Resolves when the connection has ended, for whatever reason. */
  readonly ended: Promise<void>;
  /** The first statement that failed. */
  failedStatement: PgStatement | undefined;
  readonly #driver: Driver;
  readonly #config: PgConfig;
  /** Whether a row of {@link WORKING} may be this connection's session; undefined if that cannot be told. */
  #isOwn: ((session: PgRow) => boolean) | undefined;
  /** Settles when the server has answered all statements so far. */
  #answered: Promise<unknown> = Promise.resolve();
  #unanswered = 0;
  #isEnded = false;
  #isPooled = false;
  /** The `SET LOCAL` statements that begin each transaction; empty if the session has the settings. */
  #localSettings = "";
  #isInTransaction = false;

  private constructor(driver: Driver, config: PgConfig) {
    this.#config = config;
    this.#driver = driver;
    this.ended = new Promise((resolve) => {
      const end = (): void => {
        this.#isEnded = true;
        resolve();
      };
      driver.on("error", end);
      driver.on("end", end);
    });
  }

  /** Connects. Rejects with MESH_NO_POSTGRES if `pg` is not installed, or else with a {@link PgFailure}. */
  static async open(config: PgConfig): Promise<PgClient> {
    const { url: key, otherUrls = [] } = config;
    const password = config.password && (await readPassword(config.password));
    let failure: unknown;
    for (const url of new Set([lastUrls.get(key) ?? key, key, ...otherUrls])) {
      try {
        const login = new URL(url);
        if (password !== undefined) setPassword(login, password);
        const client = await PgClient.#openHost(config, login.href);
        if (otherUrls.length > 0) lastUrls.set(key, url);
        return client;
      } catch (error) {
        // A server's refusal says more than a host that is down.
        if (failure === undefined || isUnreachable(failure)) failure = error;
      }
    }
    throw failure;
  }

  static async #openHost(config: PgConfig, url: string): Promise<PgClient> {
    const [first, second] = tlsAttempts(config.tls);
    try {
      return await PgClient.#attempt(config, url, first);
    } catch (error) {
      if (second === undefined || isUnreachable(error) || (error as PgFailure).code === READ_ONLY)
        throw error;
      return PgClient.#attempt(config, url, second).catch((last) => {
        throw isWrongTransport(last) && !NO_TLS.test((error as Error).message) ? error : last;
      });
    }
  }

  static async #attempt(
    config: PgConfig,
    url: string,
    ssl: ConnectionOptions | false,
  ): Promise<PgClient> {
    const driver = new (loadPostgres().Client)({
      connectionString: url,
      ssl,
      sslnegotiation: config.tls.isDirect ? "direct" : "postgres",
      application_name: config.name,
      connectionTimeoutMillis: CONNECT_MS,
      keepAlive: true,
      keepAliveInitialDelayMillis: KEEP_ALIVE_MS,
    });
    const client = new PgClient(driver, config);
    try {
      await driver.connect();
      await client.#configure();
      await config.verify?.(client);
    } catch (error) {
      client.destroy();
      throw error;
    }
    return client;
  }

  async #configure(): Promise<void> {
    const { name, otherUrls, queryMs, settings, isDurable, avoidsTransactions } = this.#config;
    const { rows } = await this.#send(FACTS, undefined, CONNECT_MS);
    const [{ pid, version, read_only }] = rows;
    if (otherUrls?.length && read_only === "on")
      throw Object.assign(new Error("none of its hosts takes writes"), { code: READ_ONLY });
    // A pooler makes up the process id, because it has no fixed server session to name.
    this.#isPooled = pid !== this.#driver.processID;
    if (!this.#isPooled) this.#isOwn = (session) => session.pid === pid;
    else if (rows[0].name === name) this.#isOwn = (session) => session.name === name;
    if (this.#isPooled && avoidsTransactions) return;
    const scope = this.#isPooled ? "LOCAL" : "SESSION";
    const statements = Object.entries({
      statement_timeout: queryMs,
      idle_in_transaction_session_timeout: queryMs,
      ...(!this.#isPooled && sessionLimits(version as number)),
      ...settings,
    }).map(([setting, value]) => `SET ${scope} ${setting} = ${value};`);
    // Another client of a pooler may have turned it off in any session. A stricter value is kept.
    if (isDurable && (this.#isPooled || rows[0].sync === "off"))
      statements.push(
        `SELECT set_config('synchronous_commit', 'on', ${this.#isPooled})
         WHERE current_setting('synchronous_commit') = 'off';`,
      );
    if (this.#isPooled) this.#localSettings = statements.join(" ");
    else await this.#send(statements.join(" "), undefined, CONNECT_MS);
  }

  /** Whether a pooler is between this connection and the server. */
  get isPooled(): boolean {
    return this.#isPooled;
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  /** Whether it has no statement or transaction under way. */
  get isIdle(): boolean {
    return this.#unanswered === 0 && !this.#isInTransaction;
  }

  /** Adds a listener for the notifications on the channels that this connection listens to. */
  onNotification(listener: (channel: string, payload: string) => void): void {
    this.#driver.on("notification", ({ channel, payload }) => listener(channel, payload));
  }

  /** Runs one statement. Unless it fails with an error {@link isOfServer}, the connection must not be used again. */
  query(text: string, values?: readonly PgValue[]): Promise<PgResult> {
    const send = (): Promise<PgResult> => this.#sendWithUploadTime(text, values);
    return this.#isInTransaction || this.#localSettings === "" ? send() : this.transaction(send);
  }

  /** Like {@link query}, but never begins a transaction for the sake of settings, so a paused process keeps no lock. */
  queryAsIs(text: string, values: readonly PgValue[]): Promise<PgResult> {
    return this.#send(text, values);
  }

  /** The server's limit runs from a statement's first byte, so it is raised for one whose upload could use it up. */
  async #sendWithUploadTime(text: string, values?: readonly PgValue[]): Promise<PgResult> {
    const { queryMs, avoidsTransactions } = this.#config;
    const uploadMs = Math.floor(sizeOf(values ?? []) / SLOWEST_UPLOAD);
    const send = (): Promise<PgResult> => this.#send(text, values, queryMs + GRACE_MS, uploadMs);
    const hasServerLimit = !(this.#isPooled && avoidsTransactions);
    if (!hasServerLimit || uploadMs < queryMs / 2) return send();
    const scope = this.#isInTransaction ? "LOCAL" : "SESSION";
    await this.#send(`SET ${scope} statement_timeout = ${queryMs + uploadMs}`);
    try {
      return await send();
    } finally {
      if (scope === "SESSION")
        this.#send(`SET SESSION statement_timeout = ${queryMs}`).catch(() => this.discard());
    }
  }

  #send(
    text: string,
    values?: readonly PgValue[],
    limitMs = this.#config.queryMs + GRACE_MS,
    uploadMs = 0,
  ): Promise<PgResult> {
    return new Promise((resolve, reject) => {
      const statement = { isPending: true, mayBeUploading: uploadMs > QUIET_MS, isOverdue: false };
      const fail = (): void => {
        statement.isOverdue = true;
        reject(new Error("timeout"));
      };
      const limit = setTimeout(fail, limitMs + uploadMs);
      const run = async (): Promise<void> => {
        const check = setTimeout(() => this.#watch(statement, fail), QUIET_MS);
        const upload = statement.mayBeUploading
          ? setTimeout(() => Object.assign(statement, { mayBeUploading: false }), uploadMs)
          : undefined;
        await this.#driver.query(text, values).then(resolve, (error) => {
          this.failedStatement ??= { text, values };
          reject(error);
        });
        statement.isPending = false;
        this.#unanswered--;
        for (const timer of [limit, check, upload]) clearTimeout(timer);
      };
      this.#unanswered++;
      this.#answered = this.#answered.then(run);
    });
  }

  /** Closes the connection once the server has twice been found not to work on a statement that it does not answer. */
  async #watch(statement: Progress, fail: () => void): Promise<void> {
    const { stream } = this.#driver.connection;
    for (let misses = 0; misses < 2;) {
      const { bytesRead } = stream;
      const isWorking = (await this.#isWorking(statement)) ?? !statement.isOverdue;
      await sleep(isWorking ? WORKING_MS : MISSED_MS, undefined, { ref: false });
      if (!statement.isPending) return;
      misses = isWorking || stream.bytesRead > bytesRead ? 0 : misses + 1;
    }
    fail();
    this.destroy();
  }

  /** Undefined if the server does not say. A thread's connections to one database share a probe. */
  async #isWorking({ mayBeUploading }: Progress): Promise<boolean | undefined> {
    const isOwn = this.#isOwn;
    if (isOwn === undefined) return undefined;
    const { url, otherUrls, password, tls } = this.#config;
    const ask = async (): Promise<readonly PgRow[]> => {
      const probe = await PgClient.open({
        url,
        otherUrls,
        password,
        tls,
        name: "mesh-30k probe",
        queryMs: CONNECT_MS,
        avoidsTransactions: true,
      });
      probe.#isOwn = undefined;
      return (await probe.query(WORKING).finally(() => probe.destroy())).rows;
    };
    const sessions = getOrCreate(probes, url, () => ask().finally(() => probes.delete(url)));
    try {
      return (await sessions).some((each) => isOwn(each) && (mayBeUploading || !each.is_receiving));
    } catch (error) {
      // An upload that fills the link delays the probe too.
      if (mayBeUploading && /timeout/.test((error as PgFailure).message)) return undefined;
      return isUnreachable(error) ? false : undefined;
    }
  }

  /** Runs the queries of `work` in one transaction, which is rolled back if it rejects. `mode` follows `BEGIN`. */
  async transaction<T>(work: () => Promise<T>, mode = ""): Promise<T> {
    this.#isInTransaction = true;
    try {
      await this.#send(`BEGIN ${mode}; ${this.#localSettings}`);
      if (this.#isPooled) await this.#config.verify?.(this);
      const result = await work();
      await this.#send("COMMIT");
      return result;
    } catch (error) {
      if (isOfServer(error)) await this.#send("ROLLBACK").catch(() => this.discard());
      else this.discard();
      throw error;
    } finally {
      this.#isInTransaction = false;
    }
  }

  /** Closes the connection gracefully. Never rejects, but waits for as long as the server hangs. */
  end(): Promise<void> {
    this.#isEnded = true;
    return this.#driver.end().catch(() => {});
  }

  /** Closes the connection as soon as the server has stopped working for it. */
  discard(): void {
    this.#isEnded = true;
    void this.#answered.then(() => this.destroy());
  }

  /** Closes the socket at once. */
  destroy(): void {
    this.#driver.connection.stream.destroy();
    void this.end();
  }
}

/** About the bytes that parameters take on the wire. Inside an array, bytes travel as hexadecimal text. */
function sizeOf(values: readonly PgValue[], bytesPerByte = 1): number {
  let bytes = 0;
  for (const value of values) {
    if (typeof value === "string") bytes += Buffer.byteLength(value);
    else if (value instanceof Uint8Array) bytes += value.length * bytesPerByte;
    else if (Array.isArray(value)) bytes += sizeOf(value, 2);
    else bytes += 8;
  }
  return bytes;
}

/** Settings by which the server notices a client that is gone. */
function sessionLimits(version: number): Record<string, number> {
  return {
    tcp_keepalives_idle: 10,
    tcp_keepalives_interval: 5,
    tcp_keepalives_count: 2,
    tcp_user_timeout: SESSION_MS,
    ...(version >= 140_000 && { idle_session_timeout: SESSION_MS }),
  };
}

/** Whether the server answered and the session is still usable: the error has a non-fatal SQLSTATE code. */
export function isOfServer(error: unknown): boolean {
  const { code = "", syscall } = error as NodeJS.ErrnoException;
  return !syscall && /^[0-9A-Z]{5}$/.test(code) && !/^(08|57P|53|25006|25P0[34])/.test(code);
}

/** The `pg` package's message for a server that declines TLS. */
export const NO_TLS: RegExp = /does not support SSL/;

/** Whether no server accepts logins at that address, so that other TLS settings cannot help. */
function isUnreachable(error: unknown): boolean {
  const { code = "", message } = error as PgFailure;
  if (code === PASSWORD_UNREADABLE) return false;
  return (
    error instanceof MeshError ||
    /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|E(HOST|NET)UNREACH|ETIMEDOUT|57P03)$/.test(code) ||
    /timeout/.test(message)
  );
}

/** Whether the server refused only the use of TLS, or its absence. The other attempt's error then says more. */
function isWrongTransport(error: unknown): boolean {
  const { message } = error as PgFailure;
  return NO_TLS.test(message) || /pg_hba\.conf|SSL required/.test(message);
}

function loadPostgres(): { readonly Client: new (config: object) => Driver } {
  const load = createRequire(import.meta.url);
  try {
    return load("pg");
  } catch (error) {
    throw new MeshError(
      "MESH_NO_POSTGRES",
      "store: the PostgreSQL client package is not installed: npm install pg@8",
      { cause: error },
    );
  }
}
