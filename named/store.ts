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
  /** The agents in the order of `names`; undefined for one that is not stored. */
  load(names: readonly string[]): Promise<readonly (StoredAgent | undefined)[]>;
  /**
   * Writes or deletes agents in one durable transaction, skipping any whose stored revision is higher. Deletes each
   * agent's bodies of lower revisions. Resolves to the names that a fence refused.
   */
  save(agents: readonly StoredAgent[]): Promise<readonly string[]>;
  /** Durably writes or replaces the body of a record that is too large for the journal. Rejects if fenced. */
  saveBody(name: string, hash: number, revision: number, body: Uint8Array): Promise<void>;
  loadBody(name: string, revision: number): Promise<Uint8Array | undefined>;
  /** Agents with scheduled calls, by `dueMs` and then by name. */
  due(query: DueQuery): Promise<readonly DueAgent[]>;
}

/**
 * Where unloaded agents and large states live. The journal is the commit point: the store is written behind it, and
 * never has a change that the journal lacks, except for a body that no record refers to yet.
 */
export interface AgentStore extends StoreAccess {
  /** Up to `limit` names of a kind that follow `after`, in the store's order of names. */
  names(kind: string, after: string | undefined, limit: number): Promise<readonly string[]>;
  /** Stored agents by kind, without a scan. */
  counts(): Promise<Record<string, number>>;
  /**
   * Fencing, for several nodes: this store now writes the hashes [fromHash, toHash) under `token`, and writes under a
   * lower token are refused. Rejects with MESH_STORE_FENCED if another store has acquired them with a higher one.
   */
  acquire(fromHash: number, toHash: number, token: number): Promise<void>;
  close(): Promise<void>;
}
