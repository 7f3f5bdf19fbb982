/** What the statements on the agents' SQLite file know of its tables, columns and indexes. */
import { FORMAT, NO_CHECKSUM } from "../../../storage/migrations/sqlite-store.ts";

/** `PRAGMA auto_vacuum` of a file that can shrink without being rewritten. */
export const INCREMENTAL = 2;

/** By table with checksums: the condition that selects one of its keys. */
export const KEY_OF = {
  agents: "name = ?",
  bodies: "name = ? AND revision = ?",
  table_rows: "name = ? AND key = ?",
} as const;

/** A table with checksums. */
export type Table = keyof typeof KEY_OF;

/** A table in a statement that has to use the index of its unique key. */
export function byFirstIndex(table: Table): string {
  return `${table} INDEXED BY sqlite_autoindex_${table}_1`;
}

/** Like {@link byFirstIndex}, for the second index. A file of an earlier format has only the first. */
export function bySecondIndex(table: Table, format: number = FORMAT): string {
  return format < FORMAT ? byFirstIndex(table) : `${table} INDEXED BY ${table}_keys`;
}

/** By column: its type, and the first format that has it. */
const COLUMNS = {
  name: ["BLOB", 1],
  hash: ["INTEGER", 1],
  revision: ["INTEGER", 1],
  due_ms: ["REAL", 1],
  profile: ["BLOB", 1],
  record: ["BLOB", 1],
  body: ["BLOB", 1],
  fields: ["BLOB", 2],
  key: ["BLOB", 2],
  value: ["BLOB", 2],
  head_checksum: ["INTEGER", 3],
  checksum: ["INTEGER", 3],
} as const;

/**
 * Columns for a SELECT; NULL for those that the format lacks, and for {@link NO_CHECKSUM}. Each is cast, because one
 * flipped bit turns a blob into a text, which would be decoded as UTF-8 and not read as bytes.
 */
export function columns(format: number, ...names: (keyof typeof COLUMNS)[]): string {
  return names
    .map((name) => {
      const [type, since] = COLUMNS[name];
      const value = name.endsWith("checksum")
        ? `nullif(coalesce(${name}, 0), ${NO_CHECKSUM})`
        : name;
      return `CAST(${format < since ? "NULL" : value} AS ${type}) AS ${name}`;
    })
    .join(", ");
}
