import { createRequire } from "node:module";
import { MeshError } from "../api/actor/errors.ts";

/** A query parameter; a list becomes a PostgreSQL array. */
export type PgValue = PgScalar | readonly PgScalar[];
type PgScalar = string | number | Uint8Array | null;

/** A row by column name; `bigint` values are strings. */
export type PgRow = Readonly<Record<string, unknown>>;

/** One connection. */
export interface PgClient {
  connect(): Promise<unknown>;
  query(text: string, values?: readonly PgValue[]): Promise<{ readonly rows: readonly PgRow[] }>;
  end(): Promise<void>;
  on(event: "error" | "end", listener: (error?: Error) => void): unknown;
}

/** A connection that a pool has lent. */
export interface PgPoolClient extends PgClient {
  /** Returns it to the pool, or with `isBroken` closes it. */
  release(isBroken: boolean): void;
}

/** A bounded pool of connections, opened on demand. */
export interface PgPool {
  connect(): Promise<PgPoolClient>;
  query(text: string, values?: readonly PgValue[]): Promise<{ readonly rows: readonly PgRow[] }>;
  end(): Promise<void>;
  on(event: "error", listener: (error: Error) => void): unknown;
}

/** Connection settings. Times are in ms. */
export interface PgConfig {
  /** Includes the password. */
  readonly connectionString: string;
  /** The session name that the server shows. */
  readonly application_name: string;
  readonly connectionTimeoutMillis: number;
  /** A query that takes longer is abandoned, and its connection must not be reused. */
  readonly query_timeout: number;
  readonly keepAlive: boolean;
  readonly keepAliveInitialDelayMillis: number;
  /** For a pool: the maximum number of connections. */
  readonly max?: number;
}

interface PgPackage {
  readonly Client: new (config: PgConfig) => PgClient;
  readonly Pool: new (config: PgConfig) => PgPool;
}

/** Loads the `pg` package. Throws MESH_NO_POSTGRES when it is not installed. */
export function loadPostgres(): PgPackage {
  const load = createRequire(import.meta.url);
  try {
    return load("pg") as PgPackage;
  } catch (error) {
    throw new MeshError(
      "MESH_NO_POSTGRES",
      "store: the PostgreSQL client package is not installed: npm install pg@8",
      { cause: error },
    );
  }
}
