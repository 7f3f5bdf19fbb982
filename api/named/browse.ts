import type { TableKey } from "./tables.ts";

/** A place in an agent's state, or in one of its tables. */
export interface BrowseQuery {
  /** Default: the state. */
  readonly table?: string | undefined;
  /** In a table: the key of the row to open. Without it, the rows are listed. */
  readonly row?: TableKey | undefined;
  /** Leads to a member: the `step` of each level. */
  readonly path?: readonly string[] | undefined;
  /** The `next` of the previous page. */
  readonly from?: TableKey | undefined;
}

/** A row, or a member of a value. */
export interface BrowsedEntry {
  /** A row's key, or what a `path` has for this member. */
  readonly step: TableKey;
  /** Its key or index, printed. */
  readonly label: string;
  /** Printed without its members: at most 2,000 characters of a text. */
  readonly value: string;
  /** The number of its members; 0 if it cannot be opened. */
  readonly size: number;
}

/** Up to 50 rows or members. */
export interface BrowsedPage {
  /** What they belong to, printed without its members. */
  readonly value: string;
  readonly entries: readonly BrowsedEntry[];
  /** Present if more follow. */
  readonly next?: TableKey;
  /** The tables of the agent's kind. */
  readonly tables: readonly string[];
}
