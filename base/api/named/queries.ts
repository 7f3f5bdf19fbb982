/** Index fields, and the queries of `find` and `all({ where })`. */

/** A finite number, text of up to 1,024 bytes, a boolean or null. A Date counts as its ms since the epoch. */
export type IndexValue = string | number | boolean | Date | null;

/** What a kind's `index` returns: up to 16 fields. Undefined counts as null. */
export type IndexFields = Readonly<Record<string, IndexValue | undefined>>;

/** A field's value as the index has it. */
export type Indexed<Value> = Value extends Date ? number : Value extends undefined ? null : Value;

/** Conditions on one field, which must all be true. A comparison matches only values of its own type. */
export interface Comparison<Value = IndexValue> {
  /** Up to 1,000 values. */
  readonly in?: readonly Value[];
  readonly gt?: Value;
  readonly gte?: Value;
  readonly lt?: Value;
  readonly lte?: Value;
}

type Operand<Value> = Value extends Date | number ? Date | number : Indexed<Value>;

/** By field, the value that it must equal, or a {@link Comparison}. */
export type Where<Fields = IndexFields> = {
  readonly [Name in keyof Fields]?: Operand<Fields[Name]> | Comparison<Operand<Fields[Name]>>;
};

/** The index fields of the kind `Of`. */
export type FieldsOf<Of> = Of extends { index?(state: never): infer Fields }
  ? unknown extends Fields
    ? IndexFields
    : Fields
  : IndexFields;

/** Options of `find`. */
export interface FindOptions<Fields = IndexFields> {
  /** Sorts by this field, and then by key. Without it the order is unspecified. */
  readonly orderBy?: keyof Fields & string;
  /** Sorts in descending order. */
  readonly reverse?: boolean;
  /** The cursor for paging, with `orderBy`: continues after this match, the last one of the previous page. */
  readonly after?: Match<Fields> | undefined;
  /** Server only: matches only the agents whose `allow` admits this user. */
  readonly user?: unknown;
  /** Maximum number of matches. Default: all. */
  readonly limit?: number;
  /** The longest wait for the index to be complete, ms. Default 30,000. */
  readonly timeoutMs?: number;
  /** Does not wait for an index that is being built, and so may miss agents. */
  readonly partial?: boolean;
  readonly signal?: AbortSignal;
}

/** An agent that `find` has matched. */
export interface Match<Fields = IndexFields> {
  readonly key: string;
  readonly fields: { readonly [Name in keyof Fields]-?: Indexed<Fields[Name]> };
}
