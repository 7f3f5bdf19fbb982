/** Refuses a start whose code lacks a kind of which an agent has data or unfinished work. It deletes nothing. */
import { MeshError } from "../../api/actor/errors.ts";
import { kindOfName } from "../../api/named/name.ts";
import { isPlainObject } from "../../coordination/primitives/values.ts";
import { namedRowsOf } from "../../coordination/topology/topology.ts";
import { wallNowMs } from "../../platform/clock.ts";
import { completed } from "../loading/whole-record.ts";
import type { MainParts } from "../main.ts";
import type { RunRecord } from "../runs/stored/records.ts";
import { RunRows } from "../runs/stored/run-rows.ts";
import { readSchedule } from "../schedules/schedule-rows.ts";
import {
  type DeclaredKind,
  loadDeclared,
  shortDigest,
  updateDeclared,
} from "../state/declared-fields.ts";
import { isKnownFormat, readHead, rowsIn } from "../state/record.ts";
import { isDamageError } from "../stores/damage.ts";
import { RESERVED_PREFIX, type StoredAgent } from "../stores/store.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import { usedTables } from "../tables/used-tables.ts";
import { isUnchangedAt } from "../unchanged-agents.ts";

/** Maximum agents that are read at a time. */
const PAGE = 256;
const UNREADABLE = "data that cannot be read";

/** What {@link checkRemovedKinds} needs of the client and the other nodes. */
export interface RemovalPorts {
  /** Writes the workers' agents to the store. */
  flush(): Promise<void>;
  isServedElsewhere(kind: string): boolean;
}

/** Rejects with MESH_KINDS_MODULE if the module lacks a kind that is still in use, and that no other node serves. */
export async function checkRemovedKinds(parts: MainParts, ports: RemovalPorts): Promise<void> {
  const { store, kinds } = parts;
  const isRemoved = (kind: string): boolean =>
    !kind.startsWith(RESERVED_PREFIX) &&
    !kinds().some(({ name }) => name === kind) &&
    !ports.isServedElsewhere(kind);
  // After a crash, the latest records of some agents are only in the journal.
  if ([...restoredUnknownKinds(parts)].some(isRemoved)) await ports.flush();
  for (const [kind, count] of Object.entries(await store.counts())) {
    if (count === 0 || !isRemoved(kind)) continue;
    const [declared] = await loadDeclared(store, [kind]);
    // Without the kind's code no agent can change, so only the first start after the removal reads them.
    if (declared.emptyAgents === count) continue;
    const use = await firstUse(parts, kind, declared);
    if (use !== undefined) throw stillInUse(parts, kind, count, use);
    await updateDeclared(store, kind, (latest) => ({ ...latest, emptyAgents: count }));
  }
}

/** The kinds that the module lacks, of the agents that were restored into registry rows. */
function restoredUnknownKinds({ main, table }: MainParts): Set<string> {
  const { plan, view } = main.thread;
  const found = new Set<string>();
  const mayHaveRows = plan.journal?.restored || plan.hasNodes;
  for (let sector = 0; mayHaveRows && sector < view.topology.sectors; sector++) {
    const { from, to } = namedRowsOf(view.topology, sector);
    for (let row = from; row < to; row++) {
      const name = table.kindOf(row) < 0 ? table.nameOf(row) : undefined;
      if (name !== undefined) found.add(kindOfName(name));
    }
  }
  return found;
}

/** Names the first agent that has something to lose, and what; undefined if none has. */
async function firstUse(
  parts: MainParts,
  kind: string,
  declared: DeclaredKind,
): Promise<string | undefined> {
  for (let after: string | undefined; ; ) {
    const names = await parts.store.names(kind, after, PAGE);
    if (names.length === 0) return undefined;
    const agents = await parts.store.load(names);
    const uses = await Promise.all(agents.map((agent) => useOf(parts, agent, declared)));
    const index = uses.findIndex((use) => use !== undefined);
    if (index >= 0) return `${names[index]} has ${uses[index]}`;
    after = names.at(-1);
  }
}

async function useOf(
  parts: MainParts,
  agent: StoredAgent | undefined,
  declared: DeclaredKind,
): Promise<string | undefined> {
  const stored = agent?.record;
  if (stored === undefined) return undefined;
  if (!isKnownFormat(stored)) return UNREADABLE;
  const { isDestroyed } = readHead(stored);
  if (isDestroyed) return undefined;
  try {
    return await useInRecord(parts, (await completed(parts, stored))(), declared);
  } catch (error) {
    if (isDamageError(error)) return UNREADABLE;
    throw error;
  }
}

async function useInRecord(
  parts: MainParts,
  record: Buffer,
  { versions }: DeclaredKind,
): Promise<string | undefined> {
  const { name, revision, stateAt } = readHead(record);
  const schedule = await readSchedule(parts, record);
  const state = record.subarray(stateAt);
  const isAsNew =
    isUnchangedAt(revision, schedule) ||
    isEmpty(parts.codec.decode(state)) ||
    versions.some(({ firstStates }) => firstStates.includes(shortDigest(state)));
  if (!isAsNew) return "a state";
  const writes = rowsIn(record);
  if (schedule.hasRuns && writes !== undefined) {
    const activation = { name, rows: new PendingRows(writes, revision) };
    const runs = await new RunRows(parts, { activation }).records();
    const nowMs = wallNowMs(parts.main.thread.ports.clock);
    const run = runs.find((each) => isUnfinished(each, nowMs));
    if (run !== undefined) return `a run of ${run.action} that is ${run.status}`;
  }
  // The runtime's own calls have negative ids.
  const call = schedule.calls.find(({ id }) => id > 0);
  if (call !== undefined) return `a scheduled call of ${call.action}`;
  if (schedule.importStage === "committed") return "imported rows";
  // Most finished workflows have no tables, and then need no further request to the store.
  if (versions.length > 0 && versions.every(({ tables }) => tables.length === 0)) return undefined;
  const [table] = await usedTables(parts.store, record);
  return table && `rows in the table ${table}`;
}

function isEmpty(state: unknown): boolean {
  if (isPlainObject(state)) return Object.keys(state).length === 0;
  return state === null || state === undefined;
}

/** An expired run is deleted only by its agent's next commit, which may never come. */
function isUnfinished({ status, expiresMs }: RunRecord, nowMs: number): boolean {
  if (status === "failed") return expiresMs === undefined || expiresMs > nowMs;
  return status === "open" || status === "retrying";
}

function stillInUse({ main }: MainParts, kind: string, count: number, use: string): MeshError {
  const first = main.thread.plan.hasNodes
    ? `Export ${kind} again next to the new kinds, and start the mesh. `
    : "";
  return new MeshError(
    "MESH_KINDS_MODULE",
    `kinds: the store has agents of the kind ${kind} (${count}), but the module does not export it. ${use}. ${first}` +
      `To rename the kind, run: mesh-30k export ${kind} --to FILE; mesh-30k import FILE --as NEW; mesh-30k destroy ${kind}. ` +
      `To drop it, run only: mesh-30k destroy ${kind}. If a crash has followed that, start once with the kind exported`,
  );
}
