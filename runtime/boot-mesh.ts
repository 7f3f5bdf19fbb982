import type { Behavior } from "../api/actor/behavior.ts";
import type { MeshError } from "../api/actor/errors.ts";
import type { Mesh, MeshOptions } from "../api/mesh/mesh-api.ts";
import { createCapabilityTable } from "../coordination/registry/capability.ts";
import { systemClock } from "../platform/clock.ts";
import { whenFree } from "../platform/deploys.ts";
import { renewEndedKeys } from "../platform/trust/keys/expired-keys.ts";
import { topologyFrom } from "../storage/freeze/cut-topology.ts";
import { assertUnlocked, openJournal } from "../storage/journal/journal.ts";
import { sizeOfJournal } from "../storage/journal/journal-size.ts";
import { isReadyMade } from "./config/agent-modules.ts";
import { withNamedRows } from "./config/named-topology.ts";
import { readOptions, type Settings, withRowsFor } from "./config/options.ts";
import { hasKinds, readRemoteKinds } from "./config/remote-kinds.ts";
import { unknownOptions } from "./config/unknown-options.ts";
import { warmUpForecasts } from "./forecast-warmup.ts";
import type { ThreadedMesh } from "./mesh.ts";
import { surveyModules } from "./modules/module-survey.ts";
import type { NamedParts } from "./named-agents.ts";
import { endUnusedThreads, startThreads, type ThreadPool } from "./workers/thread-pool.ts";

/** See `createMesh`. */
export async function bootMesh(options: MeshOptions): Promise<Mesh> {
  // First, because a misspelled option may be the cause of an error below.
  for (const text of unknownOptions(options))
    process.emitWarning(text, { code: "MESH_UNKNOWN_OPTION" });
  try {
    return await boot(options);
  } catch (error) {
    const earlier =
      (error as MeshError)?.code === "MESH_JOURNAL_MISMATCH" && withStoredRows(options);
    if (!earlier) throw error;
    const mesh = await boot(earlier).catch(() => Promise.reject(error));
    const text =
      "maxActive keeps its earlier value, because the journal still has states, calls or dead letters. It changes " +
      "at the first start after a clean stop without them";
    process.emitWarning(text, { code: "MESH_MAX_ACTIVE_KEPT" });
    return mesh;
  }
}

/** The options with the named rows of the mesh that wrote the journal, whose entries refer to them. */
function withStoredRows(options: MeshOptions): MeshOptions | undefined {
  const { agent, dataDir, topology } = options;
  const stored = hasKinds(options) ? sizeOfJournal(dataDir as string) : undefined;
  if (stored?.named === undefined || (agent === undefined) !== (stored.clustersPerSector === 0))
    return undefined;
  return {
    ...options,
    topology: agent === undefined ? stored : { ...topology, named: stored.named },
  };
}

async function boot(given: MeshOptions): Promise<Mesh> {
  const settings = readOptions(given);
  const { dataDir, dataWaitMs } = settings;
  const attempt = (): Promise<Mesh> => {
    // First, so that waiting starts no threads.
    if (dataDir !== undefined && dataWaitMs > 0) assertUnlocked(dataDir);
    return start(given, settings);
  };
  return whenFree(attempt, "MESH_DATA_IN_USE", dataWaitMs, given.signal);
}

async function start(given: MeshOptions, settings: Settings): Promise<Mesh> {
  const options = withNamedRows(given);
  const threads = startThreads(settings.workers, settings.modules.filter(isReadyMade));
  let assembled: Assembled;
  try {
    assembled = await assemble(settings, options, threads);
  } catch (error) {
    await endUnusedThreads(threads);
    throw error;
  }
  const { mesh, behaviors } = assembled;
  try {
    await mesh.start(options.onProgress);
  } catch (error) {
    // The start error matters more than a failure to save during this stop.
    await mesh.stop({ deadlineMs: 0 }).catch(() => {});
    throw error;
  }
  // A forecast would pass its empty payload to `weigh`.
  if (behaviors.every(({ weigh }) => weigh === undefined)) warmUpForecasts(mesh);
  return mesh;
}

interface Assembled {
  readonly mesh: ThreadedMesh;
  readonly behaviors: readonly Behavior[];
}

/** Reads the modules, opens the journal and the store, and creates the mesh. Closes what it opened if it rejects. */
async function assemble(
  settings: Settings,
  options: MeshOptions,
  threads: ThreadPool,
): Promise<Assembled> {
  const { spawnCapacity } = settings.topology;
  const shape = { ...topologyFrom(options), spawnCapacity };
  const surveying = surveyModules(settings, shape, options.signal);
  const modules = await (options.agent === undefined ? surveying : whileLoadingMesh(surveying));
  const behaviors = modules.map(({ behavior }) => behavior);
  const capabilities = createCapabilityTable(
    [...behaviors, ...readRemoteKinds(options)].flatMap((each) => each.capabilities ?? []),
  );
  // On demand, so that a single-node mesh does not load the multi-node code.
  const multiNode =
    options.nodes === undefined ? undefined : await import("../network/nodes/node-layer.ts");
  const journal = openJournal(settings, options, behaviors);
  const from = journal?.cut ?? options.from;
  const all = from === undefined ? options : { ...options, from };
  let named: NamedParts | undefined;
  try {
    // After opening the journal, whose lock guarantees that no other mesh is using the keys.
    if (settings.trust !== "off" && settings.dataDir !== undefined)
      await renewEndedKeys(settings.dataDir, process.env, systemClock.nowMs());
    if (hasKinds(options)) {
      const { openNamed } = await import("./named-agents.ts");
      named = await whileLoadingMesh(openNamed(settings, options, modules));
    }
    const { ThreadedMesh } = await import("./mesh.ts");
    const mesh = new ThreadedMesh(withRowsFor(journal?.cut, settings, options), all, {
      threads,
      modules: named?.modules ?? modules,
      named,
      capabilities: capabilities.names,
      journal,
      multiNode,
    });
    return { mesh, behaviors };
  } catch (error) {
    await named?.store.close();
    await journal?.stop();
    throw error;
  }
}

/** Loads main's services while another thread works on `task`. A failure to load shows when they are needed. */
function whileLoadingMesh<Result>(task: Promise<Result>): Promise<Result> {
  import("./mesh.ts").catch(() => {});
  return task;
}
