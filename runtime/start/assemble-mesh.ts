/** The second step of a start, loaded while the workers load their own code. */

import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { createCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { placeRefs } from "../../base/coordination/topology/tree-refs.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { hasKeys } from "../../base/trust/keys/key-files.ts";
import { topologyFrom } from "../../storage/freeze/cut-topology.ts";
import { type MeshJournal, openJournal, TreeChangedError } from "../../storage/journal/journal.ts";
import { beginLoadingRestore } from "../../storage/pending-restore.ts";
import type { MovedCut } from "../../storage/tree-move/moved-cut.ts";
import { withRefs } from "../config/named-topology.ts";
import { type Settings, withRowsFor } from "../config/options.ts";
import { hasKinds, listedCapabilities, readRemoteKinds } from "../config/remote-kinds.ts";
import type { Signing, ThreadedMesh } from "../mesh.ts";
import { surveyModules } from "../modules/module-survey.ts";
import type { NamedParts } from "../named/named-agents.ts";
import type { ThreadPool } from "../workers/thread-pool.ts";
import { checkDirectoryUse } from "./directory-use.ts";
import type { MoveSummary } from "./tree-move.ts";

/** Reads the modules, opens the journal and the store, and creates the mesh. Closes what it opened if it rejects. */
export async function assemble(
  given: Settings,
  options: MeshOptions,
  threads: ThreadPool,
  moved?: MovedCut,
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
    options.nodes === undefined
      ? undefined
      : await import("../../features/network/nodes/node-layer.ts");
  const signing =
    settings.trust === "off"
      ? undefined
      : await import("../../base/trust/authority/trust-service.ts");
  if (settings.dataDir !== undefined) beginLoadingRestore(settings.dataDir, options);
  const { journal, summary } = await openInTree(settings, options, behaviors);
  const from = journal?.cut ?? options.from;
  const all = withRefs(from === undefined ? options : { ...options, from }, journal?.refs);
  let named: NamedParts | undefined;
  try {
    if (journal !== undefined)
      checkDirectoryUse(settings.dataDir as string, journal, settings.topology);
    const moveSummary = moved === undefined ? summary : await finishMove(moved, settings, options);
    // After opening the journal, whose lock guarantees that no other mesh is using the keys.
    const openKeys = signing && (await loadKeys(settings.dataDir));
    if (hasKinds(options)) {
      const { openNamed } = await import("../named/named-agents.ts");
      named = await whileLoadingMesh(openNamed(settings, options, modules, journal));
    }
    const { BackedUpMesh } = await import("../backups/backed-up-mesh.ts");
    const final = withRowsFor(journal?.cut, withRefsOf(journal, settings), options);
    const mesh = new BackedUpMesh(final, all, {
      threads,
      modules: named?.modules ?? modules,
      named,
      capabilities: capabilities.names,
      journal,
      multiNode,
      signing: signing && { ...signing, openKeys },
    });
    if (moveSummary !== undefined) mesh.logMove(moveSummary.fields, moveSummary.text);
    return mesh;
  } catch (error) {
    await named?.store.close();
    await journal?.stop();
    throw error;
  }
}

/** Opens the journal. If it is that of another tree, moves it first. */
async function openInTree(
  settings: Settings,
  options: MeshOptions,
  behaviors: readonly Behavior[],
): Promise<{ readonly journal: MeshJournal | undefined; readonly summary?: MoveSummary }> {
  try {
    return { journal: openJournal(settings, options, behaviors) };
  } catch (error) {
    if (!(error instanceof TreeChangedError)) throw error;
    const { moveDirectory } = await import("./tree-move.ts");
    const summary = await moveDirectory(
      settings.dataDir as string,
      settings,
      options,
      behaviors,
      error,
    );
    return { journal: openJournal(settings, options, behaviors), summary };
  }
}

/** Resets a single node's keys for a snapshot that has been moved. Nodes have copies of the same keys. */
async function finishMove(
  moved: MovedCut,
  { dataDir }: Settings,
  { nodes }: MeshOptions,
): Promise<MoveSummary> {
  const { prepareKeys, summaryOf } = await import("./tree-move.ts");
  const resetKeys = await prepareKeys(nodes === undefined ? dataDir : undefined, moved.move);
  return summaryOf(moved, { keys: await resetKeys() });
}

function withRefsOf(journal: MeshJournal | undefined, settings: Settings): Settings {
  if (journal?.refs === undefined) return settings;
  const { topology } = settings;
  const refs = placeRefs(journal.refs, topology.tree, topology.agents);
  return { ...settings, topology: Object.freeze({ ...topology, refs }) };
}

/** Gives the connections of a node with named agents one mark, by which they notice a restored database. */
async function withDatabaseMark(settings: Settings, options: MeshOptions): Promise<Settings> {
  const { store, dataDir } = settings;
  if (!options.nodes || !hasKinds(options) || store === undefined || dataDir === undefined)
    return settings;
  const { DatabaseMark } = await import("../../features/network/nodes/postgres/database-mark.ts");
  const mark = new DatabaseMark(store, options.nodes.mesh ?? "mesh", dataDir);
  return { ...settings, store: { ...store, mark } };
}

/** If the directory has keys, renews those that have expired, and returns what opens them. */
async function loadKeys(dataDir: string | undefined): Promise<Signing["openKeys"]> {
  if (dataDir === undefined || !hasKeys(dataDir)) return undefined;
  const { renewEndedKeys } = await import("../../base/trust/keys/expired-keys.ts");
  await renewEndedKeys(dataDir, process.env, systemClock.dateMs());
  return (await import("../../base/trust/keys/key-store.ts")).KeyStore.open;
}

/** Loads main's services while another thread works on `task`. A failure to load shows when they are needed. */
function whileLoadingMesh<Result>(task: Promise<Result>): Promise<Result> {
  import("../backups/backed-up-mesh.ts").catch(() => {});
  return task;
}
