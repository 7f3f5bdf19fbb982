/** The key of a table row in the store: the encoded table name followed by the encoded key of the row. */

import type { TableKey } from "../../../base/api/named/tables.ts";
import type { ImportStage } from "../schedules/schedule-table.ts";
import { type ByteString, decodeKey, encodeScalar, HIGHEST } from "../stores/ordered-keys.ts";
import { RESERVED_PREFIX } from "../stores/store.ts";

/** What the keys of the runtime's own tables begin with. */
const RESERVED = encodeScalar(RESERVED_PREFIX).slice(0, -1);

/** The ranges of keys [from, to) of the tables that a kind can declare. */
export const USER_ROWS: readonly (readonly [from: ByteString, to: ByteString])[] = [
  ["\0", RESERVED],
  [RESERVED + HIGHEST, HIGHEST],
];

/** What precedes a row's key while an import has staged it: see `staged-rows.ts`. */
export const STAGED: ByteString = encodeScalar(`${RESERVED_PREFIX}import`);

/**
 * The key that a stored row has in the user's tables; undefined if it is not part of them. `stage` is the agent's
 * `importStage`.
 */
export function userKeyOf(key: ByteString, stage: ImportStage | undefined): ByteString | undefined {
  if (stage !== "committed") return isUserRow(key) ? key : undefined;
  return key.startsWith(STAGED) ? key.slice(STAGED.length) : undefined;
}

/** Whether a key is in {@link USER_ROWS}. */
export function isUserRow(key: ByteString): boolean {
  return !key.startsWith(RESERVED);
}

/** The key under which the store keeps a table's row. */
export function rowKeyOf(table: string, key: TableKey): ByteString {
  return encodeScalar(table) + encodeScalar(key);
}

/** The inverse of {@link rowKeyOf}. */
export function splitRowKey(key: ByteString): [table: string, key: TableKey] {
  const end = key.indexOf("\0") + 1;
  return [decodeKey(key.slice(0, end)) as string, decodeKey(key.slice(end))];
}
