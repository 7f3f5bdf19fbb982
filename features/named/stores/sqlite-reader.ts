import { hashOf } from "../../../actors/thread/names.ts";
import {
  cachedPrepare,
  type SqliteDatabase,
  type SqliteValue,
} from "../../../base/platform/databases/sqlite.ts";
import { StructureError } from "../../../base/platform/databases/sqlite-damage.ts";
import { FORMAT, FORMAT_WITH_TABLES } from "../../../storage/migrations/sqlite-store.ts";
import { DAMAGED } from "./damage.ts";
import type { IndexHit } from "./index-entries.ts";
import { blobOf, byteStringOf, type KeyRange, rangeAfter } from "./ordered-keys.ts";
import { KEEP_ROWS, pageLength, type Row } from "./row-writes.ts";
import { agentOfRow, bytesOf, hitOfRow, kindRange, pageOf, sizeOfRow, textOf } from "./rows.ts";
import { agentChecksum, headChecksum, matches, valueChecksum } from "./sqlite-checksums.ts";
import { byFirstIndex, bySecondIndex, columns, KEY_OF, type Table } from "./sqlite-schema.ts";
import type { AgentSize, DueAgent, DueQuery, StoredAgent } from "./store.ts";

/** A result row. */
export type SqlRow = Readonly<Record<string, unknown>>;

/** What an agent's head checksum covers, besides its name. */
export type AgentHead = Pick<StoredAgent, "revision" | "fields">;

/** The columns that {@link intactAgent} needs. */
export function agentColumns(format: number): string {
  return columns(format, "hash", "revision", "due_ms", "profile", "record", "fields", "checksum");
}

/** The agent in a row of `agents`; undefined if it fails its checksum. `key` is the name in UTF-8. */
export function intactAgent(name: string, key: Uint8Array, row: SqlRow): StoredAgent | undefined {
  const agent = agentOfRow(name, row);
  const head = headChecksum(key, agent.revision, agent.fields);
  return matches(row.checksum, agentChecksum(head, agent)) ? agent : undefined;
}

/** Like {@link intactAgent}, for the head alone. */
export function intactHead(key: Uint8Array, row: SqlRow): AgentHead | undefined {
  const revision = Number(row.revision);
  const fields = row.fields ? textOf(row.fields) : undefined;
  return matches(row.head_checksum, headChecksum(key, revision, fields))
    ? { revision, fields }
    : undefined;
}

/** Stands for an agent whose record is lost. */
export function damagedAgent(name: string, head?: AgentHead): StoredAgent {
  return {
    name,
    hash: hashOf(name),
    revision: 0,
    dueMs: undefined,
    profile: undefined,
    record: DAMAGED,
    ...head,
  };
}

/**
 * Verified reads of the agents' SQLite file, in any of its formats. The methods are those of `AgentStore`. A value that
 * fails its checksum is returned as `DAMAGED`. For damage to pages or indexes they throw an error that `isStructural`.
 *
 * Limits are written `+?`, because recent versions of SQLite compile a statement again at each run if its limit is a bare
 * parameter.
 */
export class SqliteReader {
  readonly sql: SqliteDatabase["prepare"];
  readonly format: number;
  readonly hasTables: boolean;
  /** The statements that run for each agent or row, built once. */
  readonly #selectAgent: string;
  readonly #selectHead: string;
  readonly #selectRows: readonly string[];
  readonly #selectSecond: Readonly<Record<string, string>>;

