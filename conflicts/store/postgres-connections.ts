import { MeshError } from "../../api/actor/errors.ts";
import {
  loadPostgres,
  type PgClient,
  type PgConfig,
  type PgPool,
  type PgRow,
  type PgValue,
} from "../../platform/postgres.ts";
import {
  migrate,
  SCHEMA_NAME,
  SCHEMA_VERSION,
  schemaVersion,
  serverFacts,
} from "./postgres-schema.ts";
import { STORE_PASSWORD, type StorePlan } from "./store-plan.ts";

const CONNECT_MS = 5_000;
/** Write timeout. The connection is dropped along with the write. */
const WRITE_MS = 10_000;
const READ_MS = 60_000;
const KEEP_ALIVE_MS = 10_000;
/** Minimum server version that supports the schema. */
const LEAST_SERVER = 130_000;
/** How long to wait for the lock of a killed process, which the server may not have noticed yet, ms. */
const LOCK_MS = 1_000;
const LOCK_TRY_MS = 100;

/** Called with the error when the store becomes unreachable, and with undefined when it is back. */
export type LinkListener = (trouble: MeshError | undefined) => void;

/**
 * The connections to a store: a bounded pool for reads, and one write connection that holds the lock on the node's
 * name. A lost write connection is reopened on demand. Every error names the store and what was expected.
 */
export class PostgresConnections {
  readonly #plan: StorePlan;
  readonly #node: string;
  readonly #listener: LinkListener;
  readonly #pool: PgPool;
  #writer: PgClient | undefined;
  #closed = false;
  #trouble: MeshError | undefined;

  constructor(plan: StorePlan, node: string, listener: LinkListener = () => {}) {
    this.#plan = plan;
    this.#node = node;
    this.#listener = listener;
    this.#pool = new (loadPostgres().Pool)({ ...this.#config(READ_MS), max: plan.connections });
    // A lost idle connection is replaced on demand. The write connection reports the outage.
    this.#pool.on("error", () => {});
  }

  /** The current error while the store is unreachable. */
  get trouble(): MeshError | undefined {
    return this.#trouble;
  }

