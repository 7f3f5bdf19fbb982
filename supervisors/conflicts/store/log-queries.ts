/**
 * The SQL queries of the conflict log, shared by all database engines, with `?` placeholders. A dialect supplies the
 * differences: table names, and where an entry's state and act are stored.
 */
import { type ConflictFilter, DEFAULT_LIMIT } from "../../../api/mesh/conflict-log.ts";

/** One engine's table and column names. */
export interface LogDialect {
  readonly log: string;
  readonly held: string;
  /** The column that orders entries, across all nodes in a shared store. */
  readonly order: string;
  /** The column with the node that wrote an entry; undefined if the log has a single writer. */
  readonly node: string | undefined;
  /** SQL for the state of the resolution in row `alias`. */
  state(alias: string): string;
  /** SQL for the act of the inbox note in row `alias`. */
  act(alias: string): string;
}

/** A query and its parameter values, in placeholder order. */
export interface LogQuery {
  readonly text: string;
  readonly values: readonly (string | number)[];
}

/** Builds the queries in one dialect. `own` is the querying node's name, unused if the log has a single writer. */
export class LogQueries {
  readonly #dialect: LogDialect;
  readonly #own: string;

  constructor(dialect: LogDialect, own = "") {
    this.#dialect = dialect;
    this.#own = own;
  }

  /** Conflicts with their latest resolution, newest first: `body`, `node`, `last`. */
  list(filter: ConflictFilter): LogQuery {
    const { agent, type, priority, state, sinceMs, untilMs, own, limit = DEFAULT_LIMIT } = filter;
    const { log, order } = this.#dialect;
    const where: string[] = ["c.kind = 'conflict'"];
    const values: (string | number)[] = [];
    const must = (condition: string, value: string | number | undefined): void => {
      if (value === undefined) return;
      where.push(condition);
      values.push(value);
    };
    must("c.agent = ?", agent);
    must("c.type = ?", type);
    must("c.priority = ?", priority);
    must("c.at_ms >= ?", sinceMs);
    must("c.at_ms < ?", untilMs);
    must(`${this.#stateOf("c")} = ?`, state);
    const mine = this.#ownNodeFilter("c");
    if (own === true) must(mine.text, mine.values[0]);
    const text =
      `SELECT c.body AS body, ${this.#node("c")} AS node, ${this.#latestResolution("c", "r.body")} AS last ` +
      `FROM ${log} c WHERE ${where.join(" AND ")} ORDER BY c.${order} DESC LIMIT ?`;
    return { text, values: [...values, limit] };
  }

  /** All entries about a conflict, in order: `body`, `node`. */
  get(conflictId: string): LogQuery {
    const { log, order } = this.#dialect;
    const text =
      `SELECT c.body AS body, ${this.#node("c")} AS node FROM ${log} c ` +
      `WHERE c.conflict_id = ? ORDER BY c.${order}`;
    return { text, values: [conflictId] };
  }

  /** This node's inbox notes, in order: `body`. */
  inbox(openOnly: boolean): LogQuery {
    const { log, order, act } = this.#dialect;
    const mine = this.#ownNodeFilter("c");
    const open = openOnly
      ? ` AND NOT EXISTS (SELECT 1 FROM ${log} d WHERE d.kind = 'inbox' AND d.item_id = c.item_id
           AND ${act("d")} IN ('approved', 'denied', 'closed'))`
      : "";
    const text =
      `SELECT c.body AS body FROM ${log} c WHERE c.kind = 'inbox' AND ${mine.text}${open} ` +
      `ORDER BY c.${order}`;
    return { text, values: mine.values };
  }

  /** This node's quarantine without the data, newest first: `conflict_id`, `at_ms`, `bytes`. */
  held(limit: number): LogQuery {
    const mine = this.#ownNodeFilter("h");
    const text =
      `SELECT h.conflict_id, h.at_ms, h.bytes FROM ${this.#dialect.held} h WHERE ${mine.text} ` +
      "ORDER BY h.at_ms DESC, h.conflict_id DESC LIMIT ?";
    return { text, values: [...mine.values, limit] };
  }

