import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import type { Activation } from "../activation.ts";
import { isDamageError } from "../stores/damage.ts";
import type { ByteString, KeyRange } from "../stores/ordered-keys.ts";
import { type Row, readWrites, replacesRows } from "../stores/row-writes.ts";
import type { StoreAccess, StoredAgent } from "../stores/store.ts";
import type { RowWrites } from "./pending-rows.ts";
import { storedRow, storedRows } from "./row-reader.ts";

/** An agent's rows as of one commit, for a read during which others may commit. */
export class RowSnapshot {
  readonly name: string;
  readonly revision: number;
  /**
   * Values that override the store's: the writes that were unsaved at that commit, and the old values of rows saved
   * since.
   */
  readonly overlay: RowWrites;
  /** The store is not read, because the overlay has all rows. */
  readonly isComplete: boolean;
  /** The store may no longer have the rows of that commit, so the read has to start again. */
  isLost = false;
  readonly #store: StoreAccess;

  constructor(store: StoreAccess, { name, revision, rows }: Activation) {
    this.#store = store;
    this.name = name;
    this.revision = revision;
    this.overlay = new Map(rows?.writes);
    this.isComplete = rows?.isComplete !== false;
  }

  /** The value of a row; undefined if there is none. Rejects with MESH_STORE. */
  async get(key: ByteString): Promise<Uint8Array | undefined> {
    if (this.isComplete || this.overlay.has(key)) return this.overlay.get(key);
    const stored = await storedRow(this.#store, this.name, key);
    return this.overlay.has(key) ? this.overlay.get(key) : stored;
  }

  /** Rejects as `readRows` does. The overlay is applied last, because it grows while the store is read. */
  async list(range: KeyRange): Promise<Row[]> {
    const { from, to, reverse, limit } = range;
    for (;;) {
      const wanted =
        limit +
        [...this.overlay].filter(([key, value]) => !value && key >= from && key < to).length;
      const stored = this.isComplete
        ? []
        : await storedRows(this.#store, this.name, { ...range, limit: wanted });
      const rows = new Map<ByteString, Uint8Array | undefined>(stored);
      const present = stored.filter(([key]) => !this.overlay.has(key) || this.overlay.get(key));
      // Read again if rows that were added to the store meanwhile have displaced rows that belong in the list.
      if (stored.length === wanted && present.length < limit) continue;
      for (const [key, value] of this.overlay) if (key >= from && key < to) rows.set(key, value);
      return ([...rows].filter(([, value]) => value !== undefined) as Row[])
        .sort(([a], [b]) => (a < b === reverse ? 1 : -1))
        .slice(0, limit);
    }
  }
}

/**
 * The open row snapshots of one worker. The store keeps only the latest rows, so before each save the old values are
 * copied into the snapshots.
 */
export class RowSnapshots {
  readonly #store: StoreAccess;
  /** By agent: the open snapshots that depend on the store. */
  readonly #open = new Map<string, Set<RowSnapshot>>();

  constructor(store: StoreAccess) {
    this.#store = store;
  }

  /** A snapshot of a loaded agent's latest commit. It has to be closed. */
  open(activation: Activation): RowSnapshot {
    const snapshot = new RowSnapshot(this.#store, activation);
    if (!snapshot.isComplete) getOrCreate(this.#open, snapshot.name, () => new Set()).add(snapshot);
    return snapshot;
  }

  close(snapshot: RowSnapshot): void {
    const open = this.#open.get(snapshot.name);
    if (open?.delete(snapshot) && open.size === 0) this.#open.delete(snapshot.name);
  }

  /**
   * Marks an agent's open snapshots as lost. Call it before the agent's rows are deleted, or without a name when other
   * nodes may change any agent's rows.
   */
  lose(name?: string): void {
    for (const open of name === undefined ? this.#open.values() : [this.#open.get(name)])
      for (const snapshot of open ?? []) snapshot.isLost = true;
  }

  /**
   * Copies into open snapshots the rows that saving these agents will overwrite. Call it before the save. Rejects with
   * MESH_STORE.
   */
  async preserve(agents: Iterable<StoredAgent>): Promise<void> {
    if (this.#open.size === 0) return;
    for (const { name, revision, record, rows } of agents) {
      const older = [...(this.#open.get(name) ?? [])].filter((each) => each.revision < revision);
      if (older.length === 0) continue;
      if (record === undefined || replacesRows(rows)) {
        this.lose(name);
        continue;
      }
      const keep = async ([key]: readonly [ByteString, unknown]): Promise<void> => {
        const lacking = older.filter(({ overlay }) => !overlay.has(key));
        const value = lacking.length > 0 ? await storedRow(this.#store, name, key) : undefined;
        for (const { overlay } of lacking) overlay.set(key, value);
      };
      await Promise.all(Array.from(readWrites(rows), keep)).catch((error) => {
        if (!isDamageError(error)) throw error;
        this.lose(name);
      });
    }
  }
}
