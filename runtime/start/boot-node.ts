/** The start of a node with a PostgreSQL store, which knows the mesh's generated secrets and its `maxActive`. */

import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { NodeOptions } from "../../base/api/mesh/node-api.ts";
import { isSameSize } from "../../base/coordination/topology/spawn-capacity.ts";
import { type TopologySize, topologySize } from "../../base/coordination/topology/topology.ts";
import { lockNode, type NodeLock } from "../../base/platform/databases/node-lock.ts";
import type { StorePlan } from "../../base/platform/databases/store-plan.ts";
import { whenFree } from "../../base/platform/deploys.ts";
import { readIfPresent } from "../../base/platform/files/atomic-write.ts";
import { hasKeys } from "../../base/trust/keys/key-files.ts";
import { readNodeOptions } from "../../features/network/nodes/join-nodes.ts";
import { MeshDatabase } from "../../features/network/nodes/postgres/mesh-database.ts";
import {
  ID_FILE,
  migrateIfAllowed,
} from "../../features/network/nodes/postgres/mesh-registration.ts";
import { generatedSecret } from "../../features/network/nodes/postgres/mesh-secret.ts";
import { SQL } from "../../features/network/nodes/postgres/schema.ts";
import { hasSameAgents } from "../../features/network/nodes/replication/other-shape.ts";
import { setJournalAside } from "../../storage/journal/journal-directory.ts";
import { JOURNAL_DIRECTORY } from "../../storage/journal/journal-files.ts";
import { sizeOfJournal } from "../../storage/journal/journal-size.ts";
import { pendingSnapshot } from "../../storage/pending-restore.ts";
import { withRowsOf } from "../config/named-topology.ts";
import { readOptions, type Settings } from "../config/options.ts";
import { hasKinds, readRemoteKinds } from "../config/remote-kinds.ts";
import { needsStoredToken, shareJoinTokens } from "../data/join-tokens.ts";
import { followDatabase } from "./restored-database.ts";

type Boot = (options: MeshOptions) => Promise<Mesh>;

/** A node that is about to start. */
interface NodeStart {
  readonly options: MeshOptions;
  readonly settings: Settings;
  readonly boot: Boot;
  /** The id of the mesh, if the database has its journal copies. */
  readonly meshId: string | undefined;
}

/** Starts a node through `boot`. Rejects as `createMesh` does. */
export async function bootNode(given: MeshOptions, boot: Boot): Promise<Mesh> {
  const settings = readOptions(given);
  const { mesh } = readNodeOptions(given.nodes as NodeOptions, true);
  const plan = settings.store as StorePlan;
  const isRestored =
    settings.dataDir !== undefined && pendingSnapshot(settings.dataDir) !== undefined;
  const { dataDir, dataWaitMs } = settings;
  const beginsAgain = settings.fresh || isRestored || given.from !== undefined;
  if (dataDir !== undefined)
    await followDatabase({
      plan,
      mesh,
      dataDir,
      dataWaitMs,
      beginsAgain,
      hasAgents: hasKinds(given),
      signal: given.signal,
    });
  const found = await MeshDatabase.use(plan, mesh, async (database) => {
    const noTables = await migrateIfAllowed(database);
    if (noTables && readRemoteKinds(given).some(needsStoredToken)) throw noTables;
    // Registration reports missing tables, unless the mesh can use JetStream.
    if (noTables) return undefined;
    const options = await withSecrets(given, settings, database);
    const [row] = await database.query(SQL.mesh);
    const meshId = row?.shared_store === "postgres" ? (row.id as string) : undefined;
    // Beside a running node, a restored start joins it or is refused.
    const replacesMesh =
      isRestored && (await database.shape()) !== undefined && !(await database.runningNode());
    return { options, meshId, replacesMesh, earlier: await earlierSize(database, settings) };
  });
  if (found === undefined) return boot(given);
  if (found.replacesMesh)
    process.emitWarning(
      `this start returns the mesh named ${mesh} in store ${plan.shown} to the backup that was restored into ${settings.dataDir}. ` +
        "Its later changes are set aside",
      { code: "MESH_STORE_RESTORED" },
    );
  if (beginsAgain) return boot(found.options);
  const start = { ...found, settings, boot };
  if (found.earlier === undefined) return bootWith(topologySize(settings.topology), start);
  // Settled, so that an error of the start is not reported as one of the database.
  const [outcome] = await MeshDatabase.use(plan, mesh, async (database) => {
    const lock = await lockResize(database, given.signal);
    try {
      const earlier = await earlierSize(database, settings);
      const running = earlier && (await database.runningNode());
      return await Promise.allSettled([resize(earlier, running?.name, start)]);
    } finally {
      lock.abandon();
    }
  });
  if (outcome.status === "rejected") throw outcome.reason;
  return outcome.value;
}

