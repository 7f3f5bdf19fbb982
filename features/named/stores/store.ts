import type { MessagePort } from "node:worker_threads";
import type { Dump } from "./dump.ts";
import type { IndexHit } from "./index-entries.ts";
import type { KeyRange } from "./ordered-keys.ts";

/** A named agent as a store keeps it. `record` and `profile` are opaque to the store. */
export interface StoredAgent {
  /** `kind:key`: any well-formed Unicode, NUL included. */
  readonly name: string;
  /** `hashOf(name)`, 0 to 2³² − 1. */
  readonly hash: number;
  /** Grows with every change of the agent. */
  readonly revision: number;
  /** When its earliest scheduled call is due, ms since the epoch; undefined if it has none. */
  readonly dueMs: number | undefined;
  /** See `record.ts`. In {@link AgentStore.save}, undefined deletes the agent. */
  readonly record: Uint8Array | undefined;
  /** The agent's learned timing: see `profiles.ts`. */
  readonly profile: Uint8Array | undefined;
  /** Its index fields, as a JSON object of scalars. */
  readonly fields?: string | undefined;
  /** Only in `save`: writes to its tables. See `stores/row-writes.ts`. */
  readonly rows?: Uint8Array | undefined;
}

/** No kind begins with this. Such names are the mesh's own records, such as the keys of devices. */
export const RESERVED_PREFIX = "#";

/**
 * A compare-and-set of a record with a reserved name. An undefined `expected` creates the record, and an undefined
 * `record` deletes it; they must not both be undefined.
 */
export interface Swap {
  readonly name: string;
  /** The index fields of the new record. */
  readonly fields?: string | undefined;
  readonly expected: Uint8Array | undefined;
  readonly record: Uint8Array | undefined;
}

/** The bytes that an agent occupies in a store: its record, body and rows. */
export interface AgentSize {
  readonly name: string;
  readonly bytes: number;
}

/** An entry of the index of scheduled calls. */
export interface DueAgent {
  readonly name: string;
  readonly dueMs: number;
}

/** A query for one page of the index of scheduled calls, limited to agents with `fromHash` ≤ hash < `toHash`. */
export interface DueQuery {
  readonly fromHash: number;
  readonly toHash: number;
  /** The last entry of the previous page. */
  readonly after?: DueAgent | undefined;
  readonly limit: number;
}

/** The part of a store that workers use. Calls take effect in the order in which they are made. */
export interface StoreAccess {
  /**
   * The agents in the order of `names`; undefined for one that is not stored. With `maxBytes`, the names must be
   * distinct, and the result may end early once its records reach that size. It always includes the first agent.
   */
  load(names: readonly string[], maxBytes?: number): Promise<readonly (StoredAgent | undefined)[]>;
  /**
   * Writes or deletes agents in one durable transaction, skipping any whose stored revision is higher. Deletes each
   * agent's bodies of lower revisions, and a deleted agent's rows. Resolves to the names that a fence refused.
   */
  save(agents: readonly StoredAgent[]): Promise<readonly string[]>;
  /** Durably writes or replaces the body of a record that is too large for the journal. Rejects if fenced. */
  saveBody(name: string, hash: number, revision: number, body: Uint8Array): Promise<void>;
  loadBody(name: string, revision: number): Promise<Uint8Array | undefined>;
  /** A range of an agent's rows, encoded as writes. It ends early once it has `PAGE_BYTES`. */
  rows(name: string, range: KeyRange): Promise<Uint8Array>;
  /** Replaces the `fields` of those agents that still have the same record. */
  reindex(agents: readonly StoredAgent[]): Promise<void>;
  /** A range of the index: see `stores/index-entries.ts`. */
  scanIndex(range: KeyRange): Promise<readonly IndexHit[]>;
  /** The number of index entries in a range, up to its limit. */
  countIndex(range: KeyRange): Promise<number>;
  /** Up to `limit` names of a kind that follow `after`, in the store's order of names. */
  names(kind: string, after: string | undefined, limit: number): Promise<readonly string[]>;
  /** Stored agents by kind, without a scan. */
  counts(): Promise<Record<string, number>>;
  /** Agents with scheduled calls, by `dueMs` and then by name. */
  due(query: DueQuery): Promise<readonly DueAgent[]>;
  /**
   * The memory of a `NameFilter` that contains every stored name, now and later; undefined if there are too many names.
   * Only a store with a single writer has this method. The first call reads all names.
   */
  nameFilter?(): Promise<SharedArrayBuffer | undefined>;
  /** A port to the store's own thread, if it has one. See `store-rpc.ts`. */
  connect?(): Promise<MessagePort>;
}

/**
 * Where unloaded agents and large states live. The journal is the commit point: the store is written behind it, and
 * never has a change that the journal lacks, except for a body that no record refers to yet.
 */
export interface AgentStore extends StoreAccess {
  /** Like `names`, but with the size of each agent. */
  sizes(kind: string, after: string | undefined, limit: number): Promise<readonly AgentSize[]>;
  /**
   * Durably replaces each record that equals its `expected`, and resolves to whether each swap took effect. Any node
   * may call this, without a fence. Of several swaps of one name, at most the first takes effect.
   */
  swap(swaps: readonly Swap[]): Promise<readonly boolean[]>;
  /** All agents, rows and bodies as of this call. Rejects with MESH_STORE_TOO_LARGE if neither the disk nor 1 GiB of memory can hold them. */
  dump(): Promise<Dump>;
  /** Rewrites the files that the store has in the data directory, so that nothing deleted is left in them. */
  compact?(): Promise<void>;
  /** The agents in which reads have met damage that is still there. Only a store with checksums has this method. */
  knownDamage?(): Promise<readonly string[]>;
  close(): Promise<void>;
}

/** What the nodes of a mesh need of the store that they share. */
export interface SharedStore extends Pick<AgentStore, "dump"> {
  /** The reason why the database is refusing this node's connections or statements; undefined while it accepts them. */
  readonly refusal?: string | undefined;
  /**
   * Makes this node the only writer of a sector, and fences off the previous one. Resolves with false if another node
   * did so at the same time, or if this node's lease of the sector has run out.
   */
  acquire(sector: number, isLeased: () => boolean): Promise<boolean>;
  /** Refuses this node's further writes to a sector. */
  release(sector: number): void;
  /**
   * Archives all stored agents, and starts again with those in `dump`, which comes from the mesh snapshot named `cut`;
   * without `cut`, starts empty. Does nothing if another node has just done the same, or if `isWanted` returns false
   * once this node has the lock.
   */
  reset(cut: string | undefined, dump: Dump, isWanted: () => boolean): Promise<void>;
}