  /** Runs a query on the pool. */
  async read(text: string, values: readonly PgValue[] = []): Promise<readonly PgRow[]> {
    try {
      return (await this.#pool.query(numbered(text), values)).rows;
    } catch (error) {
      throw this.#spoken(error);
    }
  }

  /** The write connection, if it is open. */
  get writer(): PgClient | undefined {
    return this.#writer;
  }

  /** Opens the write connection, migrates the tables and locks the node's name. */
  async connect(): Promise<PgClient> {
    let client: PgClient | undefined;
    try {
      client = this.#newClient();
      await client.connect();
      await this.#prepare(client);
    } catch (error) {
      if (client !== undefined) destroy(client);
      const spoken = this.#spoken(error);
      this.#say(spoken);
      throw spoken;
    }
    if (this.#closed) {
      destroy(client);
      throw this.#error("it was closed while connecting");
    }
    this.#writer = client;
    this.#say(undefined);
    return client;
  }

  /** Reads certificate files if the URL names any. */
  #newClient(): PgClient {
    const client = new (loadPostgres().Client)(this.#config(WRITE_MS));
    const lost = (): void => {
      if (this.#writer === client) this.drop(new Error("the connection was lost"));
    };
    client.on("error", lost);
    client.on("end", lost);
    return client;
  }

  /** Discards a write connection that is no longer usable. */
  drop(error: unknown): MeshError {
    const spoken = this.#spoken(error);
    const client = this.#writer;
    this.#writer = undefined;
    if (client !== undefined) destroy(client);
    if (!this.#closed) this.#say(spoken);
    return spoken;
  }

  /**
   * Translates a write error, and drops the connection if it did not survive. Returns MESH_UNRECORDABLE if the server
   * rejected the data itself.
   */
  failed(error: unknown): MeshError {
    const { code = "", message } = error as PgFailure;
    if (OF_DATA.test(code)) return new MeshError("MESH_UNRECORDABLE", message, { cause: error });
    return isOfServer(error) ? this.#spoken(error) : this.drop(error);
  }

  async close(): Promise<void> {
    this.#closed = true;
    const writer = this.#writer;
    this.#writer = undefined;
    // Do not wait long for an unresponsive server, so that the process can exit.
    const ended = Promise.all([writer?.end(), this.#pool.end()]).catch(() => {});
    await Promise.race([ended, pause(CONNECT_MS)]);
  }

  async #prepare(client: PgClient): Promise<void> {
    const { encoding, sync, version, replica } = await serverFacts(client);
    if (Number(version) < LEAST_SERVER)
      throw this.#error(
        `expected PostgreSQL 13 or later, got ${Math.floor(Number(version) / 1e4)}`,
      );
    if (encoding !== "UTF8")
      throw this.#error(`expected a database of encoding UTF8, got ${String(encoding)}`);
    if (replica === true) throw this.#error("expected a server that accepts writes, got a replica");
    // The setting can differ per session. When it is off, a reply does not mean that the data is on disk.
    if (sync === "off") await client.query("SET synchronous_commit = on");
    // Keepalives let the server release our session and lock soon after our machine disappears.
    await client.query(
      "SET tcp_keepalives_idle = 10; SET tcp_keepalives_interval = 5; SET tcp_keepalives_count = 3",
    );
    await migrate(client);
    await this.#lock(client);
  }

  async #lock(client: PgClient): Promise<void> {
    for (let waited = 0; ; waited += LOCK_TRY_MS) {
      const { rows } = await client.query(
        "SELECT pg_try_advisory_lock(hashtextextended($1, 30)) AS got",
        [`mesh-30k/${this.#node}`],
      );
      if (rows[0].got === true) return;
      if (waited >= LOCK_MS)
        throw new MeshError(
          "MESH_DATA_IN_USE",
          `store.node: another process writes as node ${this.#node} to ${this.#plan.shown}; ` +
            "give each node a unique name",
        );
      await pause(LOCK_TRY_MS);
    }
  }

  #say(trouble: MeshError | undefined): void {
    if (trouble?.message === this.#trouble?.message) return;
    this.#trouble = trouble;
    this.#listener(trouble);
  }

  #config(queryMs: number): PgConfig {
    return connectionConfig(this.#plan, this.#node, queryMs);
  }

  #error(errorText: string, cause?: unknown): MeshError {
    return new MeshError("MESH_STORE", `store ${this.#plan.shown}: ${errorText}`, { cause });
  }

  #spoken(error: unknown): MeshError {
    return storeError(this.#plan, error);
  }
}

/** The settings of a connection that the server lists under `name`. A query is abandoned after `queryMs`. */
export function connectionConfig({ url }: StorePlan, name: string, queryMs: number): PgConfig {
  return {
    connectionString: url,
    application_name: `mesh-30k ${name}`,
    connectionTimeoutMillis: CONNECT_MS,
    query_timeout: queryMs,
    keepAlive: true,
    keepAliveInitialDelayMillis: KEEP_ALIVE_MS,
  };
}

/** Translates an error of the driver or the server into MESH_STORE. A MeshError is returned as it is. */
export function storeError({ shown, hasPassword }: StorePlan, cause: unknown): MeshError {
  if (cause instanceof MeshError) return cause;
  const text = errorTextFor(cause as PgFailure, hasPassword);
  return new MeshError("MESH_STORE", `store ${shown}: ${text}`, { cause });
}

interface PgFailure {
  readonly code?: string;
  readonly message: string;
}

/** SQLSTATE codes for data that cannot be stored, such as text with a NUL or a value too long for an index. */
const OF_DATA = /^(22|54)[0-9A-Z]{3}$/;

/** Whether the server answered and the session is still usable: the error has a non-fatal SQLSTATE code. */
function isOfServer(error: unknown): boolean {
  const { code } = error as PgFailure;
  return typeof code === "string" && /^[0-9A-Z]{5}$/.test(code) && !/^(08|57P|53|25006)/.test(code);
}

/** Translates connection and server errors into actionable messages. */
function errorTextFor({ code = "", message }: PgFailure, hasPassword: boolean): string {
  switch (code) {
    case "ECONNREFUSED":
      return "the connection was refused: check that PostgreSQL is listening there";
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return "the host name could not be resolved";
    case "28000":
      return /client certificate/.test(message)
        ? "the server requires a client certificate: set sslcert and sslkey in the URL"
        : `the server's pg_hba.conf rejected the connection: ${message}`;
    case "28P01":
      return hasPassword
        ? "authentication failed: check the user and the password"
        : `expected a password (${STORE_PASSWORD}), got none`;
    case "3D000":
      return "the database does not exist";
    case "42501":
      return (
        `expected a role that may read and append in ${SCHEMA_NAME} (docs/deployment.md has its grants), ` +
        `or one that may create its tables: ${message}`
      );
    case "53300":
      return "the server has too many connections (max_connections)";
    case "57P03":
      return "the server is starting or shutting down";
    case "":
      if (/password must be a (non-empty )?string/.test(message))
        return `expected a password (${STORE_PASSWORD}), got none`;
      if (/timeout/i.test(message)) return "the server did not answer in time";
      return `the connection broke: ${message}`;
    default:
      return message === "" ? code : `${message} (${code})`;
  }
}

/** Converts `?` placeholders to PostgreSQL's numbered ones. */
function numbered(text: string): string {
  let place = 0;
  return text.replaceAll("?", () => `$${++place}`);
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms).unref());
}

/** Destroys the socket at once, because a hung server would not complete a graceful close. */
function destroy(client: PgClient): void {
  const { connection } = client as { connection?: { stream?: { destroy(): void } } };
  connection?.stream?.destroy();
  client.end().catch(() => {});
}

/** For read-only access: rejects with MESH_STORE unless the tables exist in this program's version. */
export async function mustBeReadable(link: PostgresConnections, shown: string): Promise<void> {
  const version = await schemaVersion({
    query: async (text) => ({ rows: await link.read(text) }),
  });
  if (version === SCHEMA_VERSION) return;
  const got = version === 0 ? "none" : `version ${version}`;
  throw new MeshError(
    "MESH_STORE",
    `store ${shown}: expected the tables of a mesh (version ${SCHEMA_VERSION}), got ${got}`,
  );
}
