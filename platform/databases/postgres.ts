/** Connections to PostgreSQL through the optional `pg` package, directly or behind a pooler such as PgBouncer. */
import { createRequire } from "node:module";
import type { ConnectionOptions } from "node:tls";
import { MeshError } from "../../api/actor/errors.ts";
import { type PgTls, tlsAttempts } from "./postgres-tls.ts";

/** Time allowed for opening a connection, ms. */
export const CONNECT_MS = 5_000;
const KEEP_ALIVE_MS = 10_000;

/** A query parameter; a list becomes a PostgreSQL array. */
export type PgValue = PgScalar | readonly PgScalar[];
type PgScalar = string | number | Uint8Array | null;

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
  /** Includes the password, and no TLS parameter. */
  readonly url: string;
  readonly tls: PgTls;
  /** The session name that the server shows. */
  readonly name: string;
  /** A statement that takes longer is abandoned, and its connection must not be reused, ms. */
  readonly queryMs: number;
  /** Server settings that apply to every statement, by name. */
  readonly settings?: Readonly<Record<string, string | number>>;
  /** Whether an answered write must be on disk, even if the server's default is `synchronous_commit = off`. */
  readonly isDurable?: boolean;
}

/** The part of the `pg` package's client that is used. */
interface Driver {
  /** The process id that the server or pooler announced at login. */
  readonly processID: number;
  readonly connection: { readonly stream: { destroy(): void } };
  connect(): Promise<unknown>;
  query(text: string, values?: readonly PgValue[]): Promise<PgResult>;
  end(): Promise<void>;
  on(event: "error" | "end", listener: () => void): unknown;
}

/**
 * One connection. Behind a pooler, each transaction may run in another server session that other clients use too. The
 * settings are then made in each transaction, and nothing is left in the session.
 */
export class PgClient {
  /** Resolves when the connection has ended, for whatever reason. */
  readonly ended: Promise<void>;
  readonly #driver: Driver;
  #isEnded = false;
  #isPooled = false;
  /** The `SET LOCAL` statements that begin each transaction; empty if the session has the settings. */
  #localSettings = "";
  #isInTransaction = false;

  private constructor(driver: Driver) {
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
    const [first, second] = tlsAttempts(config.tls);
    try {
      return await PgClient.#attempt(config, first);
    } catch (error) {
      if (second === undefined || isUnreachable(error)) throw error;
      return PgClient.#attempt(config, second).catch((last) => {
        throw isWrongTransport(last) && !NO_TLS.test((error as Error).message) ? error : last;
      });
    }
  }

  static async #attempt(config: PgConfig, ssl: ConnectionOptions | false): Promise<PgClient> {
    const driver = new (loadPostgres().Client)({
      connectionString: config.url,
      ssl,
      sslnegotiation: config.tls.isDirect ? "direct" : "postgres",
      application_name: config.name,
      connectionTimeoutMillis: CONNECT_MS,
      query_timeout: config.queryMs,
      keepAlive: true,
      keepAliveInitialDelayMillis: KEEP_ALIVE_MS,
    });
    const client = new PgClient(driver);
    try {
      await driver.connect();
      await client.#configure(config);
    } catch (error) {
      client.destroy();
      throw error;
    }
    return client;
  }

  async #configure({ settings, isDurable }: PgConfig): Promise<void> {
    const { rows } = await this.#driver.query(
      "SELECT pg_backend_pid() AS pid, current_setting('synchronous_commit') AS sync",
    );
    // A pooler makes up the process id, because it has no fixed server session to name.
    this.#isPooled = rows[0].pid !== this.#driver.processID;
    const scope = this.#isPooled ? "LOCAL" : "SESSION";
    const statements = Object.entries(settings ?? {}).map(
      ([name, value]) => `SET ${scope} ${name} = ${value};`,
    );
    // Another client of a pooler may have turned it off in any session. A stricter value is kept.
    if (isDurable && (this.#isPooled || rows[0].sync === "off"))
      statements.push(
        `SELECT set_config('synchronous_commit', 'on', ${this.#isPooled})
         WHERE current_setting('synchronous_commit') = 'off';`,
      );
    if (this.#isPooled) this.#localSettings = statements.join(" ");
    else if (statements.length > 0) await this.#driver.query(statements.join(" "));
  }

  /** Whether a pooler is between this connection and the server. */
  get isPooled(): boolean {
    return this.#isPooled;
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  /** Runs one statement. Wait for it before starting the next. */
  query(text: string, values?: readonly PgValue[]): Promise<PgResult> {
    if (this.#isInTransaction || this.#localSettings === "")
      return this.#driver.query(text, values);
    return this.transaction(() => this.#driver.query(text, values));
  }

  /** Runs the queries of `work` in one transaction, which is rolled back if it rejects. `mode` follows `BEGIN`. */
  async transaction<T>(work: () => Promise<T>, mode = ""): Promise<T> {
    this.#isInTransaction = true;
    try {
      await this.#driver.query(`BEGIN ${mode}; ${this.#localSettings}`);
      const result = await work();
      await this.#driver.query("COMMIT");
      return result;
    } catch (error) {
      if (isOfServer(error)) await this.#driver.query("ROLLBACK").catch(() => this.destroy());
      else this.destroy();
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

  /** Closes the socket at once. */
  destroy(): void {
    this.#driver.connection.stream.destroy();
    void this.end();
  }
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
