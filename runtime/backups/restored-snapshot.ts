/** Lets `export`, `import` and `destroy` work on a restored backup that no start has loaded yet. */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Cut } from "../../base/api/mesh/cut.ts";
import { createTopology, isNamedRow } from "../../base/coordination/topology/topology.ts";
import { closeChunks } from "../../base/platform/files/file-chunks.ts";
import { restoreDump } from "../../features/named/stores/dump.ts";
import { openSqliteStore } from "../../features/named/stores/sqlite-store.ts";
import type { AgentStore } from "../../features/named/stores/store.ts";
import { readCut, writeCut } from "../../storage/freeze/cut-file.ts";
import type { StoppedJournal } from "../../storage/journal/stopped-journal.ts";
import { storedCalls } from "../../storage/journal/stored-calls.ts";
import { SCRATCH_STORE } from "../../storage/pending-restore.ts";

/** The named agents of a mesh that does not run. */
export interface StoppedData {
  readonly store: AgentStore;
  readonly journal: Pick<
    StoppedJournal,
    "read" | "dropSnapshots" | "calls" | "deleteCalls" | "compact"
  >;
  /** `isChanged` says that a command may have changed an agent. */
  close(isChanged: boolean): Promise<void>;
}

/** Copies a snapshot's agents into a temporary store. Closing it writes any changes back. Rejects with MESH_CUT. */
export async function openRestoredSnapshot(dataDir: string, path: string): Promise<StoppedData> {
  let cut: Cut = await readCut(path);
  const topology = createTopology(cut.topology);
  const directory = join(dataDir, SCRATCH_STORE);
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { mode: 0o700 });
  const store = await openSqliteStore(join(directory, "agents.sqlite"));

  async function close(isChanged: boolean): Promise<void> {
    try {
      if (!isChanged) return;
      const stored = await store.dump();
      await writeCut(path, { ...cut, stored }).finally(() => closeChunks(stored));
    } finally {
      await store.close();
      rmSync(directory, { recursive: true });
    }
  }

  try {
    await restoreDump(cut.stored ?? [], store);
  } catch (error) {
    await close(false);
    throw error;
  } finally {
    closeChunks(cut.stored);
  }
  const journal: StoppedData["journal"] = {
    read() {
      const named = cut.snapshots.filter(({ agent }) => isNamedRow(topology, agent));
      const snapshots = new Map(named.map(({ agent, bytes }) => [agent, bytes]));
      return { snapshots, deadLetters: cut.deadLetters?.length ?? 0 };
    },
    dropSnapshots(rows) {
      const dropped = new Set(rows);
      cut = { ...cut, snapshots: cut.snapshots.filter(({ agent }) => !dropped.has(agent)) };
    },
    calls: () => storedCalls(cut),
    deleteCalls(calls) {
      const deleted = new Set(calls.map(({ message }) => message));
      const messages = cut.messages.filter((message) => !deleted.has(message));
      const deadLetters = (cut.deadLetters ?? []).filter((letter) => !deleted.has(letter));
      const handled = cut.counts.handled + cut.messages.length - messages.length;
      cut = { ...cut, messages, deadLetters, counts: { ...cut.counts, handled } };
    },
    // A snapshot has no deleted data.
    compact() {},
  };
  return { store, journal, close };
}