async function withSecrets(
  options: MeshOptions,
  { dataDir, trust }: Settings,
  database: MeshDatabase,
): Promise<MeshOptions> {
  const nodes = options.nodes as NodeOptions;
  if (dataDir !== undefined) await shareJoinTokens(readRemoteKinds(options), dataDir, database);
  const isGiven = Boolean(nodes.secret ?? process.env.MESH_JOIN_SECRET);
  if (isGiven || trust === "off" || (dataDir !== undefined && hasKeys(dataDir))) return options;
  const secret = await generatedSecret(database, nodes);
  return secret === undefined ? options : { ...options, nodes: { ...nodes, secret } };
}

/** The size with which the mesh last ran, if it differs from this node's by `maxActive`. */
async function earlierSize(
  database: MeshDatabase,
  { topology }: Settings,
): Promise<TopologySize | undefined> {
  const shape = await database.shape();
  if (shape === undefined) return undefined;
  const { classes: _, ...size } = shape;
  return isResized(size, topologySize(topology)) ? size : undefined;
}

/** A node gets the table of refs later, from its journal or from the other nodes. */
function isResized(
  { refs: _1, ...one }: TopologySize,
  { refs: _2, ...other }: TopologySize,
): boolean {
  return hasSameAgents(one, other) && !isSameSize(one, other);
}

/** Nodes that start together take turns. Otherwise each would find the other running with the earlier size. */
async function lockResize(
  { mesh, client, config }: MeshDatabase,
  signal: AbortSignal | undefined,
): Promise<NodeLock> {
  for (;;) {
    signal?.throwIfAborted();
    const lock = await lockNode(`${mesh} resize`, client, config, () => signal?.aborted !== true);
    if (lock !== undefined) return lock;
  }
}

/**
 * Journal copies and handoffs identify states by row. So the node first runs with the `earlier` size, which takes them
 * all over, and stops, which writes them to the store by name. Each step is an ordinary start or stop, so a crash in
 * between loses nothing.
 */
async function resize(
  earlier: TopologySize | undefined,
  runningNode: string | undefined,
  start: NodeStart,
): Promise<Mesh> {
  const { topology, dataDir } = start.settings;
  if (earlier === undefined) return bootWith(topologySize(topology), start);

  async function keep(size: TopologySize, reason: string): Promise<Mesh> {
    const mesh = await bootWith(size, start);
    process.emitWarning(`maxActive keeps its earlier value, because ${reason}`, {
      code: "MESH_MAX_ACTIVE_KEPT",
    });
    return mesh;
  }

  if (runningNode !== undefined)
    return keep(
      earlier,
      `node ${runningNode} runs with it. It changes at the first start while no other node runs`,
    );
  if (hasKeys(dataDir as string))
    return keep(earlier, "the keys in the data directory were made for it");
  await (await bootWith(earlier, start)).stop();
  try {
    return await bootWith(topologySize(topology), start);
  } catch (error) {
    if (!(error instanceof MeshError) || error.code !== "MESH_OTHER_SIZE") throw error;
    return keep(
      earlier,
      "fixed agents' states, unfinished operations or another node still need it",
    );
  }
}

/** Starts with this size. A journal of another `maxActive` is set aside, because the database has its contents. */
async function bootWith(
  size: TopologySize,
  { options, settings, meshId, boot }: NodeStart,
): Promise<Mesh> {
  const { dataDir, dataWaitMs, topology } = settings;
  if (
    dataDir !== undefined &&
    meshId !== undefined &&
    readIfPresent(join(dataDir, JOURNAL_DIRECTORY, ID_FILE)) === meshId
  ) {
    const written = sizeOfJournal(dataDir);
    if (written !== undefined && isResized(written, size))
      await whenFree(
        async () => setJournalAside(dataDir),
        "MESH_DATA_IN_USE",
        dataWaitMs,
        options.signal,
      );
  }
  return boot(isSameSize(size, topologySize(topology)) ? options : withRowsOf(size, options));
}
