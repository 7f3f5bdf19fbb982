/** The tables' part of a commit. */
import { MeshError } from "../../../base/api/actor/errors.ts";
import { rowBytesIn, rowsIn } from "../state/record.ts";
import { appendWrites, CLEAR_ROWS } from "../stores/row-writes.ts";
import type { Transaction } from "../transaction.ts";
import { PendingRows } from "./pending-rows.ts";

/**
 * When an agent's unsaved row writes exceed this many bytes, they are saved to the store, because every commit copies
 * them.
 */
const SAVE_BYTES = 2048;
/** Maximum bytes of unsaved rows for one agent while the store is unavailable. */
const MAX_PENDING_BYTES = 64 * 1024 * 1024;

/** The row writes in a transaction's record; undefined if the agent has never had rows. Throws MESH_STORE. */
export function nextRows({
  activation,
  rowWrites,
  isDestroying,
  leavesAbsentRecord,
}: Transaction): Uint8Array | undefined {
  const { name, rows, record } = activation;
  if (isDestroying && !leavesAbsentRecord) return rows && CLEAR_ROWS;
  if (rows === undefined || isDestroying)
    return rowWrites && appendWrites(CLEAR_ROWS, [...rowWrites]);
  const encoded = rows.encodeWith(rowsIn(record as Buffer), rowWrites);
  if (encoded.length <= MAX_PENDING_BYTES) return encoded;
  const text = `an action of ${name} was rolled back, because ${encoded.length} bytes of its rows are not in the store yet (at most ${MAX_PENDING_BYTES}); check the store, and retry`;
  throw new MeshError("MESH_STORE", text);
}

/**
 * Adds a committed transaction's row writes to the agent's unsaved rows. Returns whether the agent should be saved now.
 */
export function adoptWrites(
  { activation, rowWrites, isDestroying, leavesAbsentRecord }: Transaction,
  record: Buffer,
): boolean {
  if (isDestroying || activation.rows === undefined)
    activation.rows = new PendingRows(CLEAR_ROWS, activation.revision);
  activation.rows.hasStaleRows ||= isDestroying;
  if (!isDestroying || leavesAbsentRecord)
    activation.rows.add(rowWrites ?? [], activation.revision);
  return isDestroying || (rowWrites !== undefined && rowBytesIn(record) > SAVE_BYTES);
}
