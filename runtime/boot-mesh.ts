import type { MeshError } from "../api/actor/errors.ts";
import type { Mesh, MeshOptions } from "../api/mesh/mesh-api.ts";
import { topologySize } from "../coordination/topology/topology.ts";
import { hasSameAgents } from "../network/nodes/replication/other-shape.ts";
import { whenFree } from "../platform/deploys.ts";
import { withPendingRestore } from "../storage/pending-restore.ts";
import { isReadyMade } from "./config/agent-modules.ts";
import { withNamedRows, withRowsOf } from "./config/named-topology.ts";
import { readOptions, type Settings } from "./config/options.ts";
import { hasKinds } from "./config/remote-kinds.ts";
import { warnOfStoreWithoutNodes } from "./config/store-warning.ts";
import { withTree } from "./config/tree-option.ts";
import { unknownOptions } from "./config/unknown-options.ts";
import { warnOfUnusedWorkers } from "./config/worker-warning.ts";
import { endUnusedThreads, startThreads } from "./workers/thread-pool.ts";

/** See `createMesh`. */
export async function bootMesh(given: MeshOptions): Promise<Mesh> {
  // First, because a misspelled option may be the cause of an error below.
  for (const text of unknownOptions(given))
    process.emitWarning(text, { code: "MESH_UNKNOWN_OPTION" });
  const options = withTree(given);
  try {
    if (options?.nodes === undefined || options.store === undefined) return await boot(options);
    return await (await import("./boot-node.ts")).bootNode(options, boot);
  } catch (error) {
    const earlier =
      (error as MeshError)?.code === "MESH_JOURNAL_MISMATCH" && (await withStoredRows(options));
    if (!earlier) throw error;
    const mesh = await boot(earlier).catch((later) => {
      // The mismatch advises starting empty, which is the wrong advice for damaged files.
      throw ["MESH_JOURNAL_CORRUPT", "MESH_STORE"].includes(later?.code) ? later : error;
    });
    const text =
      "maxActive keeps its earlier value, because the journal still has states, calls or dead letters. It changes " +
      "at the first start after a clean stop without them";
    process.emitWarning(text, { code: "MESH_MAX_ACTIVE_KEPT" });
    return mesh;
  }
}

/** The options with the named rows of the mesh that wrote the journal, whose entries refer to them. */
async function withStoredRows(options: MeshOptions): Promise<MeshOptions | undefined> {
  const { sizeOfJournal } = await import("../storage/journal/journal-size.ts");
  const { agent, dataDir } = options;
  const stored = hasKinds(options) ? sizeOfJournal(dataDir as string) : undefined;
  if (stored?.named === undefined || (agent === undefined) !== (stored.clustersPerSector === 0))
    return undefined;
  return withRowsOf(stored, options);
}

/** The options with the named rows of the snapshot that the mesh starts from, if only `maxActive` differs. */
function withRowsOfSnapshot(options: MeshOptions, { topology }: Settings): MeshOptions {
  const stored = options.from?.topology;
  if (stored?.named === undefined || options.topology === undefined) return options;
  if (stored.named === topology.named || !hasSameAgents(stored, topologySize(topology)))
    return options;
  process.emitWarning("maxActive keeps the value of the mesh snapshot for this start", {
    code: "MESH_MAX_ACTIVE_KEPT",
  });
  return withRowsOf(stored, options);
}

async function boot(given: MeshOptions): Promise<Mesh> {
  const settings = readOptions(given);
  const { dataDir, dataWaitMs } = settings;
  const attempt = async (): Promise<Mesh> => {
    // First, so that waiting starts no threads.
    if (dataDir !== undefined && dataWaitMs > 0)
      (await import("../storage/journal/journal.ts")).assertUnlocked(dataDir);
    const options = withRowsOfSnapshot(await withPendingRestore(given), settings);
    return start(options, options === given ? settings : readOptions(options));
  };
  return whenFree(attempt, "MESH_DATA_IN_USE", dataWaitMs, given.signal);
}

async function start(given: MeshOptions, settings: Settings): Promise<Mesh> {
  const options = withNamedRows(given);
  const threads = startThreads(
    settings.workers,
    settings.modules.filter(isReadyMade),
    settings.topology.startingClusters > 0,
  );
  const mesh = await import("./assemble-mesh.ts")
    .then(({ assemble }) => assemble(settings, options, threads))
    .catch(async (error) => {
      await endUnusedThreads(threads);
      throw error;
    });
  try {
    await mesh.start(options.onProgress);
  } catch (error) {
    // The start error matters more than a failure to save during this stop.
    await mesh.stop({ deadlineMs: 0 }).catch(() => {});
    throw error;
  }
  warnOfStoreWithoutNodes(options);
  warnOfUnusedWorkers(options, settings);
  return mesh;
}
