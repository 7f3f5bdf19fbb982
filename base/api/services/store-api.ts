/**
 * A PostgreSQL database for the conflict log, which several nodes can share. With `nodes`, it also keeps the named agents.
 *
 * Requires PostgreSQL 13 or later. Each node appends conflicts to its own hash chain, anchored by
 * `conflicts-store.head` in its data directory. Their order across nodes is that of the database's counter.
 *
 * - `recorded` follows a synchronous commit, which survives a power cut only if the server has `fsync` on. A commit
 *   whose acknowledgement was lost is not repeated.
 * - If the server returns with less than it acknowledged, the node stops writing (MESH_CONFLICTS_CUT) and its entries
 *   wait.
 * - While the store is unreachable, entries wait in memory and are lost with the process, and reads fail with
 *   MESH_STORE. A write times out after 10 s.
 * - The database's owner can remove the triggers that forbid changes; `conflicts verify` finds what was changed then.
 *   Name the expected signers of other nodes' chains with `--signer a,b`.
 * - Strategies, quarantine and inbox stay with the node that recorded a conflict. If that node is lost or belongs to
 *   another mesh, only an operator's `value` or `outcome` resolves it (else MESH_OTHER_NODE), and that node keeps
 *   routing around the source until its own review is decided.
 * - Audit entries are copied there, including the newest 5,000 missed in an outage. The local audit log is
 *   authoritative.
 * - Ended operations are recorded without per-agent details, and left out while 10,000 entries wait.
 */
export interface StoreOptions {
  /**
   * `postgres://user@host[:port]/database`, with `?sslmode=verify-full&sslrootcert=ca.pem` for TLS. The TLS
   * parameters and their `PG*` variables mean what they mean to `psql`. For a socket, write
   * `postgres://user@/database?host=/directory`. The server may be behind PgBouncer in transaction mode.
   */
  readonly url: string;
  /**
   * The password, or a function that returns it within 5 s. The function is called on the main thread for each new
   * connection, so cache a result that is costly to get. Default: the password in `url`, else the file in
   * MESH_STORE_PASSWORD_FILE, else MESH_STORE_PASSWORD.
   */
  readonly password?: string | (() => string | Promise<string>);
  /** Instead of `password`: a file that has it, and is read for each new connection. A final line end is ignored. */
  readonly passwordFile?: string;
  /**
   * Name of this node, which identifies its hash chain: 1 to 64 of `a-z A-Z 0-9 . _ -`. Default: a generated name that
   * is stored in the `dataDir`, or a new one at each start without a `dataDir`.
   */
  readonly node?: string;
  /**
   * Connections for named agents, and as many for reading the conflict log, 1 to 100. They are opened on demand. Default:
   * 1, and up to 4 while statements take over a second. docs/hosting.md lists a node's other connections.
   */
  readonly connections?: number;
  /** Required with kinds and without `nodes`: the named agents stay in the data directory, and are lost with it. */
  readonly agents?: "local";
}

/** Where the conflict log is stored, and whether it is reachable. */
export interface StoreStatus {
  readonly kind: "memory" | "sqlite" | "postgres";
  /** Path of the directory, or the database URL without its password; absent for `memory`. */
  readonly at?: string;
  /** Name of this node in a shared store. */
  readonly node?: string;
  /** False while the store cannot be read or written. A bounded number of entries is buffered meanwhile. */
  readonly reachable: boolean;
  /** The current error and when it began, ms since the epoch; absent while the store is reachable. */
  readonly trouble?: { readonly sinceMs: number; readonly error: string };
  /** Entries that wait to be written, of at most 20,000. */
  readonly waiting: number;
  /** Conflicts that were only counted, because they arrived while the buffer was full. */
  readonly lost: number;
}

/** An audit log entry in a shared store. */
export interface StoredAudit {
  /** The entry as the console wrote it. */
  readonly entry: unknown;
  /** The node where the action was taken, unless that is this node. */
  readonly elsewhere?: string;
}

/** Copies of the audit logs of the meshes that share a store. */
export interface AuditStore {
  /** Adds an entry in the background. A bounded number of entries is buffered while the store is unreachable. */
  add(entry: unknown): void;
  /** Up to `limit` entries, newest first; with `own`, only this node's. MESH_STORE if the store is unreachable. */
  list(limit: number, own?: boolean): Promise<readonly StoredAudit[]>;
}
