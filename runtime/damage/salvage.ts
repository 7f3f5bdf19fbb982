/** `salvage`: copies what is intact in a data directory into a new one. */
import { accessSync, constants, copyFileSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { missingCommits, StoreProgress } from "../../actors/thread/store-progress.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { errorText } from "../../base/coordination/primitives/values.ts";
import { syncDirectory, syncFile } from "../../base/platform/files/atomic-write.ts";
import { JOURNAL_LOCK } from "../../base/platform/files/data-paths.ts";
import { type FolderLock, lockFolder } from "../../base/platform/locks/directory-lock.ts";
import type { DamagedAgent } from "../../features/named/stores/sqlite-check.ts";
import { readCommits } from "../../features/named/stores/sqlite-commits.ts";
import { inspectStore } from "../../features/named/stores/sqlite-inspection.ts";
import { openSqliteStore, type SqliteStore } from "../../features/named/stores/sqlite-store.ts";
import { RESERVED_PREFIX } from "../../features/named/stores/store.ts";
import { DamagedJournal, journalFault } from "../../storage/journal/damaged-journal.ts";
import { JOURNAL_DIRECTORY } from "../../storage/journal/journal-files.ts";
import { isOfNodes, sqlitePathOf } from "../data/agent-store.ts";
import { journalBehind } from "../data/journal-behind.ts";
import { contentsOfCopy, labelled, needsStore } from "./check.ts";
import { deleteDamaged, nameOfSnapshot, saveSnapshots } from "./salvaged-agents.ts";
import { type DamageContext, removeDamagedStartFiles } from "./start-files.ts";

/** What `salvage` has copied, and what it could not. */
export interface SalvageReport {
  /** The number of named agents in the new directory. */
  readonly agents: number;
  /** An agent that has lost its state is left out. One that has lost only rows keeps the rest. */
  readonly lost: readonly DamagedAgent[];
  /** The agents whose latest changes are known to be lost. */
  readonly stale: readonly string[];
  /** Writes are lost whose agents are unknown: any agent may be stale or missing, and calls may be lost or repeated. */
  readonly anyMayBeStale: boolean;
  /** The damage to the files. */
  readonly problems: readonly string[];
}

/** Files that are written again, belong to a process, or are earlier copies of the data. */
const NOT_COPIED =
  /^(segment-.*|agents\.sqlite.*|extent\.json|kinds\.path|.*\.lock.*|damaged|backups|frozen|forks|journal\.aside-\d+|lost\+found)$/;

/**
 * Fills the empty directory `to`, and changes nothing in `dataDir`. Rejects with MESH_DATA_IN_USE, with MESH_UNSUPPORTED
 * for one of several nodes, or with the error of a write.
 */
export async function salvage(
  dataDir: string,
  to: string,
  context: DamageContext,
): Promise<SalvageReport> {
  if (isOfNodes(dataDir))
    throw new MeshError(
      "MESH_UNSUPPORTED",
      `salvage: ${dataDir} belongs to one of several nodes, whose agents are in PostgreSQL; start the node with a new data directory`,
    );
  const lock = lockUnlessReadOnly(dataDir);
  try {
    const journal = new DamagedJournal(dataDir);
    const problems = [
      ...labelled("journal", journalFault(dataDir)),
      ...copyOtherFiles(dataDir, to),
      ...(await removeDamagedStartFiles(to, dataDir, context)),
    ];
    mkdirSync(join(to, JOURNAL_DIRECTORY), { recursive: true, mode: 0o700 });
    const progress = new StoreProgress();
    progress.storeCommits = journal.storeCommits;
    const stored = needsStore(dataDir, journal)
      ? await salvageStore(sqlitePathOf(dataDir), sqlitePathOf(to), journal, progress)
      : { agents: 0, lost: [], stale: [], anyMayBeStale: false, problems: [] };
    journal.copyTo(to, progress.storeCommits);
    return {
      ...stored,
      anyMayBeStale: stored.anyMayBeStale || journal.hasLoss,
      problems: [...problems, ...stored.problems],
    };
  } finally {
    lock?.release();
  }
}

async function salvageStore(
  source: string,
  target: string,
  journal: DamagedJournal,
  progress: StoreProgress,
): Promise<SalvageReport> {
  const { storeCommits, lastBatch } = journal;
  const header = readCommits(source, storeCommits);
  const { hasAllKeys, meta } = await inspectStore("recoverStore", source, target, storeCommits);
  // The header and the table `meta` both count the commits, and the damage may be in either.
  const isCurrent =
    !header.isOlderThanLog &&
    meta !== undefined &&
    missingCommits(meta.commits, storeCommits) === 0;
  const problems = [
    ...labelled("journal", journalBehind(lastBatch, meta?.journalBatch ?? 0)),
    ...labelled(
      "store",
      isCurrent ? undefined : header.loss,
      hasAllKeys ? undefined : "agents or rows may be lost together with their names",
    ),
  ];
  const withStore = async <Result>(
    use: (store: SqliteStore) => Promise<Result>,
  ): Promise<Result> => {
    const store = await openSqliteStore(target, false, progress);
    return use(store).finally(() => store.close());
  };
  const groups = journal.snapshotsAfter(isCurrent ? storeCommits : header.commits, nameOfSnapshot);
  const hasSnapshots = groups.some((group) => group.length > 0);
  const stale = hasSnapshots ? await withStore((store) => saveSnapshots(store, groups)) : [];
  const { agents, damaged: lost } = await contentsOfCopy(target);
  if (lost.length > 0) await withStore((store) => deleteDamaged(store, lost));
  const leftOut = lost.filter(
    ({ name, lostState }) => lostState && !name.startsWith(RESERVED_PREFIX),
  );
  return {
    agents: agents - leftOut.length,
    lost,
    stale,
    anyMayBeStale: problems.length > 0,
    problems,
  };
}

/** Linux makes a failing card read-only, and no mesh can write to it then. */
function lockUnlessReadOnly(dataDir: string): FolderLock | undefined {
  try {
    accessSync(dataDir, constants.W_OK);
  } catch (error) {
    if (Object(error).code === "EROFS") return undefined;
  }
  return lockFolder(join(dataDir, JOURNAL_LOCK));
}

/** Copies keys, logs and settings as they are. Returns a line for each file that cannot be read. */
function copyOtherFiles(from: string, to: string): string[] {
  const problems: string[] = [];
  mkdirSync(to, { recursive: true, mode: 0o700 });
  for (const name of readdirSync(from).filter((each) => !NOT_COPIED.test(each))) {
    const [source, target] = [join(from, name), join(to, name)];
    try {
      const stats = statSync(source, { throwIfNoEntry: false });
      if (stats?.isDirectory()) problems.push(...copyOtherFiles(source, target));
      else if (stats?.isFile()) {
        copyFileSync(source, target);
        syncFile(target);
      }
    } catch (error) {
      if (Object(error).code !== "EIO") throw error;
      problems.push(`${source} was not copied: ${errorText(error)}`);
    }
  }
  syncDirectory(to);
  return problems;
}
