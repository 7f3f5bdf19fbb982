import type { TableKey } from "./tables.ts";

/** A place in an agent's state, or in one of its tables. */
export interface BrowseQuery {
  /** The table to browse. Default: browse the state. */
  readonly table?: string | undefined;
  /** In a table: the key of the row to open. Without it, the rows are listed. */
  readonly row?: TableKey | undefined;
  /** The path to a nested member: the `step` of the entry that was opened at each level. */
  readonly path?: readonly string[] | undefined;
  /** Where to continue: the `next` of the previous page. */
  readonly from?: TableKey | undefined;
}

/** A row, or a member of a value. */
export interface BrowsedEntry {
  /** The value that opens this entry: pass it as `row` for a table's row, or append it to `path` for a member. */
  readonly step: TableKey;
  /** The entry's key or index, as text. */
  readonly label: string;
  /** The entry's value as text, without its members. A string is cut at 2,000 characters. */
  readonly value: string;
  /** The number of the entry's members; 0 if it cannot be opened. */
  readonly size: number;
}

/** Up to 50 rows or members. */
export interface BrowsedPage {
  /** The value that the entries belong to, as text and without its members. */
  readonly value: string;
  readonly entries: readonly BrowsedEntry[];
  /** Pass it as `from` to get the next page; absent on the last page. */
  readonly next?: TableKey;
  /** The tables of the agent's kind. */
  readonly tables: readonly string[];
}
