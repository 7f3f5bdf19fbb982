import type { StatusReader } from "../../actors/inspection/status.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import { childRows } from "../../actors/thread/census.ts";
import type { ThreadView } from "../../actors/thread/memory.ts";
import { UnknownActorError } from "../../base/api/actor/errors.ts";
import type {
  AgentFilter,
  AgentListFilter,
  ListedAgent,
} from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentImpedance } from "../../base/coordination/registry/agent-impedance.ts";
import { VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import type { CapabilityTable } from "../../base/coordination/registry/capability.ts";
import type { ClusterSummary, SectorSummary } from "../../base/coordination/registry/summary.ts";
import { findBestAgents } from "../../base/coordination/routing/routing.ts";
import { indexOfAddress, sectorAddress } from "../../base/coordination/topology/address.ts";
import { isNamedRow, sectorOf } from "../../base/coordination/topology/topology.ts";
import type { AgentRows } from "../../features/network/nodes/services/local-services.ts";
import { knownBitOf } from "../../operations/orchestrator/mesh-routes.ts";
import { type Selector, selectAgents } from "../../operations/orchestrator/selection.ts";

/** Read-only registry queries. */
export interface MeshReader
  extends Pick<Mesh, "agents" | "clusters" | "sectors" | "findBestAgents">,
    AgentRows {}

/** The queries on main. They use shared memory only, so they do not slow the agents. */
export function meshReader(
  view: ThreadView,
  selector: Selector,
  statusReader: StatusReader,
  capabilities: CapabilityTable,
): MeshReader {
  const { topology, registry, names, clusters, routes } = view;

  /** Unlike an operation's selection, a list of a sector or of all agents includes the active named ones. */
  function rowsOf(selection: string | undefined): Iterable<number> {
    if (names === undefined || selection?.includes(":")) return selector.named(selection);
    const rows = [...selectAgents({ topology, registry }, capabilities, selection)];
    return rows.filter((row) => registry.state[row] !== VACANT_SLOT);
  }

  /** The rows that a filter can match. A child belongs to the selection of the fixed agent that it descends from. */
  function candidatesOf({ within, capability, class: name, children }: AgentFilter): number[] {
    const rows = [...rowsOf(within ?? capability ?? name)];
    if (children !== true) return rows;
    const homes = within === undefined ? undefined : new Set(rows);
    return rows.concat(childRows(view, homes && ((row) => homes.has(row))));
  }

  /** In a tree with members, a cluster exists while it has a name, even without agents. */
  function exists(cluster: number): boolean {
    const { tree } = topology;
    if (tree?.members !== undefined && tree.groupOf[cluster] >= 0)
      return tree.clusterNames[cluster] !== "";
    return clusters.agentCount[cluster] > 0 || clusters.lastUpdatedMs[cluster] === 0;
  }

  return {
    agents(filter: AgentFilter = {}): readonly AgentImpedance[] {
      return statusReader.agents(filter, capabilities, candidatesOf(filter));
    },

    hasNamed: names !== undefined,

    list(filter: AgentListFilter, isWanted): readonly ListedAgent[] {
      const all = candidatesOf(filter);
      if (isWanted === undefined) return statusReader.listAgents(filter, capabilities, all);
      const wanted = Array.from({ length: topology.sectors }, (_, sector) =>
        [false, true].map((isNamed) => isWanted(sectorAddress(sector), isNamed)),
      );
      const rows = all.filter(
        (row) =>
          row >= topology.spawnBase ||
          wanted[sectorOf(topology, row)][Number(isNamedRow(topology, row))],
      );
      return statusReader.listAgents(filter, capabilities, rows);
    },

    /** Summaries of a sector's non-empty clusters. Throws UnknownActorError when `sector` is not in the mesh. */
    clusters(sector: string): readonly ClusterSummary[] {
      const index = indexOfAddress(topology, sector);
      const place = index < 0 ? -1 : sectorOf(topology, index);
      if (place < 0) {
        const example = topology.tree?.clusterNames.find(Boolean);
        const named = example === undefined ? "" : `, or a cluster such as ${example}`;
        const member = topology.tree?.members ? ", or a member that was added and not removed" : "";
        throw new UnknownActorError(
          sector,
          `sector-1 to sector-${topology.sectors}${named}${member}`,
        );
      }
      const { clustersPerSector } = topology;
      const all = Array.from(
        { length: clustersPerSector },
        (_, i) => place * clustersPerSector + i,
      );
      return all.filter(exists).map((cluster) => statusReader.clusterSummary(cluster));
    },

    sectors(): readonly SectorSummary[] {
      return Array.from({ length: topology.sectors }, (_, sector) =>
        statusReader.sectorSummary(sector),
      );
    },

    /** Addresses, best first. Throws InvalidOptionError when the mesh has no such capability. */
    findBestAgents(capability: string, count: number, maxImpedance = 500): readonly string[] {
      const bit = knownBitOf(capabilities, capability);
      const isRoutable = (row: number): boolean => routes.isRoutable(row, bit);
      const best = findBestAgents(registry, topology, bit, count, maxImpedance, isRoutable);
      return best.map((index) => addressIn(view, index));
    },
  };
}
