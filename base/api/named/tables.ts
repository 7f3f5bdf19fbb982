/** A number, or Unicode text of at most 1,024 bytes. Numbers sort first, and text sorts by code point. */
export type TableKey = number | string;

/** A table of a kind, made by {@link table}. */
export interface TableType<Key extends TableKey = TableKey, Value = unknown> {
  readonly isTable: true;
  /** Carries the types, and is never set. */
  readonly row?: readonly [Key, Value];
}

/**
 * Declares an ordered map that each agent of a kind has.
 *
 * @example
 * tables: { notes: table<number, string>() }
 */
export function table<Key extends TableKey = TableKey, Value = unknown>(): TableType<Key, Value> {
  return { isTable: true };
}

/** Options of a table's `list`. */
export interface TableListOptions<Key = TableKey> {
  /** The lowest key, included. */
  readonly from?: Key | undefined;
  /** The end of the range, excluded. */
  readonly to?: Key | undefined;
  /** Lists the same range from its highest key down. */
  readonly reverse?: boolean | undefined;
  /** Maximum number of rows. Default: all. */
  readonly limit?: number | undefined;
}

/**
 * The read-only methods of a {@link Table}. Values are copies. Both methods reject with MESH_STORE if the store fails.
 */
export interface ReadonlyTable<Key = TableKey, Value = unknown> {
  /**
   * The row's value, or undefined if there is no such row.
   *
   * @example
   * const note = await ctx.tables.notes.get(1);
   */
  get(key: Key): Promise<Value | undefined>;
  /**
   * Rows in the order of their keys. Rejects with MESH_TABLE_LIMIT if they exceed 64 MiB.
   *
   * @example
   * const latest = await ctx.tables.notes.list({ reverse: true, limit: 20 });
   */
  list(options?: TableListOptions<Key>): Promise<[key: Key, value: Value][]>;
}

/**
 * An ordered map that belongs to one agent. Writes commit with the action, whose own reads see them at once.
 *
 * @example
 * ctx.tables.notes.set(2, "Ring twice");
 * ctx.tables.notes.delete(1);
 */
export interface Table<Key = TableKey, Value = unknown> extends ReadonlyTable<Key, Value> {
  /** Stores a copy of `value`. Throws MESH_TABLE_LIMIT once the action has written 16 MiB. */
  set(key: Key, value: Value): void;
  delete(key: Key): void;
}

/** `ctx.tables` for the `tables` of a kind. */
export type TablesOf<Declared> = {
  readonly [Name in keyof Declared]: Declared[Name] extends TableType<infer Key, infer Value>
    ? Table<Key, Value>
    : never;
};

/** `ctx.tables` in a `read` action, where the tables are read-only. */
export type ReadonlyTablesOf<Declared> = {
  readonly [Name in keyof Declared]: Declared[Name] extends TableType<infer Key, infer Value>
    ? ReadonlyTable<Key, Value>
    : never;
};
