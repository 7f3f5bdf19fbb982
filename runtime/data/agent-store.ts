/** Chooses and opens the store of named agents. */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { StorePlan } from "../../base/platform/databases/store-plan.ts";
import { replaceFile } from "../../base/platform/files/atomic-write.ts";
import { DECLARED_KIND, forgetDeclared } from "../../features/named/stores/declared-fields.ts";
import { restoreDump } from "../../features/named/stores/dump.ts";
import { openSqliteStore } from "../../features/named/stores/sqlite-store.ts";
import type { AgentStore } from "../../features/named/stores/store.ts";
import type { MeshJournal } from "../../storage/journal/journal.ts";
import { JOURNAL_DIRECTORY } from "../../storage/journal/journal-files.ts";
import { readSizeOfJournal } from "../../storage/journal/journal-size.ts";
import type { Settings } from "../config/options.ts";
import { type JournalOfStore, reconcile } from "./journal-behind.ts";

/**
 * Files in the journal's directory. Neither journal nor store is complete without the other, and `fresh` sets both
 * aside in one rename. The second file is empty: it says that this journal belongs to a shared store.
 */
const SQLITE_FILE = "agents.sqlite";
const SHARED_FILE = "agents.shared";
/** The size of an SQLite file without tables, bytes. */
const EMPTY_BYTES = 4096;

/**
 * Opens PostgreSQL on several nodes, else SQLite in the data directory, else memory. A single node's store gets the
 * agents of `from`. Call it with the journal open. Rejects with MESH_STORE, MESH_JOURNAL_NOT_EMPTY, or
 * MESH_JOURNAL_CORRUPT if the SQLite file or the journal has lost writes.
 */
export async function openStore(
  { dataDir, store: plan, topology }: Settings,
  { nodes, from }: MeshOptions,
  journal: MeshJournal | undefined,
  isCopied: () => boolean,
): Promise<AgentStore> {
  if (dataDir === undefined || journal === undefined) {
    const { MemoryStore } = await import("../../features/named/stores/memory-store.ts");
    return withAgentsOf(from, new MemoryStore());
  }
  const folder = join(dataDir, JOURNAL_DIRECTORY);
  const [sqlite, shared] = [join(folder, SQLITE_FILE), join(folder, SHARED_FILE)];
  if (nodes === undefined) {
    const ifShared = (): MeshError => otherStore(dataDir, "several nodes, in PostgreSQL");
    const store = await openLocalStore(dataDir, journal, ifShared);
    return withAgentsOf(from, {
      ...store,
      // Unlike a save, a swap is followed by no entry in the journal.
      swap: (swaps) => store.swap(swaps).finally(() => journal.recordStoreCommits()),
    });
  }
  if (existsSync(sqlite)) throw otherStore(dataDir, "a single node, in SQLite");
  if (!existsSync(shared)) replaceFile(shared, new Uint8Array(0));
  const { mesh = "mesh" } = nodes;
  const { PostgresStore } = await import("../../features/named/stores/postgres-store.ts");
  return PostgresStore.open({
    plan: plan as StorePlan,
    mesh,
    sectors: topology.sectors,
    directory: folder,
    isCopied,
  });
}

/**
 * Opens the SQLite store of a single node, and checks it against its journal. Rejects with `ifShared()` if the directory
 * is one of several nodes.
 */
export async function openLocalStore(
  dataDir: string,
  journal: JournalOfStore,
  ifShared: () => Error,
): Promise<AgentStore> {
  const sqlite = sqlitePathOf(dataDir);
  if (isOfNodes(dataDir)) throw ifShared();
  const isEmpty = (statSync(sqlite, { throwIfNoEntry: false })?.size ?? 0) <= EMPTY_BYTES;
  // The store is created before the journal's first entry, so a journal with named rows has had one.
  const mayCreate = isEmpty && !readSizeOfJournal(dataDir)?.named;
  const store = await openSqliteStore(sqlite, mayCreate, journal.progress);
  try {
    await reconcile(dataDir, journal, store);
    return store;
  } catch (error) {
    await store.close();
    throw error;
  }
}

/** Where a single node has its SQLite store. */
export function sqlitePathOf(dataDir: string): string {
  return join(dataDir, JOURNAL_DIRECTORY, SQLITE_FILE);
}

/** Whether a data directory belongs to one of several nodes, whose named agents are in PostgreSQL. */
export function isOfNodes(dataDir: string): boolean {
  return existsSync(join(dataDir, JOURNAL_DIRECTORY, SHARED_FILE));
}

async function withAgentsOf(from: MeshOptions["from"], store: AgentStore): Promise<AgentStore> {
  if (from === undefined) return store;
  try {
    if (Object.keys(await store.counts()).some((kind) => kind !== DECLARED_KIND))
      throw new MeshError(
        "MESH_JOURNAL_NOT_EMPTY",
        "from: the data directory already holds named agents; set them aside (start --fresh, or fresh: true), " +
          "or start without the mesh snapshot",
      );
    await forgetDeclared(store);
    await restoreDump(from.stored ?? [], store);
    return store;
  } catch (error) {
    await store.close();
    throw error;
  }
}

function otherStore(dataDir: string, whose: string): MeshError {
  return new MeshError(
    "MESH_STORE",
    `nodes: ${dataDir} belongs to named agents of ${whose}; start it with the options store and nodes as before. ` +
      "To move the agents, then take a backup, and restore it into a new data directory",
  );
}
