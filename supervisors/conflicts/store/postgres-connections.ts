import { MeshError } from "../../../base/api/actor/errors.ts";
import { lockNode, type NodeLock } from "../../../base/platform/databases/node-lock.ts";
import {
  CONNECT_MS,
  isOfServer,
  PgClient,
  type PgConfig,
  type PgFailure,
  type PgRow,
  type PgValue,
} from "../../../base/platform/databases/postgres.ts";
import { migrate, schemaVersion } from "../../../base/platform/databases/postgres-migrations.ts";
import { PgPool } from "../../../base/platform/databases/postgres-pool.ts";
import { connectionConfig, storeError } from "../../../base/platform/databases/store-connection.ts";
import type { StorePlan } from "../../../base/platform/databases/store-plan.ts";
import { withinMs } from "../../../base/platform/promises.ts";
import { LOG_SCHEMA, SCHEMA_VERSION } from "./postgres-schema.ts";

/** Write timeout. The connection is dropped along with the write. */
const WRITE_MS = 10_000;
const READ_MS = 60_000;
/** Minimum server version that supports the schema. */
const MIN_SERVER = 130_000;

const POOL_TOO_SMALL =
  "the pooler has no free server connection: each node keeps one, so raise its pool size above the number of nodes";

/** Called with the error when the store becomes unreachable, and with undefined when it is back. */
export type LinkListener = (trouble: MeshError | undefined) => void;

/**
 * The connections to a store: a bounded pool for reads, and one write connection, which is open only while the
 * node's name is locked. It is reopened on demand. Every error names the store and what was expected.
 */
export class PostgresConnections {
  readonly #plan: StorePlan;
  readonly #node: string;
  readonly #listener: LinkListener;
  readonly #pool: PgPool;
  #writer: PgClient | undefined;
  #lock: NodeLock | undefined;
  #closed = false;
  #currentError: MeshError | undefined;

  constructor(plan: StorePlan, node: string, listener: LinkListener = () => {}) {
    this.#plan = plan;
    this.#node = node;
    this.#listener = listener;
    this.#pool = new PgPool(
      connectionConfig(plan, node, READ_MS),
      plan.connections,
      plan.steadyConnections,
    );
  }

  /** Runs a query on the pool. */
  async read(text: string, values: readonly PgValue[] = []): Promise<readonly PgRow[]> {
    try {
      return (await this.#pool.use((client) => client.query(numbered(text), values))).rows;
    } catch (error) {
      throw storeError(this.#plan, error);
    }
  }

  /** For read-only access: rejects with MESH_STORE unless the tables exist in this program's version. */
  async assertReadable(): Promise<void> {
    const version = await schemaVersion(
      {
        query: async (text) => ({ rows: await this.read(text) }),
      },
      LOG_SCHEMA,
    );
    if (version === SCHEMA_VERSION) return;
    const got = version === 0 ? "none" : `version ${version}`;
    throw this.#error(`expected the tables of a mesh (version ${SCHEMA_VERSION}), got ${got}`);
  }

  /** The write connection, if it is open. */
  get writer(): PgClient | undefined {
    return this.#writer;
  }

  /** Opens the write connection, migrates the tables and locks the node's name. */
  async connect(): Promise<PgClient> {
    const config = { ...connectionConfig(this.#plan, this.#node, WRITE_MS), isDurable: true };
    let client: PgClient | undefined;
    let lock: NodeLock;
    try {
      client = await PgClient.open(config);
      await this.#checkServer(client);
      await migrate(client, LOG_SCHEMA);
      lock = await this.#lockName(client, config);
    } catch (error) {
      client?.destroy();
      const spoken = storeError(this.#plan, error);
      this.#notify(spoken);
      throw spoken;
    }
    this.#writer = client;
    this.#lock = lock;
    if (this.#closed) throw this.drop(this.#error("it was closed while connecting"));
    void Promise.race([client.ended, lock.lost]).then(() => {
      if (this.#lock === lock) this.drop(new Error("the connection was lost"));
    });
    this.#notify(undefined);
    return client;
  }

  /** Discards a write connection that is no longer usable. */
  drop(error: unknown): MeshError {
    const spoken = storeError(this.#plan, error);
    this.#writer?.destroy();
    this.#lock?.abandon();
    this.#writer = undefined;
    this.#lock = undefined;
    if (!this.#closed) this.#notify(spoken);
    return spoken;
  }

  /**
   * Translates a write error, and drops the connection if it did not survive. Returns MESH_UNRECORDABLE if the server
   * rejected the data itself.
   */
  failed(error: unknown): MeshError {
    const { code = "", message } = error as PgFailure;
    if (OF_DATA.test(code)) return new MeshError("MESH_UNRECORDABLE", message, { cause: error });
    return isOfServer(error) ? storeError(this.#plan, error) : this.drop(error);
  }

  async close(): Promise<void> {
    this.#closed = true;
    const ended = Promise.all([this.#writer?.end(), this.#lock?.release(), this.#pool.end()]);
    this.#writer = undefined;
    this.#lock = undefined;
    // Do not wait long for an unresponsive server, so that the process can exit.
    await withinMs(ended, CONNECT_MS);
  }

  async #checkServer(client: PgClient): Promise<void> {
    const { rows } = await client.query(
      `SELECT current_setting('server_encoding') AS encoding,
         current_setting('server_version_num') AS version, pg_is_in_recovery() AS replica`,
    );
    const [{ encoding, version, replica }] = rows;
    if (Number(version) < MIN_SERVER)
      throw this.#error(
        `expected PostgreSQL 13 or later, got ${Math.floor(Number(version) / 1e4)}`,
      );
    if (encoding !== "UTF8")
      throw this.#error(`expected a database of encoding UTF8, got ${String(encoding)}`);
    if (replica === true) throw this.#error("expected a server that accepts writes, got a replica");
  }

  async #lockName(client: PgClient, config: PgConfig): Promise<NodeLock> {
    const lock = await lockNode(this.#node, client, config, (isWaiting) => {
      if (isWaiting)
        this.#notify(
          this.#error(`waiting for the server to release the lock of the last node ${this.#node}`),
        );
      return !this.#closed;
    });
    if (lock === undefined)
      throw new MeshError(
        "MESH_DATA_IN_USE",
        `store.node: another process writes as node ${this.#node} to ${this.#plan.shown}; ` +
          "give each node a unique name",
      );
    if (client.isPooled)
      await client.query("SELECT 1").catch((error) => {
        lock.abandon();
        throw /timeout/i.test(error.message) ? this.#error(POOL_TOO_SMALL, error) : error;
      });
    return lock;
  }

  #notify(trouble: MeshError | undefined): void {
    if (trouble?.message === this.#currentError?.message) return;
    this.#currentError = trouble;
    this.#listener(trouble);
  }

  #error(errorText: string, cause?: unknown): MeshError {
    return new MeshError("MESH_STORE", `store ${this.#plan.shown}: ${errorText}`, { cause });
  }
}

/** SQLSTATE codes for data that cannot be stored, such as text with a NUL or a value too long for an index. */
const OF_DATA = /^(22|54)[0-9A-Z]{3}$/;

/** Converts `?` placeholders to PostgreSQL's numbered ones. */
function numbered(text: string): string {
  let place = 0;
  return text.replaceAll("?", () => `$${++place}`);
}
