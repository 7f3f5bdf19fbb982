/** `check`: reads the whole journal and store of a data directory, and the other files that a start needs. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { JOURNAL_LOCK } from "../../base/platform/files/data-paths.ts";
import { whileLocked } from "../../base/platform/locks/directory-lock.ts";
import { readHead, rowsIn } from "../../features/named/state/record.ts";
import { StateCodec } from "../../features/named/state/state-codec.ts";
import { type ChangingStep, ChangingSteps } from "../../features/named/stores/changing-steps.ts";
import { readWrites } from "../../features/named/stores/row-writes.ts";
import type { StoreContents } from "../../features/named/stores/sqlite-check.ts";
import { readCommits } from "../../features/named/stores/sqlite-commits.ts";
import { inspectStore } from "../../features/named/stores/sqlite-inspection.ts";
import type { SqliteStore } from "../../features/named/stores/sqlite-store.ts";
import type { AgentStore } from "../../features/named/stores/store.ts";
import { DamagedJournal, journalFault } from "../../storage/journal/damaged-journal.ts";
import { isOfNodes, sqlitePathOf } from "../data/agent-store.ts";
import { journalBehind } from "../data/journal-behind.ts";
import { nameOfSnapshot } from "./salvaged-agents.ts";
import { checkStartFiles, type DamageContext } from "./start-files.ts";

/** What `check` has found. */
export interface CheckReport extends StoreContents {
  /** False if the directory has no SQLite store, so that only the journal was read. */
  readonly hasStore: boolean;
  /** Damage to the files, as opposed to single agents. */
  readonly problems: readonly string[];
}

/** The contents of a directory without an SQLite store. */
export const NO_CONTENTS: StoreContents = {
  agents: 0,
  rows: 0,
  unchecked: 0,
  damaged: [],
  changingSteps: [],
};
/** How often the journal of a running mesh is read before a fault counts. Its writer may delete a segment meanwhile. */
const JOURNAL_READS = 3;

/** Checks a running mesh, and has its store rebuilt if a page or index is damaged. Rejects with the store's error. */
export async function checkRunning(
  dataDir: string,
  store: AgentStore | undefined,
  context: DamageContext,
): Promise<CheckReport> {
  const problems = [
    ...labelled("journal", runningJournalFault(dataDir)),
    ...(await checkStartFiles(dataDir, context)),
  ];
  if (store === undefined || isOfNodes(dataDir))
    return { ...NO_CONTENTS, hasStore: false, problems };
  const sqlite = store as SqliteStore;
  let found = await sqlite.check();
  if ("fault" in found) {
    try {
      await sqlite.rebuild(found.fault);
      problems.push(`store: ${found.fault}; it has been rebuilt`);
      found = await sqlite.check();
      if ("fault" in found) problems.push(`store: ${found.fault}`);
    } catch (error) {
      problems.push((error as Error).message);
    }
  }
  return { ...("fault" in found ? NO_CONTENTS : found.contents), hasStore: true, problems };
}

function runningJournalFault(dataDir: string): string | undefined {
  for (let reads = 1; ; reads++) {
    try {
      const fault = journalFault(dataDir);
      if (fault === undefined || reads === JOURNAL_READS) return fault;
    } catch (error) {
      if (Object(error).code !== "ENOENT" || reads === JOURNAL_READS) throw error;
    }
  }
}

/** Checks a stopped mesh, and repairs nothing. Rejects with MESH_DATA_IN_USE, MESH_STORE or MESH_STORE_FULL. */
export function checkStopped(dataDir: string, context: DamageContext): Promise<CheckReport> {
  return whileLocked(join(dataDir, JOURNAL_LOCK), async () => {
    const journal = new DamagedJournal(dataDir);
    const problems = [
      ...labelled("journal", journalFault(dataDir)),
      ...(await checkStartFiles(dataDir, context)),
    ];
    if (!needsStore(dataDir, journal)) return { ...NO_CONTENTS, hasStore: false, problems };
    const path = sqlitePathOf(dataDir);
    const loss = existsSync(path) ? readCommits(path, journal.storeCommits).loss : "it is missing";
    const found =
      loss === undefined ? await inspectStore("checkStore", path, false) : { fault: loss };
    if ("contents" in found) {
      problems.push(...labelled("journal", journalBehind(journal.lastBatch, found.journalBatch)));
      const changingSteps = withJournaledSteps(found.contents.changingSteps, journal);
      return { ...found.contents, changingSteps, hasStore: true, problems };
    }
    // SQLite cannot say which agents a damaged file has lost, but a recovered copy can.
    const copy = `${path}.checked`;
    try {
      await inspectStore("recoverStore", path, copy, 0);
      return {
        ...(await contentsOfCopy(copy)),
        hasStore: true,
        problems: [...problems, `store: ${found.fault}`],
      };
    } finally {
      rmSync(copy, { force: true });
    }
  });
}

/** A run that a stop or a crash has cut off may have its latest rows only in the journal. */
function withJournaledSteps(
  stored: readonly ChangingStep[],
  journal: DamagedJournal,
): ChangingStep[] {
  const steps = new ChangingSteps(stored);
  const codec = new StateCodec();
  for (const snapshot of journal.snapshotsAfter(journal.storeCommits, nameOfSnapshot).at(-1) ??
    []) {
    const record = Buffer.from(codec.decode(snapshot) as Uint8Array);
    const { name, isBodyInStore } = readHead(record);
    const rows = isBodyInStore ? undefined : rowsIn(record);
    for (const write of rows ? readWrites(rows) : []) steps.add(name, write);
  }
  return steps.found;
}

/** Whether a directory has an SQLite store, or should have one. */
export function needsStore(dataDir: string, { mesh }: DamagedJournal): boolean {
  if (existsSync(sqlitePathOf(dataDir))) return true;
  return !isOfNodes(dataDir) && mesh !== undefined && createTopology(mesh.topology).named > 0;
}

/** The contents of a store that was just written. Rejects with MESH_STORE if that is damaged already. */
export async function contentsOfCopy(path: string): Promise<StoreContents> {
  const found = await inspectStore("checkStore", path, false);
  if ("contents" in found) return found.contents;
  throw new MeshError(
    "MESH_STORE",
    `the new file ${path} is damaged (${found.fault}); run mesh-30k salvage --to DIR with another disk`,
  );
}

/** The faults that are given, as lines of a report. */
export function labelled(part: "journal" | "store", ...faults: (string | undefined)[]): string[] {
  return faults.filter((fault) => fault !== undefined).map((fault) => `${part}: ${fault}`);
}
