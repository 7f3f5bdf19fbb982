import { readHead, rowsIn } from "./state/record.ts";
import { type ByteString, encodeScalar, HIGHEST } from "./stores/ordered-keys.ts";
import { readWrites } from "./stores/row-writes.ts";
import type { StoreAccess } from "./stores/store.ts";
import { PendingRows } from "./tables/pending-rows.ts";
import { splitRowKey, USER_ROWS } from "./transfer/row-keys.ts";

/**
 * The user's tables in which the agent of a whole record has rows, whether or not its kind still declares them. Rejects
 * with the store's error.
 */
export async function usedTables(store: StoreAccess, record: Buffer): Promise<string[]> {
  const writes = rowsIn(record);
  if (writes === undefined) return [];
  const { name, revision } = readHead(record);
  const agent = { name, rows: new PendingRows(writes, revision) };
  const tables: string[] = [];
  for (const [start, to] of USER_ROWS)
    for (let from = start; ;) {
      const key = await firstKey(store, agent, from, to);
      if (key === undefined) break;
      const [table] = splitRowKey(key);
      tables.push(table);
      from = encodeScalar(table) + HIGHEST;
    }
  return tables;
}

/** Unlike `readRows`, this accepts a damaged value, which must not keep the mesh from starting. */
async function firstKey(
  store: StoreAccess,
  { name, rows: pending }: { readonly name: string; readonly rows: PendingRows },
  from: ByteString,
  to: ByteString,
): Promise<ByteString | undefined> {
  const unsaved = [...pending.writes].filter(([key]) => key >= from && key < to);
  const keys = unsaved.filter(([, value]) => value !== undefined).map(([key]) => key);
  for (let rest = from; !pending.isComplete;) {
    const [row] = readWrites(await store.rows(name, { from: rest, to, reverse: false, limit: 1 }));
    if (row === undefined) break;
    const [key] = row;
    if (!pending.writes.has(key)) return [...keys, key].sort()[0];
    rest = `${key}\0`;
  }
  return keys.sort()[0];
}
