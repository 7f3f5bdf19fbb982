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
  /** Its learned timing: see `profiles.ts`. */
  readonly profile: Uint8Array | undefined;
  /** Its index fields, as a JSON object of scalars. */
  readonly fields?: string | undefined;
  /** Only in `save`: writes to its tables. See `stores/row-writes.ts`. */
  readonly rows?: Uint8Array | undefined;
}

/** No kind begins with this. Such names are the mesh's own records, such as the keys of devices. */
export const RESERVED_PREFIX = "#";

/** A compare-and-set of a record with a reserved name. Undefined stands for no record, in at most one field. */
export interface Swap {
  readonly name: string;
  /** The index fields of the new record. */
  readonly fields?: string | undefined;
  readonly expected: Uint8Array | undefined;
  readonly record: Uint8Array | undefined;
}

/** What an agent takes in a store: its record, body and rows, bytes. */
export interface AgentSize {
  readonly name: string;
  readonly bytes: number;
}

/** An entry of the index of scheduled calls. */
export interface DueAgent {
  readonly name: string;
  readonly dueMs: number;
}

/** One page of that index, for the agents with `fromHash` ≤ hash < `toHash`. */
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
   * The agents in the order of `names`; undefined for one that is not stored. With `maxBytes`, `names` must differ, and the
   * result may end early once its records have that size. It always has the first agent.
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
  /** The number of index entries in a range, up to its limit. */
  countIndex(range: KeyRange): Promise<number>;
  /** Up to `limit` names of a kind that follow `after`, in the store's order of names. */
  names(kind: string, after: string | undefined, limit: number): Promise<readonly string[]>;
  /** Stored agents by kind, without a scan. */
  counts(): Promise<Record<string, number>>;
  /** Agents with scheduled calls, by `dueMs` and then by name. */
  due(query: DueQuery): Promise<readonly DueAgent[]>;
  /**
   * The memory of a `NameFilter` that has every stored name from now on; undefined if there are too many. Only a store
   * that nobody else writes has this. The first call reads all names.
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
  /** The sizes of the agents that `names` lists. */
  sizes(kind: string, after: string | undefined, limit: number): Promise<readonly AgentSize[]>;
  /** A range of the index: see `stores/index-entries.ts`. */
  scanIndex(range: KeyRange): Promise<readonly IndexHit[]>;
  /**
   * Durably replaces each record that is as expected, and resolves to which were. Any node may, without a fence. Of
   * several swaps of one name, at most the first takes effect.
   */
  swap(swaps: readonly Swap[]): Promise<readonly boolean[]>;
  /** All agents, rows and bodies as of this call. Rejects with MESH_STORE_TOO_LARGE if neither the disk nor 1 GiB of memory can hold them. */
  dump(): Promise<Dump>;
  /** Rewrites the files that the store has in the data directory, so that nothing deleted is left in them. */
  compact?(): Promise<void>;
  close(): Promise<void>;
}

/** What the nodes of a mesh need of the store that they share. */
export interface SharedStore extends Pick<AgentStore, "dump"> {
  /** Why the database refuses this node new connections or its statements; undefined while it does not. */
  readonly refusal?: string | undefined;
  /**
   * Makes this node the only writer of a sector, and fences off the previous one. Resolves with false if another node
   * did so at the same time, or if this node's lease of the sector has run out.
   */
  acquire(sector: number, isLeased: () => boolean): Promise<boolean>;
  /** Refuses this node's further writes to a sector. */
  release(sector: number): void;
  /**
   * Sets all agents aside, and begins again with those of the cut of this name, or with none. Does nothing if another
   * node has just done the same, or if `isWanted` is false once it is this node's turn.
   */
  reset(cut: string | undefined, dump: Dump, isWanted: () => boolean): Promise<void>;
}
