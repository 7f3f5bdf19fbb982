import { HIGHEST } from "../stores/ordered-keys.ts";
import { appendWrites, KEEP_ROWS, PAGE_BYTES, readWrites } from "../stores/row-writes.ts";
import type { StoreAccess } from "../stores/store.ts";

/** Rows that one transaction deletes. */
const PAGE_ROWS = 1024;

/**
 * Deletes one page of the stored rows of an agent whose destruction is on disk. Does nothing if less than a page is
 * left, because deleting the agent removes that. Resolves to whether more rows may remain. Rejects with the store's
 * error.
 */
export async function deleteStaleRows(store: StoreAccess, name: string): Promise<boolean> {
  const page = await store.rows(name, {
    from: "\0",
    to: HIGHEST,
    reverse: false,
    limit: PAGE_ROWS,
  });
  const deletions = [...readWrites(page)].map(([key]) => [key, undefined] as const);
  if (deletions.length < PAGE_ROWS && page.length < PAGE_BYTES) return false;
  const [stored] = await store.load([name]);
  if (stored === undefined) return false;
  const refused = await store.save([{ ...stored, rows: appendWrites(KEEP_ROWS, deletions) }]);
  return refused.length === 0;
}
