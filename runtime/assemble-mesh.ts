/** The second step of a start, loaded while the workers load their own code. */

import type { MeshOptions } from "../api/mesh/mesh-api.ts";
import { createCapabilityTable } from "../coordination/registry/capability.ts";
import { systemClock } from "../platform/clock.ts";
import { hasKeys } from "../platform/trust/keys/key-files.ts";
import { topologyFrom } from "../storage/freeze/cut-topology.ts";
import { openJournal } from "../storage/journal/journal.ts";
import { beginLoadingRestore } from "../storage/pending-restore.ts";
import { type Settings, withRowsFor } from "./config/options.ts";
import { hasKinds, listedCapabilities, readRemoteKinds } from "./config/remote-kinds.ts";
import type { Signing, ThreadedMesh } from "./mesh.ts";
import { surveyModules } from "./modules/module-survey.ts";
import type { NamedParts } from "./named-agents.ts";
import type { ThreadPool } from "./workers/thread-pool.ts";

/** Reads the modules, opens the journal and the store, and creates the mesh. Closes what it opened if it rejects. */
export async function assemble(
  given: Settings,
  options: MeshOptions,
  threads: ThreadPool,
): Promise<ThreadedMesh> {
  const settings = await withDatabaseMark(given, options);
  const { spawnCapacity } = settings.topology;
  const shape = { ...topologyFrom(options), spawnCapacity };
  const surveying = surveyModules(settings, shape, options.signal);
  const modules = await (options.agent === undefined ? surveying : whileLoadingMesh(surveying));
  const behaviors = modules.map(({ behavior }) => behavior);
  const capabilities = createCapabilityTable([
    ...behaviors.flatMap((each) => each.capabilities ?? []),
    ...readRemoteKinds(options).flatMap(listedCapabilities),
  ]);
  // On demand, so that a single-node mesh does not load the multi-node code.
  const multiNode =
    options.nodes === undefined ? undefined : await import("../network/nodes/node-layer.ts");
  const signing =
    settings.trust === "off"
      ? undefined
      : await import("../platform/trust/authority/trust-service.ts");
  if (settings.dataDir !== undefined) beginLoadingRestore(settings.dataDir, options);
  const journal = openJournal(settings, options, behaviors);
  const from = journal?.cut ?? options.from;
  const all = from === undefined ? options : { ...options, from };
  let named: NamedParts | undefined;
  try {
    // After opening the journal, whose lock guarantees that no other mesh is using the keys.
    const openKeys = signing && (await loadKeys(settings.dataDir));
    if (hasKinds(options)) {
      const { openNamed } = await import("./named-agents.ts");
      named = await whileLoadingMesh(openNamed(settings, options, modules, journal));
    }
    const { BackedUpMesh } = await import("./backups/backed-up-mesh.ts");
    const mesh = new BackedUpMesh(withRowsFor(journal?.cut, settings, options), all, {
      threads,
      modules: named?.modules ?? modules,
      named,
      capabilities: capabilities.names,
      journal,
      multiNode,
      signing: signing && { ...signing, openKeys },
    });
    return mesh;
  } catch (error) {
    await named?.store.close();
    await journal?.stop();
    throw error;
  }
}

/** Gives the connections of a node with named agents one mark, by which they notice a restored database. */
async function withDatabaseMark(settings: Settings, options: MeshOptions): Promise<Settings> {
  const { store, dataDir } = settings;
  if (!options.nodes || !hasKinds(options) || store === undefined || dataDir === undefined)
    return settings;
  const { DatabaseMark } = await import("../network/nodes/postgres/database-mark.ts");
  const mark = new DatabaseMark(store, options.nodes.mesh ?? "mesh", dataDir);
  return { ...settings, store: { ...store, mark } };
}

/** If the directory has keys, renews those that have expired, and returns what opens them. */
async function loadKeys(dataDir: string | undefined): Promise<Signing["openKeys"]> {
  if (dataDir === undefined || !hasKeys(dataDir)) return undefined;
  const { renewEndedKeys } = await import("../platform/trust/keys/expired-keys.ts");
  await renewEndedKeys(dataDir, process.env, systemClock.dateMs());
  return (await import("../platform/trust/keys/key-store.ts")).KeyStore.open;
}

/** Loads main's services while another thread works on `task`. A failure to load shows when they are needed. */
function whileLoadingMesh<Result>(task: Promise<Result>): Promise<Result> {
  import("./backups/backed-up-mesh.ts").catch(() => {});
  return task;
}
