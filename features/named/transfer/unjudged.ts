/** The agents of which the index cannot tell whether they match a `where`. */

import { MeshError } from "../../../base/api/actor/errors.ts";
import { anyValueOf, type Condition, parseWhere, rangesOf } from "../queries/conditions.ts";
import { isAbsentIn, RUNS_FIELD, SIGNATURE, UNINDEXED_FIELD } from "../queries/fields.ts";
import { isOfRun, type RunRecord } from "../runs/stored/records.ts";
import { RunRows } from "../runs/stored/run-rows.ts";
import type { IndexHit } from "../stores/index-entries.ts";
import { rangeAfter } from "../stores/ordered-keys.ts";
import { loadEach } from "../stores/partial-loads.ts";
import { KEEP_ROWS } from "../stores/row-writes.ts";
import type { AgentStore } from "../stores/store.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import type { TransferPorts } from "./ports.ts";

const PAGE_ENTRIES = 128;
const ALL_ENTRIES = 2 ** 31 - 1;

/** MESH_UNJUDGED. `why` completes "because …". */
export function unjudged(why: string): MeshError {
  return new MeshError(
    "MESH_UNJUDGED",
    `it may match, but was kept, because ${why}; look at it, and destroy it by name`,
  );
}

/** The agents of a kind that a query for `where` cannot see: `index` or `migrate` fails for them, or they are damaged. */
export async function* unindexedAgents(
  store: AgentStore,
  kind: string,
  where: object,
): AsyncGenerator<string> {
  for await (const page of hitsOf(store, kind, anyValueOf(UNINDEXED_FIELD)))
    for (const [, name] of page) yield name;
  // Reading all agents takes long, so it is done only if the index lacks an agent, or a scan skips an entry.
  const [condition] = parseWhere(where);
  const [counts, indexed, entries] = await Promise.all([
    store.counts(),
    countOf(store, kind, anyValueOf(SIGNATURE)),
    countOf(store, kind, condition),
  ]);
  let hits = 0;
  for await (const page of hitsOf(store, kind, condition)) hits += page.length;
  if (indexed === (counts[kind] ?? 0) && hits === entries) return;
  let names = await store.names(kind, undefined, PAGE_ENTRIES);
  for (; names.length > 0; names = await store.names(kind, names.at(-1), PAGE_ENTRIES))
    for await (const agent of loadEach(store, names))
      if (agent !== undefined && agent.fields === undefined) yield agent.name;
}

async function* hitsOf(
  store: AgentStore,
  kind: string,
  condition: Condition,
): AsyncGenerator<readonly IndexHit[]> {
  for (let range of rangesOf(kind, condition, PAGE_ENTRIES))
    for (;;) {
      const hits = await store.scanIndex(range);
      yield hits;
      if (hits.length < PAGE_ENTRIES) break;
      range = rangeAfter(range, hits[hits.length - 1][0]);
    }
}

async function countOf(store: AgentStore, kind: string, condition: Condition): Promise<number> {
  const counts = await Promise.all(
    rangesOf(kind, condition, ALL_ENTRIES).map((range) => store.countIndex(range)),
  );
  return counts.reduce((sum, count) => sum + count, 0);
}

/** By agent: the stored run that is all it has so far. A run commits its state only at its end. */
export async function firstRuns(
  ports: TransferPorts,
  kind: string,
  onUnreadable: (name: string, error: unknown) => void,
): Promise<Map<string, RunRecord>> {
  const found = new Map<string, RunRecord>();
  async function look(name: string, isAbsent: boolean): Promise<void> {
    const activation = { name, rows: new PendingRows(KEEP_ROWS, 0) };
    const records = await new RunRows(ports, { activation }).records();
    const run =
      records.find(({ status, isFirst }) => status === "open" && isFirst) ??
      records.find((record) => isAbsent && isOfRun(record));
    if (run !== undefined) found.set(name, run);
  }
  for await (const page of hitsOf(ports.store, kind, anyValueOf(RUNS_FIELD)))
    await Promise.all(
      page.map(([, name, fields]) =>
        look(name, isAbsentIn(fields)).catch((error) => onUnreadable(name, error)),
      ),
    );
  return found;
}
