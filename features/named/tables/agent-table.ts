import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { Table, TableKey, TableListOptions } from "../../../base/api/named/tables.ts";
import type { Activation } from "../activation.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { type ByteString, decodeKey, encodeScalar, HIGHEST } from "../stores/ordered-keys.ts";
import type { StoreAccess } from "../stores/store.ts";
import type { RowWrites } from "./pending-rows.ts";
import { readRows, storedRow } from "./row-reader.ts";
import type { RowSnapshot } from "./row-snapshots.ts";

const MAX_KEY_BYTES = 1024;
const LIST_OPTIONS: readonly string[] = ["from", "to", "reverse", "limit"];

/** What all tables of a thread share. */
export interface TableParts {
  readonly store: StoreAccess;
  readonly codec: StateCodec;
}

/** What a table needs of a transaction. Without `writeRow`, it only reads. */
export interface TableScope {
  readonly activation: Pick<Activation, "name" | "rows">;
  readonly rowWrites?: RowWrites | undefined;
  /** If set, the table shows this snapshot's commit instead of the latest one. */
  readonly snapshot?: RowSnapshot | undefined;
  writeRow?(key: ByteString, value: Uint8Array | undefined): void;
  /** Called for each row that a read returns, or does not find. */
  onRead?(key: ByteString, value: Uint8Array | undefined): void;
  /** Resolves when a read of a row in memory may end. For `onOvertaken`, see `TableReads.add`. */
  readMemory?(onOvertaken: () => void): Promise<void>;
  /** Runs a read of the store, and decides whether to repeat one that fails. */
  readStore?<T>(read: () => Promise<T>, onOvertaken?: () => void): Promise<T>;
}

/** The encoded key prefix of each table name. Table names are declared in code, so this cache stays small. */
const prefixes = new Map<string, ByteString>();

function prefixOf(name: string): ByteString {
  const known = prefixes.get(name);
  if (known !== undefined) return known;
  const prefix = encodeScalar(name);
  prefixes.set(name, prefix);
  return prefix;
}

/**
 * One table of a loaded agent. The runtime's internal tables have names that begin with `#`, and need no declaration.
 */
export class AgentTable<Key extends TableKey = TableKey, Value = unknown>
  implements Table<Key, Value>
{
  readonly #parts: TableParts;
  readonly #scope: TableScope;
  readonly #name: string;
  readonly #prefix: ByteString;

  constructor(parts: TableParts, scope: TableScope, name: string) {
    this.#parts = parts;
    this.#scope = scope;
    this.#name = name;
    this.#prefix = prefixOf(name);
  }

  set(key: Key, value: Value): void {
    this.#write(key, this.#parts.codec.copyOf(value, `tables.${this.#name}`));
  }

  delete(key: Key): void {
    this.#write(key, undefined);
  }

  async get(key: Key): Promise<Value | undefined> {
    const from = this.#rowKey("key", key);
    const { activation, rowWrites, snapshot } = this.#scope;
    const { name, rows } = activation;
    const writes = rowWrites?.has(from) ? rowWrites : rows?.writes;
    let value = writes?.get(from);
    // A branch that has read earlier continues first, and this read must see its write. But a write that comes right
    // after this call, as in `const old = get(key); set(key, value)`, is later than the read.
    const ownWrite = this.#ownWrite(from);
    let seesLaterWrite = false;
    const onOvertaken = (): void => {
      seesLaterWrite = this.#ownWrite(from) === ownWrite;
    };
    if (snapshot !== undefined) value = await snapshot.get(from);
    else if (rows?.isComplete === false && !writes?.has(from))
      value = await this.#read(() => storedRow(this.#parts.store, name, from), onOvertaken);
    else if (this.#scope.readMemory) await this.#scope.readMemory(onOvertaken);
    if (seesLaterWrite && this.#scope.rowWrites?.has(from)) value = this.#scope.rowWrites.get(from);
    this.#scope.onRead?.(from, value);
    return value && (this.#parts.codec.decode(value) as Value);
  }

  async list(options: TableListOptions<Key> = {}): Promise<[Key, Value][]> {
    if (typeof options !== "object" || options === null)
      throw this.#invalid("options", options, "an object, such as { limit: 20 }");
    const { from, to, reverse = false, limit = Number.POSITIVE_INFINITY } = options;
    knownOptions("list: options", options, LIST_OPTIONS);
    if (typeof reverse !== "boolean") throw this.#invalid("reverse", reverse, "true or false");
    if (typeof limit !== "number" || limit < 0 || Math.floor(limit) !== limit)
      throw this.#invalid("limit", limit, "a whole number from 0 up");
    const range = {
      from: from === undefined ? this.#prefix : this.#rowKey("from", from),
      to: to === undefined ? this.#prefix + HIGHEST : this.#rowKey("to", to),
      reverse,
      limit,
    };
    const { store, codec } = this.#parts;
    const { activation, rowWrites, snapshot } = this.#scope;
    const rows = await (snapshot?.list(range) ??
      this.#read(() => readRows(store, activation, range, rowWrites)));
    for (const [key, value] of rows) this.#scope.onRead?.(key, value);
    return rows.map(([key, value]) => [
      decodeKey(key.slice(this.#prefix.length)) as Key,
      codec.decode(value) as Value,
    ]);
  }

  /** The transaction's write of a row: undefined for a deletion, and null if there is none. */
  #ownWrite(key: ByteString): Uint8Array | undefined | null {
    const { rowWrites } = this.#scope;
    return rowWrites?.has(key) ? rowWrites.get(key) : null;
  }

  #read<T>(read: () => Promise<T>, onOvertaken?: () => void): Promise<T> {
    return this.#scope.readStore?.(read, onOvertaken) ?? read();
  }

  #write(key: Key, value: Uint8Array | undefined): void {
    if (this.#scope.writeRow === undefined)
      throw new Error(`the table ${this.#name} is read-only here`);
    this.#scope.writeRow(this.#rowKey("key", key), value);
  }

  #rowKey(field: string, key: TableKey): ByteString {
    const isValid =
      typeof key === "string"
        ? key.isWellFormed() && Buffer.byteLength(key) <= MAX_KEY_BYTES
        : typeof key === "number" && !Number.isNaN(key);
    if (isValid) return this.#prefix + encodeScalar(key);
    throw this.#invalid(field, key, `a number, or Unicode text of at most ${MAX_KEY_BYTES} bytes`);
  }

  #invalid(field: string, value: unknown, expected: string): InvalidOptionError {
    return new InvalidOptionError(`tables.${this.#name}: ${field}`, value, expected);
  }
}

/** `ctx.tables` for the `tables` of a kind. */
export function openTables(
  parts: TableParts,
  scope: TableScope,
  declared: unknown,
): Record<string, Table> {
  const tables: Record<string, Table> = {};
  for (const name in declared as object) tables[name] = new AgentTable(parts, scope, name);
  return tables;
}