  constructor(db: SqliteDatabase, format: number) {
    this.sql = cachedPrepare(db);
    this.format = format;
    this.hasTables = format >= FORMAT_WITH_TABLES;
    const ofAgent = `FROM ${byFirstIndex("agents")} WHERE name = ?`;
    this.#selectAgent = `SELECT ${agentColumns(format)} ${ofAgent}`;
    this.#selectHead = `SELECT ${columns(format, "revision", "fields", "head_checksum")} ${ofAgent}`;
    this.#selectRows = [false, true].map(
      (reverse) =>
        `SELECT ${columns(format, "key", "value", "checksum")} FROM ${byFirstIndex("table_rows")} ${rowRange(reverse)}`,
    );
    this.#selectSecond = Object.fromEntries(
      Object.entries(KEY_OF).map(([table, key]) => [
        table,
        `SELECT rowid AS id FROM ${bySecondIndex(table as Table, format)} WHERE ${key}`,
      ]),
    );
  }

  agent(name: string): StoredAgent | undefined {
    const key = Buffer.from(name);
    const row = this.sql(this.#selectAgent).get(key);
    if (row === undefined) return this.assertAbsent("agents", key);
    const agent = intactAgent(name, key, row);
    if (agent !== undefined) return agent;
    this.assertIndexed("agents", key);
    const head = this.head(key);
    return damagedAgent(name, head === "damaged" ? undefined : head);
  }

  /** Undefined if the agent is not stored. */
  head(key: Uint8Array): AgentHead | "damaged" | undefined {
    const row = this.sql(this.#selectHead).get(key);
    if (row === undefined) return this.assertAbsent("agents", key);
    const head = intactHead(key, row);
    if (head === undefined) this.assertIndexed("agents", key);
    return head ?? "damaged";
  }

  body(name: string, revision: number): Uint8Array | undefined {
    const key = Buffer.from(name);
    const row = this.sql(
      `SELECT ${columns(this.format, "body", "checksum")} FROM ${byFirstIndex("bodies")} WHERE ${KEY_OF.bodies}`,
    ).get(key, revision);
    if (row === undefined) return this.assertAbsent("bodies", key, revision);
    return this.#verified("bodies", key, revision, bytesOf(row.body), row.checksum);
  }

  rows(name: string, { from, to, reverse, limit }: KeyRange): Uint8Array {
    if (!this.hasTables) return KEEP_ROWS;
    const owner = Buffer.from(name);
    const range = [owner, blobOf(from), blobOf(to)];
    const read = (most: number): Row[] =>
      this.sql(this.#selectRows[Number(reverse)])
        .all(...range, most)
        .map((row) => {
          const key = bytesOf(row.key);
          return [
            byteStringOf(key),
            this.#verified("table_rows", owner, key, bytesOf(row.value), row.checksum),
          ];
        });
    if (to === `${from}\0` && limit === 1) {
      const found = read(1);
      if (found.length === 0) this.assertAbsent("table_rows", owner, range[1]);
      else if (found[0][0] !== from) throw indexesDiffer("table_rows");
      return pageOf(found);
    }
    // SQLite knows the length of a blob without reading it.
    const listed = this.#list(
      `SELECT length(value) || ' ' || hex(key) AS item FROM ${bySecondIndex("table_rows", this.format)} ${rowRange(reverse)}`,
      [...range, limit],
    ).map((item) => item.split(" "));
    const count = pageLength(listed.map(([size]) => Number(size)));
    const rows = read(count < listed.length ? count : limit);
    const isListed = ([key]: Row, i: number): boolean =>
      key === Buffer.from(listed[i][1], "hex").toString("latin1");
    if (rows.length !== count || !rows.every(isListed)) throw indexesDiffer("table_rows");
    return pageOf(rows);
  }

  countIndex({ from, to, limit }: KeyRange): number {
    if (!this.hasTables) return 0;
    const select = this.sql(
      "SELECT count(*) AS n FROM (SELECT 1 FROM index_entries WHERE entry >= ? AND entry < ? LIMIT +?)",
    );
    return Number(select.get(blobOf(from), blobOf(to), limit)?.n);
  }

  /** Leaves out each agent whose index fields are damaged, and passes its name to `onDamaged`. */
  scanIndex(range: KeyRange, onDamaged: (name: string) => void): IndexHit[] {
    if (!this.hasTables) return [];
    const { from, to, reverse, limit } = range;
    const rows = this.sql(`
      SELECT CAST(entry AS BLOB) AS entry, ${columns(this.format, "name", "revision", "fields", "head_checksum")}
      FROM index_entries e LEFT JOIN agents USING (name)
      WHERE e.entry >= ? AND e.entry < ? ORDER BY e.entry ${reverse ? "DESC" : ""} LIMIT +?`).all(
      blobOf(from),
      blobOf(to),
      limit,
    );
    const hits: IndexHit[] = [];
    let rest = range;
    for (const row of rows) {
      const entry = byteStringOf(bytesOf(row.entry));
      if (row.fields === null || entry < rest.from || entry >= rest.to)
        throw new StructureError("the index of fields has a wrong entry");
      rest = rangeAfter(rest, entry);
      if (intactHead(bytesOf(row.name), row) !== undefined) hits.push(hitOfRow(row));
      else {
        this.assertIndexed("agents", bytesOf(row.name));
        onDamaged(textOf(row.name));
      }
    }
    if (rows.length < limit || hits.length === limit) return hits;
    return hits.concat(this.scanIndex({ ...rest, limit: limit - hits.length }, onDamaged));
  }

  due({ fromHash, toHash, after, limit }: DueQuery): DueAgent[] {
    const select = this.sql(`
      SELECT ${columns(this.format, "name", "due_ms")} FROM agents a
      WHERE a.due_ms IS NOT NULL AND (a.due_ms, a.name) > (?, ?) AND hash >= ? AND hash < ?
      ORDER BY a.due_ms, a.name LIMIT +?`);
    const { dueMs, name } = after ?? { dueMs: -Number.MAX_VALUE, name: ":" };
    return select
      .all(dueMs, Buffer.from(name), fromHash, toHash, limit)
      .map((row) => ({ name: textOf(row.name), dueMs: Number(row.due_ms) }));
  }

  names(kind: string, after: string | undefined, limit: number): string[] {
    return this.#namesIn(...kindRange(kind, after), limit);
  }

  /** Like {@link names}, for all kinds. `after` is a name in UTF-8. */
  namesAfter(after: Uint8Array, limit: number): string[] {
    return this.#namesIn(Buffer.concat([after, Buffer.of(0)]), Buffer.of(0xff), limit);
  }

  sizes(kind: string, after: string | undefined, limit: number): AgentSize[] {
    const sumOf = (length: string, table: string): string =>
      `coalesce((SELECT sum(${length}) FROM ${table} t WHERE t.name = a.name), 0)`;
    const rows = this.hasTables ? sumOf("length(key) + length(value)", "table_rows") : 0;
    const select = this.sql(`
      SELECT ${columns(this.format, "name")}, length(record) + ${sumOf("length(body)", "bodies")} + ${rows} AS bytes
      FROM agents a WHERE a.name >= ? AND a.name < ? ORDER BY a.name LIMIT +?`);
    return select.all(...kindRange(kind, after), limit).map(sizeOfRow);
  }

  counts(): Record<string, number> {
    const rows = this.sql(
      "SELECT CAST(kind AS BLOB) AS kind, CAST(agents AS REAL) AS n FROM kinds WHERE agents > 0",
    ).all();
    const counts = new Map(rows.map((row) => [textOf(bytesOf(row.kind)), Number(row.n)]));
    // The name filter and exports find agents by these kinds, so no name may lie between them.
    const ranges = [...counts.keys()]
      .map((kind) => kindRange(kind, undefined))
      .sort(([a], [b]) => a.compare(b));
    const gaps = [Buffer.of(0), ...ranges.flat(), Buffer.of(0xff)];
    for (let i = 0; i < gaps.length; i += 2)
      if (this.#namesIn(gaps[i], gaps[i + 1], 1).length > 0)
        throw new StructureError("the list of kinds is incomplete");
    return Object.fromEntries(counts);
  }

  /** The batch that the journal had on disk at the latest write; 0 if that is not known. */
  journalBatch(): number {
    if (this.format < FORMAT) return 0;
    return Number(this.sql("SELECT CAST(journal_batch AS REAL) AS batch FROM meta").get()?.batch);
  }

  /** For a key that the first index lacks: throws if the second index has it. */
  assertAbsent(table: Table, ...key: SqliteValue[]): undefined {
    if (this.sql(this.#selectSecond[table]).get(...key) !== undefined) throw indexesDiffer(table);
  }

  /** For a row that fails its checksum: throws unless both indexes lead to it, because the right row may be intact. */
  assertIndexed(table: Table, ...key: SqliteValue[]): void {
    const first = this.sql(
      `SELECT rowid AS id FROM ${byFirstIndex(table)} WHERE ${KEY_OF[table]}`,
    ).get(...key);
    const second = this.sql(this.#selectSecond[table]).get(...key);
    if (first === undefined || first.id !== second?.id) throw indexesDiffer(table);
  }

  #verified(
    table: Table,
    name: Uint8Array,
    key: Uint8Array | number,
    value: Uint8Array,
    checksum: unknown,
  ): Uint8Array {
    if (matches(checksum, valueChecksum(name, key, value))) return value;
    this.assertIndexed(table, name, key);
    return DAMAGED;
  }

  #namesIn(from: Buffer, to: Buffer, limit: number): string[] {
    const [first, second] = [byFirstIndex("agents"), bySecondIndex("agents", this.format)].map(
      (source) =>
        this.#list(
          `SELECT hex(name) AS item FROM ${source} WHERE name >= ? AND name < ? ORDER BY name LIMIT +?`,
          [from, to, limit],
        ),
    );
    if (first.join() !== second.join()) throw indexesDiffer("agents");
    return first.map((hex) => Buffer.from(hex, "hex").toString());
  }

  /** The column `item` of a query. It is read as one text, which costs less than an object for each row. */
  #list(select: string, parameters: readonly SqliteValue[]): string[] {
    const items = this.sql(`SELECT group_concat(item) AS items FROM (${select})`).get(
      ...parameters,
    )?.items;
    return typeof items === "string" ? items.split(",") : [];
  }
}

function rowRange(reverse: boolean): string {
  return `WHERE name = ? AND key >= ? AND key < ? ORDER BY table_rows.key ${reverse ? "DESC" : ""} LIMIT +?`;
}

/** The error for a table that disagrees with its indexes. */
export function indexesDiffer(table: Table): StructureError {
  return new StructureError(`the table ${table} and its indexes differ`);
}
