/** A journal that has lost its end may have older records than the store. */

import type { StoreProgress } from "../../actors/thread/store-progress.ts";
import { isKnownFormat, readHead } from "../../features/named/state/record.ts";
import { StateCodec } from "../../features/named/state/state-codec.ts";
import { loadEach } from "../../features/named/stores/partial-loads.ts";
import type { SqliteStore } from "../../features/named/stores/sqlite-store.ts";
import { ExtentFile } from "../../storage/journal/journal-extent.ts";

/** What opening the SQLite store needs of the journal that belongs to it. */
export interface JournalOfStore {
  readonly progress: StoreProgress;
  /** The recovered snapshots of named agents, by row. */
  namedSnapshots(): ReadonlyMap<number, Uint8Array>;
  /** Records that these rows have no snapshot any more. */
  dropSnapshots(rows: readonly number[]): void;
}

/** Describes a journal that ends before the batch that the store has seen; undefined if it does not. */
export function journalBehind(lastBatch: number, seenBatch: number): string | undefined {
  return lastBatch < seenBatch
    ? `it ends at batch ${lastBatch}, and the store has seen batch ${seenBatch}`
    : undefined;
}

/**
 * Rejects with MESH_JOURNAL_CORRUPT if the journal is behind the store, unless the owner has accepted that by deleting
 * `extent.json`. Then drops each snapshot that is older than its agent in the store. The agent would otherwise continue
 * from a lower revision, and the store would skip its writes.
 */
export async function reconcile(
  dataDir: string,
  journal: JournalOfStore,
  store: SqliteStore,
): Promise<void> {
  const seenBatch = await store.journalBatch();
  const loss = journalBehind(journal.progress.journalBatch, seenBatch);
  if (loss === undefined && seenBatch > 0) return;
  if (loss !== undefined) {
    const extent = new ExtentFile(dataDir);
    if (extent.exists()) throw extent.lossError(loss);
    // So that the next start also compares the revisions, if this one is killed.
    await store.forgetJournalBatch();
    process.emitWarning(
      `the journal in ${dataDir} has lost data: ${loss}. Answered calls may be lost, or run again`,
      {
        code: "MESH_JOURNAL_LOST_DATA",
      },
    );
  }
  const codec = new StateCodec();
  const heads = [...journal.namedSnapshots()].flatMap(([row, bytes]) => {
    const record = codec.decode(bytes) as Uint8Array;
    return isKnownFormat(record) ? [{ row, ...readHead(record) }] : [];
  });
  const revisions = new Map<string, number>();
  for await (const stored of loadEach(store, [...new Set(heads.map(({ name }) => name))]))
    if (stored !== undefined) revisions.set(stored.name, stored.revision);
  const outdated = heads.filter(({ name, revision }) => revision < (revisions.get(name) ?? 0));
  if (outdated.length > 0) journal.dropSnapshots(outdated.map(({ row }) => row));
}