  /** One conflict's quarantine row, including its `data`. */
  heldOf(conflictId: string): LogQuery {
    const mine = this.#ownNodeFilter("h");
    const text =
      `SELECT h.conflict_id, h.at_ms, h.bytes, h.data FROM ${this.#dialect.held} h ` +
      `WHERE ${mine.text} AND h.conflict_id = ?`;
    return { text, values: [...mine.values, conflictId] };
  }

  drop(conflictId: string): LogQuery {
    const text = `DELETE FROM ${this.#dialect.held} WHERE conflict_id = ?`;
    return { text, values: [conflictId] };
  }

  /** The size of this node's quarantine: `count`, `bytes`. */
  heldSums(): LogQuery {
    const mine = this.#ownNodeFilter("h");
    const text =
      "SELECT count(*) AS count, coalesce(sum(h.bytes), 0) AS bytes " +
      `FROM ${this.#dialect.held} h WHERE ${mine.text}`;
    return { text, values: mine.values };
  }

  /** This node's quarantine rows for resolved conflicts, oldest first: `conflict_id`, `bytes`. */
  heldOfResolved(): LogQuery {
    const mine = this.#ownNodeFilter("h");
    const text =
      `SELECT h.conflict_id, h.bytes FROM ${this.#dialect.held} h ` +
      `WHERE ${mine.text} AND ${this.#stateOf("h")} = 'resolved' ORDER BY h.at_ms, h.conflict_id`;
    return { text, values: mine.values };
  }

  /** Entries of one kind, from all nodes or only this one, newest first: `body`, `node`. */
  newest(kind: "operation" | "audit", limit: number, own = false): LogQuery {
    const { log, order } = this.#dialect;
    const mine = own ? this.#ownNodeFilter("c") : { text: "1 = 1", values: [] };
    const text =
      `SELECT c.body AS body, ${this.#node("c")} AS node FROM ${log} c ` +
      `WHERE c.kind = ? AND ${mine.text} ORDER BY c.${order} DESC LIMIT ?`;
    return { text, values: [kind, ...mine.values, limit] };
  }

  /** The number of entries of one kind, from all nodes: `n`. */
  count(kind: string): LogQuery {
    return {
      text: `SELECT count(*) AS n FROM ${this.#dialect.log} WHERE kind = ?`,
      values: [kind],
    };
  }

  #stateOf(alias: string): string {
    return `coalesce(${this.#latestResolution(alias, this.#dialect.state("r"))}, 'open')`;
  }

  #latestResolution(alias: string, what: string): string {
    const { log, order } = this.#dialect;
    return `(SELECT ${what} FROM ${log} r WHERE r.conflict_id = ${alias}.conflict_id
      AND r.kind = 'resolution' ORDER BY r.${order} DESC LIMIT 1)`;
  }

  #node(alias: string): string {
    const { node } = this.#dialect;
    return node === undefined ? "NULL" : `${alias}.${node}`;
  }

  #ownNodeFilter(alias: string): LogQuery {
    const { node } = this.#dialect;
    if (node === undefined) return { text: "1 = 1", values: [] };
    return { text: `${alias}.${node} = ?`, values: [this.#own] };
  }
}

/** The ids to evict from `mayGo`, in order, so that the quarantine fits its limits. */
export function surplusOf(
  sums: { readonly count: number; readonly bytes: number },
  mayGo: readonly { readonly conflictId: string; readonly bytes: number }[],
  maxCount: number,
  maxBytes: number,
): readonly string[] {
  let { count, bytes } = sums;
  const surplus: string[] = [];
  for (const { conflictId, bytes: size } of mayGo) {
    if (count <= maxCount && bytes <= maxBytes) break;
    surplus.push(conflictId);
    count--;
    bytes -= size;
  }
  return surplus;
}
