/** Opens the named agents of a data directory without starting a mesh, so that no call or schedule runs. */

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { AgentTransfer } from "../../base/api/named/transfer.ts";
import { JOURNAL_LOCK } from "../../base/platform/files/data-paths.ts";
import { whileLocked } from "../../base/platform/locks/directory-lock.ts";
import { createLog } from "../../base/platform/logging/log.ts";
import { importUserModule } from "../../base/platform/modules/user-module.ts";
import { Catalog } from "../../features/named/catalog.ts";
import { StateCodec } from "../../features/named/state/state-codec.ts";
import type { TransferPorts } from "../../features/named/transfer/ports.ts";
import { stoppedPorts } from "../../features/named/transfer/stopped-ports.ts";
import { agentTransfer } from "../../features/named/transfer/transfer.ts";
import { StoppedJournal } from "../../storage/journal/stopped-journal.ts";
import { assertRestoreFinished, pendingSnapshot } from "../../storage/pending-restore.ts";
import { openRestoredSnapshot, type StoppedData } from "../backups/restored-snapshot.ts";
import { openLocalStore } from "../data/agent-store.ts";
import { recordedKindsPath, recordKindsPath } from "../data/kinds-path.ts";
import { destroyStopped } from "./stopped-destroy.ts";

/** The named agents of a stopped mesh. */
export interface StoppedDirectory extends AgentTransfer, Pick<TransferPorts, "find"> {
  /** The number of dead letters in its journal. */
  deadLetters(): number;
}

/**
 * Locks the directory while `use` runs. `kindsPath` overrides the module that the mesh last ran with. Rejects with
 * MESH_DATA_IN_USE, MESH_JOURNAL_CORRUPT, or MESH_STORE if the directory is one of several nodes.
 */
export async function withStoppedDirectory<T>(
  dataDir: string,
  kindsPath: string | undefined,
  use: (directory: StoppedDirectory) => Promise<T>,
): Promise<T> {
  assertRestoreFinished(dataDir);
  return whileLocked(join(dataDir, JOURNAL_LOCK), async () => {
    const codec = new StateCodec();
    const snapshot = pendingSnapshot(dataDir);
    const { store, journal, close } = await (snapshot === undefined
      ? openJournalAndStore(dataDir)
      : openRestoredSnapshot(dataDir, snapshot));
    let isChanged = false;
    try {
      const { snapshots } = journal.read();
      let catalog: Promise<Catalog> | undefined;
      const ports = await stoppedPorts({
        store,
        codec,
        directory: dataDir,
        log: createLog({ level: "warn", file: undefined, thread: "main" }),
        journaled: Array.from(snapshots.values(), (bytes) => codec.decode(bytes) as Uint8Array),
        dropJournaled: () => journal.dropSnapshots(snapshots.keys()),
        compactJournal: async () => journal.compact(),
        catalog: () => (catalog ??= loadKinds(dataDir, kindsPath, codec)),
      });
      const transfer = agentTransfer(ports);
      return await use({
        ...transfer,
        import(source, options) {
          isChanged ||= !options?.dryRun;
          return transfer.import(source, options);
        },
        destroy(selection, options) {
          isChanged ||= !options?.dryRun;
          return destroyStopped(ports, journal, dataDir, selection, options);
        },
        find: ports.find,
        deadLetters: () => journal.read().deadLetters,
      });
    } finally {
      await close(isChanged);
    }
  });
}

async function openJournalAndStore(dataDir: string): Promise<StoppedData> {
  const journal = new StoppedJournal(dataDir);
  const store = await openLocalStore(dataDir, journal, () => {
    const text = `${dataDir} belongs to one of several nodes, whose agents are in PostgreSQL; run this on a node that is running`;
    return new MeshError("MESH_STORE", text);
  });
  async function close(): Promise<void> {
    await store.close();
    journal.recordStoreCommits();
  }
  return { store, journal, close };
}

async function loadKinds(
  dataDir: string,
  given: string | undefined,
  codec: StateCodec,
): Promise<Catalog> {
  const recorded = recordedKindsPath(dataDir);
  const path = given ?? recorded;
  if (path === undefined)
    throw new MeshError(
      "MESH_KINDS_MODULE",
      `kinds: no mesh is running in ${dataDir}, and its kinds are not known; name their module, as in --kinds kinds.js`,
    );
  const url = pathToFileURL(path).href;
  const catalog = new Catalog(await importUserModule(url, "kinds"), codec);
  if (recorded === undefined) recordKindsPath(dataDir, url);
  return catalog;
}
