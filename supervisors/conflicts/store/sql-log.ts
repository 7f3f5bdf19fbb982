/** What the conflict logs in SQLite and PostgreSQL share: their queries, and how entries are chained and signed. */

import {
  type Append,
  type Conflict,
  type ConflictFilter,
  type ConflictHistory,
  type ConflictMinute,
  DEFAULT_LIMIT,
  entryText,
  type Held,
  type HeldSums,
  historyOf,
  type InboxSelection,
  type InboxWriters,
  MINUTE_MS,
  type RecordedOperation,
  surplusOf,
} from "../../../base/api/services/conflict-log.ts";
import type { StoredAudit } from "../../../base/api/services/store-api.ts";
import type {
  EntryKind,
  InboxNote,
  LogEntry,
} from "../../../base/coordination/conflicts/conflict-entry.ts";
import { type ChainHead, extendChain } from "../../../base/coordination/conflicts/log-chain.ts";
import { readValue } from "../../../base/coordination/conflicts/written-value.ts";
import { withoutChildName } from "../../../base/coordination/topology/child-address.ts";
import type { Signer } from "../../../base/trust/crypto/signatures.ts";
import { signHead } from "../../../base/trust/crypto/signed-head.ts";

/** One engine's table and column names. */
export interface LogDialect {
  readonly log: string;
  readonly held: string;
  /** The column that orders entries, across all nodes in a shared store. */
  readonly order: string;
  /** SQL for a table of the strings in a JSON array, which is its placeholder. Its column is `value`. */
  readonly strings: string;
  /** SQL for the state of the resolution in row `alias`. */
  state(alias: string): string;
  /** SQL for the act of the inbox note in row `alias`. */
  act(alias: string): string;
}

/** A row of a result, by column. */
export type LogRow = Readonly<Record<string, unknown>>;
/** The values of a query's `?` placeholders. */
export type LogValues = readonly (string | number)[];
/** A part of a query, with the values of its placeholders. */
interface Clause {
  readonly text: string;
  readonly values: LogValues;
}
/** SQLite answers at once, and PostgreSQL later. */
type Answer<IsAsync, T> = IsAsync extends true ? Promise<T> : T;

/** The reading methods of `ConflictLog`. Those for the quarantine and the inbox cover only this node. */
export abstract class SqlLog<IsAsync extends boolean> {
  /** Whether the tables of `sqlite-pending.ts` exist. Without them, finding what is pending reads the whole log. */
  protected hasPendingTables = false;
  readonly #dialect: LogDialect;
  /** This node's name, as a list for the placeholder of `#isOwn`. Empty if the log has a single writer. */
  readonly #own: readonly string[];

  /** With `node`, the tables have a column of that name. */
  constructor(dialect: LogDialect, node?: string) {
    this.#dialect = dialect;
    this.#own = node === undefined ? [] : [node];
  }

  /** Runs a query, and passes its rows to `read`. */
  protected abstract query<T>(
    text: string,
    values: LogValues,
    read: (rows: readonly LogRow[]) => T,
  ): Answer<IsAsync, T>;

