import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Activation } from "../activation.ts";
import { agentDamaged, isDamaged } from "../stores/damage.ts";
import { type ByteString, type KeyRange, rangeAfter } from "../stores/ordered-keys.ts";
import { PAGE_BYTES, type Row, type RowWrite, readWrites } from "../stores/row-writes.ts";
import type { StoreAccess } from "../stores/store.ts";
import type { RowWrites } from "./pending-rows.ts";

/** Rows in one request to the store. */
const PAGE_ROWS = 4096;
const MAX_LIST_BYTES = 64 * 1024 * 1024;

/**
 * A range of an agent's rows: those in the store, overlaid with the agent's unsaved writes and then with `own`, the
 * running action's writes. Rejects with MESH_STORE, MESH_AGENT_DAMAGED or MESH_TABLE_LIMIT.
 */
export async function readRows(
  store: StoreAccess,
  { name, rows: pending }: Pick<Activation, "name" | "rows">,
  range: KeyRange,
  own?: RowWrites,
): Promise<Row[]> {
  const { from, to, reverse, limit } = range;
  // Copy the unsaved writes before reading the store, because a save may remove them during the read.
  const overlay: RowWrites = new Map();
  for (const writes of [pending?.writes, own])
    for (const [key, value] of writes ?? []) if (key >= from && key < to) overlay.set(key, value);
  const rows = [...overlay].filter((write: RowWrite) => write[1] !== undefined) as Row[];
  if (pending?.isComplete === false) {
    const deleted = overlay.size - rows.length;
    for (const row of await storedRows(store, name, { ...range, limit: limit + deleted }))
      if (!overlay.has(row[0])) rows.push(row);
  }
  return rows.sort(([a], [b]) => (a < b === reverse ? 1 : -1)).slice(0, limit);
}

/** The committed values of these rows. Rejects with MESH_STORE or MESH_AGENT_DAMAGED. */
export async function committedRows(
  store: StoreAccess,
  { name, rows: pending }: Pick<Activation, "name" | "rows">,
  keys: readonly ByteString[],
): Promise<RowWrites> {
  const rows: RowWrites = new Map();
  for (const key of keys) {
    const isStored = pending?.isComplete === false && !pending.writes.has(key);
    rows.set(key, isStored ? await storedRow(store, name, key) : pending?.writes.get(key));
  }
  return rows;
}

/** The value of one row that the store has. Rejects with MESH_STORE or MESH_AGENT_DAMAGED. */
export async function storedRow(
  store: StoreAccess,
  name: string,
  key: ByteString,
): Promise<Uint8Array | undefined> {
  const [row] = await storedRows(store, name, {
    from: key,
    to: `${key}\0`,
    reverse: false,
    limit: 1,
  });
  return row?.[1];
}

/** A range of the rows that the store has. Rejects as {@link readRows} does. */
export async function storedRows(
  store: StoreAccess,
  name: string,
  range: KeyRange,
): Promise<Row[]> {
  const rows: Row[] = [];
  for (let rest = range, bytes = 0; rows.length < range.limit;) {
    const limit = Math.min(PAGE_ROWS, range.limit - rows.length);
    const encoded = await store.rows(name, { ...rest, limit }).catch((cause) => {
      const text = `the tables of ${name} could not be read from the store: ${thrownMessage(cause, 500)}`;
      throw new MeshError("MESH_STORE", text, { cause });
    });
    const page = [...readWrites(encoded)] as Row[];
    if (page.some(([, value]) => isDamaged(value))) throw agentDamaged(name, "row");
    rows.push(...page);
    bytes += encoded.length;
    if (bytes > MAX_LIST_BYTES) {
      const text = `the result of list() on a table of ${name} exceeds ${MAX_LIST_BYTES} bytes; read it in pages, with from and limit`;
      throw new MeshError("MESH_TABLE_LIMIT", text);
    }
    if (page.length < limit && encoded.length < PAGE_BYTES) break;
    rest = rangeAfter(rest, page[page.length - 1][0]);
  }
  return rows;
}
