import { selectAgents } from "../actors/operations/orchestrator/selection.ts";
import type { ThreadView } from "../actors/thread/memory.ts";
import { InvalidOptionError, UnknownActorError } from "../api/actor/errors.ts";
import type { AgentFilter } from "../api/mesh/mesh-api.ts";
import type { AgentImpedance } from "../coordination/registry/agent-impedance.ts";
import { VACANT_SLOT } from "../coordination/registry/agent-state.ts";
import type { CapabilityTable } from "../coordination/registry/capability.ts";
import {
  type ClusterSummary,
  type GlobalStats,
  readClusterSummary,
  readGlobalStats,
  readSectorSummary,
  type SectorSummary,
} from "../coordination/registry/summary.ts";
import { findBestAgents } from "../coordination/routing/routing.ts";
import { addressOf, indexOfAddress } from "../coordination/topology/address.ts";
import { sectorOf } from "../coordination/topology/topology.ts";
import type { MainServices } from "./main-services.ts";

/** Read-only registry queries on main. They use shared memory only, so they do not slow the agents. */
export class MeshReader {
  readonly #view: ThreadView;
  readonly #capabilities: CapabilityTable;
  readonly #main: MainServices;

  constructor(main: MainServices, capabilities: CapabilityTable) {
    this.#view = main.thread.view;
    this.#capabilities = capabilities;
    this.#main = main;
  }

  stats(nowMs: number): GlobalStats {
    return readGlobalStats(this.#view.clusters, this.#view.sectors, nowMs);
  }

  agents(filter: AgentFilter = {}): readonly AgentImpedance[] {
    return this.#main.statusReader.agents(
      filter,
      this.#capabilities,
      this.#rowsOf(filter.within ?? filter.capability ?? filter.class),
      this.#view.registry,
    );
  }

  /** Unlike an operation's selection, a list of a sector or of all agents includes the active named ones. */
  #rowsOf(selection: string | undefined): Iterable<number> {
    const { topology, registry, names } = this.#view;
    if (names === undefined || selection?.includes(":"))
      return this.#main.operations.selector.named(selection);
    const rows = [...selectAgents({ topology, registry }, this.#capabilities, selection)];
    return rows.filter((row) => registry.state[row] !== VACANT_SLOT);
  }

  /** Summaries of a sector's non-empty clusters. Throws UnknownActorError when `sector` is not in the mesh. */
  clusters(sector: string): readonly ClusterSummary[] {
    const { topology, clusters } = this.#view;
    const index = indexOfAddress(topology, sector);
    const place = index < 0 ? -1 : sectorOf(topology, index);
    if (place < 0) throw new UnknownActorError(sector, `sector-1 to sector-${topology.sectors}`);
    const { clustersPerSector } = topology;
    const all = Array.from({ length: clustersPerSector }, (_, i) => place * clustersPerSector + i);
    return all
      .filter(
        (cluster) => clusters.agentCount[cluster] > 0 || clusters.lastUpdatedMs[cluster] === 0,
      )
      .map((cluster) => readClusterSummary(clusters, topology, cluster));
  }

  sectors(): readonly SectorSummary[] {
    const { topology, sectors } = this.#view;
    return Array.from({ length: topology.sectors }, (_, sector) =>
      readSectorSummary(sectors, topology, sector),
    );
  }

  /** Addresses, best first. Throws InvalidOptionError when the mesh has no such capability. */
  findBestAgents(capability: string, count: number, maxImpedance = 500): readonly string[] {
    const { registry, topology, routes } = this.#view;
    const bit = this.#capabilities.bitOf(capability);
    if (bit < 0)
      throw new InvalidOptionError(
        "capability",
        capability,
        `one of ${this.#capabilities.names.join(", ") || "none"}`,
      );
    const isRoutable = (row: number): boolean => routes.isRoutable(row, bit);
    const best = findBestAgents(registry, topology, bit, count, maxImpedance, isRoutable);
    return best.map((index) => addressOf(topology, index));
  }
}
