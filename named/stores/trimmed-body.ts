import { bodyAt, rowBytesIn, withRows } from "../state/record.ts";
import { KEEP_ROWS } from "./row-writes.ts";

/** The body of a whole record without its row writes, for a store that has those rows. Undefined if that saves little. */
export function bodyWithoutRows(record: Buffer): Buffer | undefined {
  if (rowBytesIn(record) < record.length / 4) return undefined;
  return withRows(record, KEEP_ROWS).subarray(bodyAt(record));
}
