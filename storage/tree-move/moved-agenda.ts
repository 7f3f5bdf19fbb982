/** The operations that wait or catch up, in a changed tree. */

import type { Cut } from "../../base/api/mesh/cut.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { rowsOfPart } from "../../base/coordination/topology/tree.ts";
import type { TreeMove } from "../../base/coordination/topology/tree-move.ts";
import {
  type AgendaItem,
  type AgendaRecord,
  decodeItem,
  encodeItem,
  isRecord,
} from "../../operations/agenda/agenda-record.ts";
import { MissingSet } from "../../operations/agenda/missing-set.ts";
import { selectionHashOf } from "../../operations/orchestrator/operation-request.ts";

/**
 * Selections follow their renamed roles and groups, and missing agents their rows. What is gone leaves its selection, and `dropped`
 * says so in words.
 */
export function movedAgenda(
  { agenda = [] }: Cut,
  move: TreeMove,
  renamed: Readonly<Record<string, string>> = {},
): Required<Pick<Cut, "agenda">> & { readonly dropped: readonly string[] } {
  const { from, to, rows } = move;
  const dropped: string[] = [];

  /** Undefined if the tree no longer has what the entry names. */
  function movedEntry(entry: string): string | undefined {
    const row = rows.get(indexOfAddress(from, entry));
    if (row !== undefined) return addressOf(to, row);
    if (!isPlaceOf(from, entry) || isPlaceOf(to, entry)) return entry;
    const rename = (name: string): string => {
      const [, stem, number = ""] = /^(.*?)(-\d+)?$/.exec(name) as string[];
      return Object.hasOwn(renamed, name)
        ? renamed[name]
        : Object.hasOwn(renamed, stem)
          ? renamed[stem] + number
          : name;
    };
    const moved = entry.split("/").map(rename).join("/");
    return isPlaceOf(to, moved) ? moved : undefined;
  }

  function withMovedSelection(record: AgendaRecord): AgendaRecord[] {
    const { options, operation, request, phase } = record;
    if (options.select === undefined) return [record];
    const select = [options.select].flat().flatMap((entry) => movedEntry(entry) ?? []);
    // Its schedule has the new selection, and its cancellation or its end still counts.
    if (select.length === 0 && record.schedule !== undefined) return [record];
    if (select.length === 0 && phase === "waiting")
      dropped.push(`the operation ${request.id}, whose agents are gone`);
    if (select.length === 0) return [];
    const selection = selectionHashOf(select, operation.requiresCapabilities ?? []);
    return [{ ...record, options: { ...options, select }, request: { ...request, selection } }];
  }

  function withMovedRows(record: AgendaRecord): AgendaRecord {
    if (record.missing === undefined) return record;
    const agents = MissingSet.from(record.missing);
    const movedRows = [...agents.rows].flatMap((row) => rows.get(row) ?? []);
    agents.rows.clear();
    for (const row of movedRows) agents.rows.add(row);
    return { ...record, missing: { ...record.missing, ...agents.encode(to.agents) } };
  }

  const items = agenda
    .map((text) => decodeItem(Buffer.from(text, "base64")))
    .flatMap((item): AgendaItem[] =>
      isRecord(item) ? withMovedSelection(withMovedRows(item)) : [item],
    );
  return {
    agenda: items.map((item) => Buffer.from(encodeItem(item)).toString("base64")),
    dropped,
  };
}

function isPlaceOf(topology: Topology, entry: string): boolean {
  return indexOfAddress(topology, entry) >= 0 || rowsOfPart(topology.tree, entry) !== undefined;
}
