import { checkWholeNumber, InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { withSpareRows } from "../../base/coordination/topology/spare-rows.ts";
import {
  createTopology,
  type TopologyOptions,
  type TopologySize,
} from "../../base/coordination/topology/topology.ts";
import type { RefTable } from "../../base/coordination/topology/tree-refs.ts";
import { topologyFrom } from "../../storage/freeze/cut-topology.ts";
import { hasKinds } from "./remote-kinds.ts";

/** Default of `maxActive`, and its upper limit. */
const DEFAULT_MAX_ACTIVE = 30_000;
const MAX_ACTIVE = 1_000_000;
/** The shape of a mesh that has only named agents. A small one has fewer sectors. */
const SECTORS = 100;
const ACTIVE_PER_SECTOR = 8;
const AGENTS_PER_CLUSTER = 30;

/**
 * The options with rows for their `kinds` in the topology; unchanged without kinds, or if it has them already. Throws
 * InvalidOptionError for options that have no effect without `kinds`, or without `agent`.
 */
export function withNamedRows(options: MeshOptions): MeshOptions {
  const { kinds, agent, maxActive, topology, from } = options;
  const given = topology ?? from?.topology;
  const isNamed = hasKinds(options);
  if (!isNamed && (maxActive ?? given?.named) !== undefined)
    throw new InvalidOptionError("kinds", kinds, "a module of kinds, for a mesh with named agents");
  if (isNamed && options.nodes !== undefined) checkSharedStore(options);
  if (!isNamed || given?.named !== undefined) return options;
  if (agent === undefined && given !== undefined)
    throw new InvalidOptionError(
      "agent",
      agent,
      "the agents of the topology; kinds need only maxActive",
    );
  const fixed = agent === undefined ? undefined : (given ?? {});
  return { ...options, topology: namedTopology(maxActive, fixed) };
}

/** The options with the named rows of a `stored` size, whatever their `maxActive`. */
export function withRowsOf(stored: TopologySize, options: MeshOptions): MeshOptions {
  const { agent, topology } = options;
  return {
    ...options,
    topology: agent === undefined ? stored : { ...topology, named: stored.named ?? 0 },
  };
}

/** A sector's next node finds its unloaded agents in the store, and their latest changes in the journal's copy. */
function checkSharedStore({ store, dataDir }: MeshOptions): void {
  const why = "for named agents on several nodes";
  if (store === undefined)
    throw new InvalidOptionError(
      "store",
      store,
      `a PostgreSQL database that all nodes share (postgres://user@host/database, --store), ${why}`,
    );
  if (dataDir === undefined)
    throw new InvalidOptionError("dataDir", dataDir, `a directory for this node's journal, ${why}`);
}

/**
 * A topology with rows for `maxActive` named agents, added to the `fixed` one if there is one. Throws
 * InvalidOptionError for an invalid `maxActive`.
 */
export function namedTopology(
  maxActive: number = DEFAULT_MAX_ACTIVE,
  fixed?: TopologyOptions,
): TopologyOptions {
  checkWholeNumber("maxActive", maxActive, 1, MAX_ACTIVE);
  const sectors =
    fixed === undefined
      ? Math.max(1, Math.min(SECTORS, Math.floor(maxActive / ACTIVE_PER_SECTOR)))
      : createTopology(fixed).sectors;
  const mean = maxActive / sectors;
  const rows = sectors === 1 ? mean : withSpareRows(mean);
  const agentsPerCluster = Math.min(AGENTS_PER_CLUSTER, rows);
  const shape = fixed ?? { sectors, clustersPerSector: 0, agentsPerCluster, spawnCapacity: 0 };
  return { ...shape, named: rows * sectors };
}

/** The options with the table of refs of a tree that has changed; unchanged without one. */
export function withRefs(options: MeshOptions, refs: RefTable | undefined): MeshOptions {
  if (refs === undefined) return options;
  // A mesh of named agents alone has its topology only now.
  const topology = options.topology ?? topologyFrom(withNamedRows(options));
  return { ...options, topology: { ...topology, refs } };
}
