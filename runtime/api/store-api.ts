/**
 * A PostgreSQL database in which several nodes keep their conflict log.
 *
 * Requires PostgreSQL 13 or later. Each node appends to its own hash chain, anchored by `conflicts-store.head` in its
 * data directory. Order across nodes is that of the database's counter.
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
   * `postgres://user@host[:port]/database`, with `?sslmode=verify-full&sslrootcert=ca.pem` for TLS. The password stands
   * there, in `password`, or in the variable MESH_STORE_PASSWORD.
   */
  readonly url: string;
  readonly password?: string;
  /**
   * Name of this node, under which its chain of entries goes on: 1 to 64 of `a-z A-Z 0-9 . _ -`. Default: one that is
   * made once and kept in the `dataDir`, without a folder a new one each time.
   */
  readonly node?: string;
  /** Connections that read, 1 to 100; one more writes. Default 4. */
  readonly connections?: number;
}

/** Where the log of conflicts is kept, and whether it can be reached. */
export interface StoreStatus {
  readonly kind: "memory" | "sqlite" | "postgres";
  /** Path of the folder, or address of the database without its password; absent of memory. */
  readonly at?: string;
  /** Name of this node in a store that several share. */
  readonly node?: string;
  /** False while it cannot be read or written: entries wait, within bounds. */
  readonly reachable: boolean;
  /** What is wrong, and since when, ms since the epoch; absent while it is reachable. */
  readonly trouble?: { readonly sinceMs: number; readonly error: string };
  /** Entries that wait to be written, of at most 20,000. */
  readonly waiting: number;
  /** Conflicts that are known by their number only: they came while there was no room left to wait in. */
  readonly lost: number;
}

/** An entry of an audit log, as a shared store has it. */
export interface StoredAudit {
  /** As the console that wrote it down gave it. */
  readonly entry: unknown;
  /** The node that it was done at, when that is another one. */
  readonly elsewhere?: string;
}

/** What was done to the meshes that share a store, and by whom: the copies of their audit logs. */
export interface AuditStore {
  /** Adds an entry; nobody waits for it, and while the store is out of reach it is kept within bounds. */
  add(entry: unknown): void;
  /** Newest first, `limit` at most; `own`: only this node's. MESH_STORE when the store is out of reach. */
  list(limit: number, own?: boolean): Promise<readonly StoredAudit[]>;
}
