/** Shows a stored agent's state one level at a time, and its tables by pages. It neither loads nor creates the agent. */

import { entryOf, membersPage, PAGE } from "../../../actors/inspection/state-pages.ts";
import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { BrowsedEntry, BrowsedPage, BrowseQuery } from "../../../base/api/named/browse.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type { TableKey } from "../../../base/api/named/tables.ts";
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
