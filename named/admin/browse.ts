/** Shows a stored agent's state one level at a time, and its tables by pages. It neither loads nor creates the agent. */

import { inspect } from "node:util";
import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { InvalidOptionError, MeshError } from "../../api/actor/errors.ts";
import type { BrowsedEntry, BrowsedPage, BrowseQuery } from "../../api/named/browse.ts";
import { kindOfName } from "../../api/named/name.ts";
import type { TableKey } from "../../api/named/tables.ts";
import { NOT_FOUND } from "../calls/call-header.ts";
import { outlineIn } from "../calls/stubs.ts";
import { storedRecord } from "../loading/whole-record.ts";
import type { MainParts } from "../main.ts";
import { readSchedule } from "../schedules/schedule-rows.ts";
import { readHead } from "../state/record.ts";
import { agentDamaged, isDamaged } from "../stores/damage.ts";
import { encodeScalar, HIGHEST } from "../stores/ordered-keys.ts";
import { KEEP_ROWS } from "../stores/row-writes.ts";
import { AgentTable } from "../tables/agent-table.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import { rowPages } from "../tables/row-pages.ts";
import { rowKeyOf, splitRowKey } from "../transfer/row-keys.ts";

const PAGE = 50;
/** Maximum characters shown of a value (`MAX_TEXT`), and of a key or a row's preview (`MAX_LABEL`). */
const [MAX_TEXT, MAX_LABEL] = [2000, 200];
/** How long to wait for the agent's worker to write the agent to the store, ms. */
const SAVE_MS = 5000;

/** See `NamedAgents.browse`. */
export async function browse(
  parts: MainParts,
  name: string,
  query: BrowseQuery,
): Promise<BrowsedPage> {
  const { main, store, codec } = parts;
  const { table, row, path = [], from } = query;
  if (!name.includes(":")) throw new InvalidOptionError("agent", name, "kind:key");
  const { tables = [] } = outlineIn(parts.kinds(), kindOfName(name));
  if (table !== undefined && !tables.includes(table))
    throw new InvalidOptionError(
      "table",
      table,
      `a table of ${kindOfName(name)} (${tables.join(", ") || "it has none"})`,
    );
  const target = coordinatorOfName(main.thread.view.topology, name);
  if (
    (await main.requests.ask(target, { verb: "flush-named", isFinal: false, name }, SAVE_MS)) ===
    undefined
  )
    throw new MeshError(
      "MESH_SECTOR_SILENT",
      `${name} was not written to the store within ${SAVE_MS} ms, because its worker is blocked or the mesh is frozen; retry later`,
    );
  const record = await storedRecord(store, name);
  if (record === undefined) throw new MeshError(NOT_FOUND, `${name} does not exist`);
  if (table === undefined)
    return {
      ...membersPage(codec.decode(record.subarray(readHead(record).stateAt)), path, from),
      tables,
    };
  if ((await readSchedule(parts, Buffer.from(record))).importStage === "committed")
    throw new MeshError(
      "MESH_IMPORT",
      `an import is replacing the rows of ${name}; retry when it has ended, or after a call of the agent`,
    );
  const rows = new AgentTable(
    parts,
    { activation: { name, rows: new PendingRows(KEEP_ROWS, 0) } },
    table,
  );
  if (row !== undefined) {
    // Use `list` instead of `get`, which cannot tell a missing row from a row whose value is undefined.
    const [found] = await rows.list({ from: row, limit: 1 });
    if (found?.[0] !== row)
      throw new MeshError(NOT_FOUND, `${name} has no row ${JSON.stringify(row)} in ${table}`);
    return { ...membersPage(found[1], path, from), tables };
  }
  return { value: `table ${table}`, ...(await rowsPage(parts, name, table, from)), tables };
}

/** Reads a few rows at a time, and keeps only their previews, because each row may be a large file. */
async function rowsPage(
  { store, codec }: MainParts,
  name: string,
  table: string,
  first: TableKey | undefined,
): Promise<Pick<BrowsedPage, "entries" | "next">> {
  const entries: BrowsedEntry[] = [];
  if (first !== undefined && typeof first !== "string" && typeof first !== "number")
    throw new InvalidOptionError("from", first, "the next of the previous page");
  const prefix = encodeScalar(table);
  const from = first === undefined ? prefix : rowKeyOf(table, first);
  for await (const page of rowPages(store, name, {
    from,
    to: prefix + HIGHEST,
    reverse: false,
    limit: PAGE + 1,
  }))
    for (const [rowKey, value] of page) {
      const [, key] = splitRowKey(rowKey);
      if (entries.length === PAGE) return { entries, next: key };
      if (isDamaged(value)) throw agentDamaged(name, "row");
      entries.push(entryOf(key, key, codec.decode(value)));
    }
  return { entries };
}

function membersPage(
  root: unknown,
  path: readonly string[],
  from: TableKey = 0,
): Omit<BrowsedPage, "tables"> {
  let value = root;
  for (const [depth, step] of path.entries()) {
    const member = membersOf(value).find((each) => each.step === step);
    if (member === undefined)
      throw new InvalidOptionError(
        "path",
        path.slice(0, depth + 1),
        "a member that exists; the value may have changed",
      );
    value = member.value;
  }
  if (typeof from !== "number" || !Number.isInteger(from) || from < 0)
    throw new InvalidOptionError("from", from, "the next of the previous page");
  const members = membersOf(value);
  return {
    value: summaryOf(value),
    entries: members
      .slice(from, from + PAGE)
      .map((each) => entryOf(each.step, each.key, each.value)),
    ...(members.length > from + PAGE && { next: from + PAGE }),
  };
}

/** The members of a Map or a Set are found by their position, because their keys may be any value. */
function membersOf(value: unknown): { step: string; key: unknown; value: unknown }[] {
  if (value instanceof Map)
    return Array.from(value, ([key, item], i) => ({ step: String(i), key, value: item }));
  if (value instanceof Set)
    return Array.from(value, (item, i) => ({ step: String(i), key: i, value: item }));
  return isContainer(value)
    ? Object.entries(value).map(([key, item]) => ({ step: key, key, value: item }))
    : [];
}

function isContainer(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
}

function entryOf(step: TableKey, key: unknown, value: unknown): BrowsedEntry {
  const label =
    typeof key === "string"
      ? key
      : inspect(key, { depth: 0, breakLength: Number.POSITIVE_INFINITY });
  const size =
    value instanceof Map || value instanceof Set
      ? value.size
      : isContainer(value)
        ? Object.keys(value).length
        : 0;
  return { step, label: shortened(label, MAX_LABEL), value: summaryOf(value), size };
}

function summaryOf(value: unknown): string {
  const isOpenable = isContainer(value) || value instanceof Map || value instanceof Set;
  const maxStringLength = isOpenable ? MAX_LABEL : MAX_TEXT;
  const text = inspect(value, {
    depth: 0,
    maxArrayLength: 10,
    maxStringLength,
    breakLength: Number.POSITIVE_INFINITY,
    compact: true,
  });
  return shortened(text, isOpenable ? MAX_LABEL : 2 * MAX_TEXT);
}

function shortened(text: string, length: number): string {
  return text.length <= length ? text : `${text.slice(0, length)}…`;
}
