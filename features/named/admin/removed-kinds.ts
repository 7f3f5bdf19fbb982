/** Refuses a start whose code lacks a kind of which an agent has data or unfinished work. It deletes nothing. */
import { MeshError } from "../../../base/api/actor/errors.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { isPlainObject } from "../../../base/coordination/primitives/values.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { completed } from "../loading/whole-record.ts";
import type { MainParts } from "../main.ts";
import type { RunRecord } from "../runs/stored/records.ts";
import { RunRows } from "../runs/stored/run-rows.ts";
import { readSchedule } from "../schedules/schedule-rows.ts";
import { isKnownFormat, readHead, rowsIn } from "../state/record.ts";
import { isDamageError } from "../stores/damage.ts";
import {
  type DeclaredKind,
  loadDeclared,
  shortDigest,
  updateDeclared,
} from "../stores/declared-fields.ts";
import { RESERVED_PREFIX } from "../stores/store.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import { isUnchangedAt } from "../unchanged-agents.ts";
import { usedTables } from "../used-tables.ts";

/** Maximum agents that are read at a time. */
const PAGE = 256;
const UNREADABLE = "data that cannot be read";

/** A kind that the code lacks. */
interface RemovedKind {
  readonly kind: string;
  readonly declared: DeclaredKind;
  /** By name, the records that a crash has left in the journal. They replace those of the store. */
  readonly restored: ReadonlyMap<string, Uint8Array>;
}

/**
 * Rejects with MESH_KINDS_MODULE if the module lacks a kind that is still in use, unless `isServedElsewhere`. `orphans` are
 * the records of such kinds that the workers have restored.
 */
export async function checkRemovedKinds(
  parts: MainParts,
  orphans: readonly Uint8Array[],
  isServedElsewhere: (kind: string) => boolean,
): Promise<void> {
  const { store, kinds } = parts;
  const counts = new Map(Object.entries(await store.counts()));
  const records = orphans.map((record) => [readHead(record).name, record] as const);
  for (const kind of new Set([...counts.keys(), ...records.map(([name]) => kindOfName(name))])) {
    const isKnown = kind.startsWith(RESERVED_PREFIX) || kinds().some(({ name }) => name === kind);
    if (isKnown || isServedElsewhere(kind)) continue;
    const count = counts.get(kind) ?? 0;
    const restored = new Map(records.filter(([name]) => kindOfName(name) === kind));
    const [declared] = await loadDeclared(store, [kind]);
    // Without the kind's code no agent can change, so later starts need not read the agents again.
    if (restored.size === 0 && (count === 0 || declared.emptyAgents === count)) continue;
    const use = await firstUse(parts, { kind, declared, restored });
    if (use !== undefined) throw stillInUse(parts, kind, Math.max(count, restored.size), use);
    if (restored.size === 0)
      await updateDeclared(store, kind, (latest) => ({ ...latest, emptyAgents: count }));
  }
}

/** Names the first agent that has something to lose, and what; undefined if none has. */
async function firstUse(parts: MainParts, removed: RemovedKind): Promise<string | undefined> {
  for await (const page of pagesOf(parts, removed)) {
    const uses = await Promise.all(
      page.map(([, record]) => useOf(parts, record, removed.declared)),
    );
    const index = uses.findIndex((use) => use !== undefined);
    if (index >= 0) return `${page[index][0]} has ${uses[index]}`;
  }
  return undefined;
}

/** The latest record of each agent. */
async function* pagesOf(
  { store }: MainParts,
  { kind, restored }: RemovedKind,
): AsyncIterable<(readonly [name: string, record: Uint8Array | undefined])[]> {
  const entries = [...restored];
  for (let at = 0; at < entries.length; at += PAGE) yield entries.slice(at, at + PAGE);
  for (let after: string | undefined; ;) {
    const page = await store.names(kind, after, PAGE);
    if (page.length === 0) return;
    const names = page.filter((name) => !restored.has(name));
    const agents = await store.load(names);
    yield names.map((name, i) => [name, agents[i]?.record]);
    after = page.at(-1);
  }
}

async function useOf(
  parts: MainParts,
  stored: Uint8Array | undefined,
  declared: DeclaredKind,
): Promise<string | undefined> {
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
