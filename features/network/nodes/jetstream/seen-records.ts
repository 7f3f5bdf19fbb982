/** One version of a record in the bucket. */
export interface RecordVersion {
  readonly key: string;
  readonly revision: number;
  /** When it was written, by the server's clock, ms. */
  readonly writtenMs: number;
}

/**
 * The newest revision that a node has seen of each record, to notice a server that comes back without its last writes.
 * JetStream acknowledges a write before it syncs, so after a power cut the bucket is the same one with older records,
 * and it gives the lost revisions to new writes.
 */
export class SeenRecords {
  readonly #revisions = new Map<string, number>();
  /** By key: the revision of an outdated record that the server serves because it has lost the newer one. */
  readonly #stale = new Map<string, number>();
  #newestMs = Number.NEGATIVE_INFINITY;

  /** Notes that a record was read or written. `writtenMs` is unknown for this node's own writes. */
  note(key: string, revision: number, writtenMs: number = Number.NEGATIVE_INFINITY): void {
    this.#revisions.set(key, Math.max(revision, this.#revisions.get(key) ?? 0));
    this.#newestMs = Math.max(this.#newestMs, writtenMs);
  }

  /**
   * Whether this version is older than one seen before. If so, use its revision for the next write, but not its
   * content.
   */
  isStale({ key, revision }: RecordVersion): boolean {
    return this.#stale.get(key) === revision;
  }

  /**
   * The revisions seen so far. Call it before reading all records, because writes may continue during the read, and
   * pass the result to {@link compare}.
   */
  snapshot(): ReadonlyMap<string, number> {
    return new Map(this.#revisions);
  }

  /**
   * Whether the server has lost writes: `records` lack a revision that is in `before`. If so, the revisions seen so far
   * are forgotten, and outdated records are marked as stale.
   */
  compare(before: ReadonlyMap<string, number>, records: readonly RecordVersion[]): boolean {
    const found = new Map(records.map((record) => [record.key, record.revision]));
    if ([...before].every(([key, revision]) => (found.get(key) ?? 0) >= revision)) return false;
    for (const { key, revision, writtenMs } of records) {
      // A record with a lower revision but a later time is not stale: a node that recovered sooner has rewritten it.
      const isOlder = revision < (this.#revisions.get(key) ?? 0) && writtenMs <= this.#newestMs;
      if (isOlder) this.#stale.set(key, revision);
      else if (this.#stale.get(key) !== revision) this.#stale.delete(key);
    }
    for (const key of this.#stale.keys()) if (!found.has(key)) this.#stale.delete(key);
    this.#revisions.clear();
    return true;
  }

  /** Forgets everything. Call it when the bucket has been replaced by a new one. */
  clear(): void {
    this.#revisions.clear();
    this.#stale.clear();
  }
}
