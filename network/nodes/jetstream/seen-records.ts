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
  /** By key, the revision of a record that the server has in the place of a newer one. */
  readonly #stale = new Map<string, number>();
  #newestMs = Number.NEGATIVE_INFINITY;

  /** A record was read or written. `writtenMs` is not known of this node's own writes. */
  note(key: string, revision: number, writtenMs: number = Number.NEGATIVE_INFINITY): void {
    this.#revisions.set(key, Math.max(revision, this.#revisions.get(key) ?? 0));
    this.#newestMs = Math.max(this.#newestMs, writtenMs);
  }

  /** Whether this version is older than one that was seen. Its revision counts, its content does not. */
  isStale({ key, revision }: RecordVersion): boolean {
    return this.#stale.get(key) === revision;
  }

  /** Call before reading all records, and pass the result to {@link compare}: writes may go on meanwhile. */
  snapshot(): ReadonlyMap<string, number> {
    return new Map(this.#revisions);
  }

  /** Whether `records` lack a write that was seen `before`. If so, their revisions count from now on. */
  compare(before: ReadonlyMap<string, number>, records: readonly RecordVersion[]): boolean {
    const found = new Map(records.map((record) => [record.key, record.revision]));
    if ([...before].every(([key, revision]) => (found.get(key) ?? 0) >= revision)) return false;
    for (const { key, revision, writtenMs } of records) {
      // A lower revision with a later time was written by a node that has recovered sooner.
      const isOlder = revision < (this.#revisions.get(key) ?? 0) && writtenMs <= this.#newestMs;
      if (isOlder) this.#stale.set(key, revision);
      else if (this.#stale.get(key) !== revision) this.#stale.delete(key);
    }
    for (const key of this.#stale.keys()) if (!found.has(key)) this.#stale.delete(key);
    this.#revisions.clear();
    return true;
  }

  /** The bucket is a new one. */
  clear(): void {
    this.#revisions.clear();
    this.#stale.clear();
  }
}