  list(filter: ConflictFilter): Answer<IsAsync, readonly Conflict[]> {
    const { text: from, values, order } = this.#matching(filter);
    const text = `SELECT ${this.#columns}, ${this.#latestResolution("c", "r.body")} AS last
      FROM ${from} ORDER BY ${order} DESC LIMIT ?`;
    return this.query(text, [...values, filter.limit ?? DEFAULT_LIMIT], (found) =>
      found.map((row) => ({ ...conflictOf(row), ...this.#elsewhere(row) })),
    );
  }

  total(filter: ConflictFilter): Answer<IsAsync, number> {
    const { text, values } = this.#matching(filter);
    return this.query(`SELECT count(*) AS n FROM ${text}`, values, ([{ n }]) => Number(n));
  }

  minutes(sinceMs: number): Answer<IsAsync, readonly ConflictMinute[]> {
    const { text: from, values } = this.#matching({ sinceMs });
    const node = this.#own.length === 0 ? "" : ", c.node";
    // The few records that count further conflicts are read whole, because no column has that count.
    const text = `SELECT round(c.at_ms / ${MINUTE_MS}) AS nth, count(*) AS n,
      CASE WHEN c.body LIKE '%"alsoUnnamed":%' THEN c.body END AS counting${node} FROM ${from} GROUP BY 1, 3${node}`;
    return this.query(text, values, (rows) =>
      rows.map((row) => {
        const { nth, n, counting } = row;
        const { alsoUnnamed = 0 } = counting === null ? {} : entryOf<"conflict">(counting).record;
        const count = Number(n) + alsoUnnamed;
        return { atMs: Number(nth) * MINUTE_MS, count, ...this.#elsewhere(row) };
      }),
    );
  }

  /** The tables and conditions for the conflicts `c` that match, and the column that orders them. */
  #matching(filter: ConflictFilter): Clause & { readonly order: string } {
    const { log, order } = this.#dialect;
    const isIndexed =
      this.hasPendingTables && filter.state !== undefined && filter.state !== "resolved";
    // The rows that the query goes through, newest first.
    const rows = isIndexed ? "u" : "c";
    const conditions = givenOf({
      // A record has a child's address without its name.
      "c.agent = ?": filter.agent && withoutChildName(filter.agent),
      [`${rows}.type = ?`]: filter.type,
      "c.priority = ?": filter.priority,
      "c.at_ms >= ?": filter.sinceMs,
      // Ends the search at the first conflict of that time. `+ 0` makes the database find it by the index of times.
      [`${rows}.${order} >= (SELECT min(t.${order} + 0) FROM ${log} t WHERE t.at_ms >= ?)`]:
        filter.sinceMs,
      "c.at_ms < ?": filter.untilMs,
      [`${isIndexed ? "u.state" : this.#stateOf("c")} = ?`]: filter.state,
      "c.node = ?": filter.own === true ? this.#own[0] : undefined,
    });
    const from = isIndexed
      ? `unresolved u CROSS JOIN ${log} c WHERE c.seq = u.seq`
      : `${log} c WHERE c.kind = 'conflict'`;
    return { text: from + conditions.text, values: conditions.values, order: `${rows}.${order}` };
  }

  get(conflictId: string): Answer<IsAsync, ConflictHistory | undefined> {
    const { log, order } = this.#dialect;
    const text = `SELECT ${this.#columns} FROM ${log} c WHERE c.conflict_id = ? ORDER BY c.${order}`;
    return this.query(text, [conflictId], (rows) => {
      const entries = rows.map(({ body }) => entryOf(body));
      const at = entries.findIndex(({ kind }) => kind === "conflict");
      const first = entries[at];
      if (first?.kind !== "conflict") return undefined;
      const resolutions = entries.flatMap((each) =>
        each.kind === "resolution" ? each.resolution : [],
      );
      const notes = entries.flatMap((each) => (each.kind === "quarantine" ? each.note : []));
      return { ...historyOf(first.record, resolutions, notes), ...this.#elsewhere(rows[at]) };
    });
  }

  inbox(
    openOnly: boolean,
    writers?: InboxWriters,
    only: InboxSelection = {},
  ): Answer<IsAsync, readonly InboxNote[]> {
    const { log, order, act } = this.#dialect;
    const isOpen = `NOT EXISTS (SELECT 1 FROM ${log} d WHERE d.item_id = c.item_id
      AND ${act("d")} IN ('approved', 'denied', 'closed'))`;
    const isBy = (nodes: readonly string[]): string =>
      `c.node IN (${nodes.map(() => "?").join() || "NULL"})`;
    const isWanted =
      writers === undefined
        ? this.#isOwn
        : `(${isBy(writers.openedBy)} OR (${isBy(writers.changedBy)} AND ${act("c")} <> 'opened'))`;
    const nodes = writers === undefined ? this.#own : [...writers.openedBy, ...writers.changedBy];
    const notes = this.#notesOf(openOnly, only);
    const text = `SELECT c.body AS body FROM ${notes.text}
      AND ${isWanted}${openOnly ? ` AND ${isOpen}` : ""} ORDER BY c.${order} LIMIT ?`;
    const values = [...notes.values, ...nodes, only.limit ?? Number.MAX_SAFE_INTEGER];
    return this.query(text, values, (rows) => rows.map((row) => entryOf<"inbox">(row.body).note));
  }

  /** The tables and the first condition for the inbox notes `c`. SQLite goes through a CROSS JOIN from the left. */
  #notesOf(openOnly: boolean, { itemId, idPrefixes }: InboxSelection): Clause {
    const { log, strings } = this.#dialect;
    if (itemId !== undefined) return { text: `${log} c WHERE c.item_id = ?`, values: [itemId] };
    if (idPrefixes !== undefined) {
      // The dot is the character after the dash.
      const text = `${strings} p CROSS JOIN ${log} c WHERE c.item_id >= p.value AND c.item_id < p.value || '.'`;
      return { text, values: [JSON.stringify(idPrefixes)] };
    }
    if (openOnly && this.hasPendingTables)
      return { text: `open_items o CROSS JOIN ${log} c WHERE c.item_id = o.item_id`, values: [] };
    return { text: `${log} c WHERE c.kind = 'inbox'`, values: [] };
  }

  held(limit: number): Answer<IsAsync, readonly Omit<Held, "data">[]> {
    const text = `SELECT conflict_id, at_ms, bytes ${this.#ownHeld} ORDER BY at_ms DESC, conflict_id DESC LIMIT ?`;
    return this.query(text, [...this.#own, limit], (rows) => rows.map(heldOf));
  }

  heldOf(conflictId: string): Answer<IsAsync, Held | undefined> {
    const text = `SELECT conflict_id, at_ms, bytes, data ${this.#ownHeld} AND conflict_id = ?`;
    const read = ([row]: readonly LogRow[]) => row && { ...heldOf(row), data: String(row.data) };
    return this.query(text, [...this.#own, conflictId], read);
  }

  heldSums(): Answer<IsAsync, HeldSums> {
    return this.#withSums((sums) => sums);
  }

  surplus(maxCount: number, maxBytes: number): Answer<IsAsync, readonly string[]> {
    const isResolved = this.hasPendingTables
      ? "NOT EXISTS (SELECT 1 FROM unresolved u WHERE u.conflict_id = c.conflict_id)"
      : `${this.#stateOf("c")} = 'resolved'`;
    const text = `SELECT conflict_id, at_ms, bytes ${this.#ownHeld} AND ${isResolved} ORDER BY at_ms, conflict_id`;
    return this.#withSums((sums) => {
      if (sums.count <= maxCount && sums.bytes <= maxBytes) return [];
      const read = (rows: readonly LogRow[]) =>
        surplusOf(sums, rows.map(heldOf), maxCount, maxBytes);
      // A promise of a promise is one promise.
      return this.query(text, this.#own, read) as readonly string[];
    });
  }

  operations(limit: number): Answer<IsAsync, readonly RecordedOperation[]> {
    return this.#newest("operation", limit, false, ({ operation }) => operation);
  }

  audits(limit: number, own = false): Answer<IsAsync, readonly StoredAudit[]> {
    return this.#newest("audit", limit, own, ({ entry }) => ({ entry }));
  }

  count(kind: EntryKind): Answer<IsAsync, number> {
    const text = `SELECT count(*) AS n FROM ${this.#dialect.log} WHERE kind = ?`;
    return this.query(text, [kind], ([{ n }]) => Number(n));
  }

  #withSums<T>(read: (sums: HeldSums) => T): Answer<IsAsync, T> {
    const text = `SELECT count(*) AS n, coalesce(sum(bytes), 0) AS bytes ${this.#ownHeld}`;
    return this.query(text, this.#own, ([{ n, bytes }]) =>
      read({ count: Number(n), bytes: Number(bytes) }),
    );
  }

  #newest<Kind extends EntryKind, T>(
    kind: Kind,
    limit: number,
    own: boolean,
    read: (entry: Extract<LogEntry, { kind: Kind }>) => T,
  ): Answer<IsAsync, readonly T[]> {
    const { log, order } = this.#dialect;
    const text = `SELECT ${this.#columns} FROM ${log} c
      WHERE c.kind = ?${own ? ` AND ${this.#isOwn}` : ""} ORDER BY c.${order} DESC LIMIT ?`;
    return this.query(text, [kind, ...(own ? this.#own : []), limit], (rows) =>
      rows.map((row) => ({ ...read(entryOf(row.body)), ...this.#elsewhere(row) })),
    );
  }

  #stateOf(alias: string): string {
    return `coalesce(${this.#latestResolution(alias, this.#dialect.state("r"))}, 'open')`;
  }

  #latestResolution(alias: string, what: string): string {
    const { log, order } = this.#dialect;
    return `(SELECT ${what} FROM ${log} r WHERE r.conflict_id = ${alias}.conflict_id
      AND r.kind = 'resolution' ORDER BY r.${order} DESC LIMIT 1)`;
  }

  get #columns(): string {
    return this.#own.length === 0 ? "c.body AS body" : "c.body AS body, c.node AS node";
  }

  get #isOwn(): string {
    return this.#own.length === 0 ? "1 = 1" : "c.node = ?";
  }

  get #ownHeld(): string {
    return `FROM ${this.#dialect.held} c WHERE ${this.#isOwn}`;
  }

  #elsewhere({ node }: LogRow): { readonly elsewhere?: string } {
    return node === this.#own[0] ? {} : { elsewhere: String(node) };
  }
}

/** An entry as it is stored. */
export interface ChainedEntry extends ChainHead {
  readonly text: string;
  /** Only the last entry of an append has one. */
  readonly signature: string | null;
}

/** Serializes entries and chains them to `head`. `log` is the log's name, which the signature covers. */
export function chainEntries(
  head: ChainHead,
  entries: readonly Append[],
  signer: Signer,
  log: string,
): ChainedEntry[] {
  let last = head;
  return entries.map(entryText).map((text, i) => {
    last = extendChain(last, text);
    return {
      ...last,
      text,
      signature: i === entries.length - 1 ? signHead(signer, log, last) : null,
    };
  });
}

/** Parses the text of an entry. */
export function entryOf<Kind extends EntryKind = EntryKind>(
  body: unknown,
): Extract<LogEntry, { kind: Kind }> {
  return readValue(String(body)) as Extract<LogEntry, { kind: Kind }>;
}

/** The conditions that have a value, each after an AND. */
function givenOf(conditions: Readonly<Record<string, string | number | undefined>>): Clause {
  const given = Object.entries(conditions).filter(
    (pair): pair is [string, string | number] => pair[1] !== undefined,
  );
  return {
    text: given.map(([condition]) => ` AND ${condition}`).join(""),
    values: given.map(([, value]) => value),
  };
}

function conflictOf({ body, last }: LogRow): Conflict {
  const { record } = entryOf<"conflict">(body);
  if (last === null) return { record, state: "open" };
  const { resolution } = entryOf<"resolution">(last);
  return { record, state: resolution.state, resolution };
}

function heldOf(row: LogRow): Omit<Held, "data"> {
  return { conflictId: String(row.conflict_id), bytes: Number(row.bytes), atMs: Number(row.at_ms) };
}
